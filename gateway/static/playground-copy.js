// Gives the playground's picture as a link, a private link, a source's URL, an <img>, or a program.

import { allowed, service } from "./api.js"
import { PRIVATE, privateLink } from "./detail-copy.js"
import { make } from "./dom.js"
import { nameOf, stepsOf } from "./playground-steps.js"
import { settings, user } from "./session.js"
import { snippets } from "./snippets.js"
import { hidesPart } from "./typed-hiding.js"

/**
 * @typedef {object} Preview
 * @property {{ id: string, is_copy: boolean, private: boolean }} image
 * @property {string} processing as it was asked for
 * @property {string} chosen the steps that the service ran, with `format:auto` decided
 * @property {string | null} sourceUrl
 * @property {boolean} needsSignature whether `sourceUrl` does, in production
 * @property {boolean} uncovers whether it shows something that the image hides
 * @property {string} type
 * @property {number} [width] unknown if browsers can't show the format
 * @property {number} [height]
 * @property {Promise<string>} [link]
 */

export const BY_PATH = "URL by path"
export const WAYS = ["Link", BY_PATH, PRIVATE, "<img>", "Python", "JavaScript"]
const SMALLER_WIDTHS = [400, 800, 1200]

/** @type {(id: string, processing: string, signal?: AbortSignal) => Promise<{ processing: string, source_url: string | null, needs_signature: boolean, would_uncover: boolean }>} */
export const explained = (image, processing, signal) => service.read("api/v1/processing", { query: { processing, image }, signal })

/**
 * Returns whether showing the preview in this way needs a new link.
 * @type {(preview: Preview, way: string) => boolean}
 */
export const needsLink = ({ sourceUrl, link }, way) => way === PRIVATE || (!link && (way === "Link" || (way === "<img>" && !sourceUrl)))

/** @type {(preview: Preview) => string[]} */
export const waysOf = ({ image, sourceUrl, width }) => (image.private ? [PRIVATE] : WAYS.filter((way) => (way !== BY_PATH || sourceUrl) && (way !== "<img>" || width)))

/** @type {(preview: Preview, chosen: string) => string} */
export const wayOf = (preview, chosen) => [chosen, BY_PATH, "Link"].find((way) => waysOf(preview).includes(way)) ?? PRIVATE

/** @type {(preview: Preview, way: string) => boolean} */
export const isByPath = ({ sourceUrl }, way) => Boolean(sourceUrl) && (way === BY_PATH || way === "<img>")

/**
 * Returns the parts of a sentence about a URL that needs a signature.
 * @param {string} url
 */
export function signatureNote(url) {
  const why = /[?&]s=/.test(url) ? "This URL is signed. After a change, or for another server, it needs a new signature" : "In production, this URL needs a signature"
  return [`${why}. To get one, run `, make("code", {}, "image-processor sign URL"), " with that server's settings."]
}

// With the id in place of the image, the client adds no focus that the preview didn't have.
/** @param {Preview} preview */
function linkOf(preview) {
  preview.link ??= service.link(preview.image.id, preview.processing).catch((/** @type {Error} */ error) => {
    preview.link = undefined
    throw error
  })
  return preview.link
}

/**
 * Returns the same picture in smaller widths, unless a step after `resize` counts in pixels. Only steps that hide a part may come before it.
 * @param {Preview} preview
 */
async function smaller({ image, processing, sourceUrl, width = 0 }) {
  const all = stepsOf(processing)
  const { steps: described } = await allowed()
  const hiding = all.slice(0, all.findIndex((step) => !hidesPart(step, described)))
  const [first = "", ...others] = all.slice(hiding.length)
  const [, wide, high, rest] = /^resize:(\d+)(?:x(\d+))?(:.*)?$/.exec(first) ?? []
  if (Number(wide) !== width || !others.every((step) => ["format", "quality", "effort", "gamut", "grayscale", "recolor"].includes(nameOf(step)))) return []
  /** @param {number} each */
  const sized = async (each) => {
    const steps = [...hiding, `resize:${each}${high ? `x${Math.ceil((Number(high) * each) / width)}` : ""}${rest ?? ""}`, ...others].join("|")
    return { width: each, url: sourceUrl ? (await explained(image.id, steps)).source_url : await service.link(image.id, steps) }
  }
  return (await Promise.all(SMALLER_WIDTHS.filter((each) => each < width).map(sized))).filter(({ url }) => url)
}

// A string in JSON is also one in Python and in JavaScript.
const literal = JSON.stringify
const address = () => literal(new URL(".", location.href).href.replace(/\/$/, ""))

/** @param {Preview} preview */
const python = ({ image, processing }) => `from image_processor_client import ${settings.is_standalone ? "Client, Password" : "Client"}

${settings.is_standalone ? `login = Password(${literal(user().name)}, "password")` : "login = None  # the API key in IMAGE_PROCESSOR_KEY"}
with Client(${address()}, login) as service:
    print(service.link(${literal(image.id)}, ${literal(processing)}))
`

/** @param {Preview} preview */
const javascript = ({ image, processing }) => `import { Client } from "image-processor-client"

const login = ${settings.is_standalone ? `{ username: ${literal(user().name)}, password: "password" }` : "process.env.IMAGE_PROCESSOR_KEY"}
const service = new Client(${address()}, login)
console.log(await service.link(${literal(image.id)}, ${literal(processing)}))
`

/**
 * Returns the text to paste.
 * @type {(preview: Preview, way: string, image: object) => Promise<string>}
 */
export async function written(preview, way, image) {
  if (way === "Python") return python(preview)
  if (way === "JavaScript") return javascript(preview)
  if (way === PRIVATE) return privateLink(preview.image.id, preview.processing)
  const url = (way !== "Link" && preview.sourceUrl) || (await linkOf(preview))
  if (way !== "<img>") return url
  const { width, height, type } = preview
  return snippets(image, { url, width, height, content_type: type, alike: await smaller(preview) })["<img>"]
}
