// The page's client of the public API.

import { Client, Unreachable } from "./client/index.js"
import { encoded, isInSource, queryOf } from "./client/sources.js"
import { NONE_HIDES_ALL, hidingSize } from "./hiding.js"
import { noted } from "./noted-changes.js"
import { reworded } from "./problems.js"
import { settings, token, user } from "./session.js"
import { USUAL_WIDTH, wholePresets } from "./shapes.js"
import { allResults } from "./words.js"

export const IMAGES = "api/v1/images"

const login = (refused) =>
  token(Boolean(refused)).catch((cause) => {
    throw new Unreachable("The login service can't be reached.", { cause })
  })

const known = { maxUploadBytes: settings.max_upload_bytes, publicUrl: settings.public_url }

// Its errors have the page's words, so whoever shows one needs only its message.
class PageClient extends Client {
  request(path, options) {
    return inPageWords(path, options, (given) => super.request(path, given))
  }

  read(path, options) {
    return inPageWords(path, options, (given) => super.read(path, given))
  }
}

async function inPageWords(path, options, send) {
  const onRetry = options?.onRetry && ((error, ...rest) => options.onRetry(reworded(error, path), ...rest))
  try {
    return await send({ ...options, ...(onRetry && { onRetry }) })
  } catch (error) {
    throw reworded(error, path)
  }
}

// Tells Undo of every change that it sends. All other methods go through these two.
class NotingClient extends PageClient {
  request(path, options) {
    return noted(path, options, () => super.request(path, options))
  }

  read(path, options) {
    return noted(path, options, () => super.read(path, options))
  }
}

// The address is relative, so the page also works below a path of a proxy. A click that fails says so at once.
export const service = new NotingClient(".", login, { ...known, maxAttempts: 1 })
// For many requests in a row, which may have to wait for the rate limit.
export const patient = new NotingClient(".", login, known)
// As patient, but only for the requests of a step that undo.js remembers, and for those that take it back.
export const undoable = new PageClient(".", login, known)

// A public link on this page's own origin, whatever PUBLIC_URL is.
export const shown = (url) => url.slice(url.lastIndexOf("/i/") + 1)

// A remake changes the bytes behind a link, which browsers cache. Links ignore `v`.
export const shownResult = ({ url, sha256 }) => `${shown(url)}?v=${sha256.slice(0, 8)}`

// If this <img> shows a result that has been made again, it gets the new one.
export function showRemade(picture, image) {
  const src = picture.getAttribute("src")
  const result = allResults(image).find(({ url }) => url && src?.startsWith(`${shown(url)}?`))
  if (result && src !== shownResult(result)) picture.src = shownResult(result)
}

// Asks once. After a failure, the next call asks again.
function remembered(read) {
  let known
  const forget = (error) => {
    known = null
    throw error
  }
  return () => (known ??= read().catch(forget))
}

// The operator's presets as `{name, processing}`, whether they are all that may be made, and the descriptions of the steps.
export const allowed = remembered(async () => {
  const read = (processing) => patient.read("api/v1/processing", { query: { processing } })
  const { presets, presets_only: presetsOnly, steps } = await read()
  // A rendition has the standard spelling of its steps, which may not be the operator's.
  const spelt = async (name) => ({ name, processing: presetsOnly ? (await read(`@${name}`)).processing : presets[name] })
  return { presetsOnly, steps, presets: await Promise.all(Object.keys(presets).map(spelt)) }
})

// How to ask for a rendition's steps again. With PRESETS_ONLY, that is by a preset's name, or undefined if none has them.
export async function askedAs(processing) {
  const { presets, presetsOnly } = await allowed()
  const preset = presets.find((each) => each.processing === processing)
  return presetsOnly ? preset && `@${preset.name}` : processing
}

export const sources = remembered(async () => (await patient.read("api/v1/sources")).items)

// Where one of the user's public sources shows the picture, or null.
export async function pathOf({ key, owner, is_copy, content_type }) {
  if (!key || owner !== user().id) return null
  const fitting = (await sources()).filter(({ key_prefix }) => key.startsWith(key_prefix))
  fitting.sort((a, b) => b.key_prefix.length - a.key_prefix.length)
  const optIn = settings.opt_ins[content_type]
  // Only the source that fetched a copy shows it.
  const source = (is_copy ? fitting.slice(0, 1) : fitting).find((each) => each.public && (!optIn || each[optIn]))
  const segments = source && key.slice(source.key_prefix.length).split("/")
  return source && isInSource(segments) && !key.includes("\\") ? `${source.url}/${segments.map(encoded).join("/")}` : null
}

// Sources ignore `v`. It changes with the file and with a crop's focus, so that no cache has an earlier picture under this URL.
export function byPath(path, { sha256, focus }, parameters) {
  const v = [sha256.slice(0, 8), ...((parameters.fit && focus) || [])].join("-")
  return path + queryOf({ ...parameters, v })
}

// How to ask for a link to a hiding size that isn't made yet. Throws if the user can't.
export async function askedAsWaiting({ name, processing }) {
  const steps = !user().isReader && (await askedAs(processing))
  if (!steps) throw new Error(`The size “${name}”, which hides something, isn't made yet. Try again in a moment.`)
  return steps
}

async function hidingLink(image) {
  const size = hidingSize(image)
  if (!size) throw new Error(NONE_HIDES_ALL)
  // With the id in place of the image, the client adds no focus.
  return size.url ?? patient.link(image.id, await askedAsWaiting(size))
}

// The link that the opened picture offers first: the whole picture, by its path if it has one, in the best format for each browser.
// If the image hides something, it is a size that hides all of that.
export async function linkOf({ id }) {
  // No event tells of a size that is only queued.
  const image = await patient.get(id)
  if (image.private) throw new Error("This picture is private, so it has no lasting link. Open it, and copy a private link.")
  if (image.hides.length) return hidingLink(image)
  const [path, { presets, presetsOnly }] = await Promise.all([pathOf(image), allowed()])
  const result = Object.values(image.renditions).find((each) => each.result)?.result
  // A reader can't sign links.
  if (user().isReader && result && (!path || presetsOnly)) return result.url
  if (user().isReader && !path) throw new Error("This picture has no link yet, and you can only read.")
  if (!presetsOnly) {
    const w = Math.min(image.width, USUAL_WIDTH)
    return path ? byPath(path, image, { w, auto: "format" }) : patient.link(image, `resize:${w}:down|format:auto`)
  }
  const preset = wholePresets(presets)[0] ?? presets.find(({ processing }) => !processing.includes("format:tif"))
  if (preset) return path ? byPath(path, image, { preset: preset.name }) : patient.link(image, `@${preset.name}`)
  if (result) return result.url
  throw new Error("This picture can't have a link, because the service makes only presets and has none. Ask its operator for one.")
}

export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))
