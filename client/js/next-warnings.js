// Tells the developer about pictures that are broken or aren't resized, under `next dev` and `next build`. Production is silent.

import { missingPrefix, segmentsOf } from "./next-prefixes.js"

/** @type {Set<string>} */
const warned = new Set()
/** @type {any} */
const globals = globalThis

function isDeveloping() {
  try {
    // @ts-expect-error A bundler replaces exactly this spelling; a browser has no `process`.
    return process.env.NODE_ENV === "development" || globals.process?.env.NEXT_PHASE === "phase-production-build"
  } catch {
    return false
  }
}

/**
 * @param {string} subject
 * @param {string} message
 */
function warnOnce(subject, message) {
  if (warned.has(subject)) return
  warned.add(subject)
  console.warn(`image-processor-client: ${message}`)
}

/** @param {string} src */
export function warnIfUnmapped(src) {
  const prefix = isDeveloping() && missingPrefix(src)
  if (!prefix) return
  const file = src.split("?")[0]
  warnOnce(`prefix ${prefix}`, `${file} isn't resized. Add "${prefix}" to the loader's prefixes, with a source's address, or with null to leave it so.`)
}

/**
 * Only the server can see public/. An import of node:fs would break the browser's bundle.
 * @param {string} src
 * @param {string} address
 */
export function warnIfPublic(src, address) {
  if (!src.startsWith("/") || src.startsWith("//") || !isDeveloping()) return
  const path = `/${segmentsOf(src.split("?")[0]).join("/")}`
  if (!globals.process?.getBuiltinModule?.("node:fs").existsSync(`public${path}`)) return
  const advice = `Give createLoader { prefixes: { "/": ADDRESS } } with a source of the site's files, or mark the image unoptimized.`
  warnOnce(`public ${path}`, `${path} is in public/, but the loader asks ${address} for it. ${advice}`)
}

/**
 * Only the browser learns whether a source has a picture.
 * @param {string[]} addresses
 */
export function warnOfFailures(addresses) {
  if (!globals.document || !isDeveloping()) return
  /** @param {{ currentSrc?: string }} image */
  const warn = ({ currentSrc }) => {
    const address = addresses.find((each) => currentSrc?.startsWith(`${each}/`))
    const advice = "Open it to see why. The service must be running, and the source must be public and have this file at its origin."
    if (address) warnOnce(`source ${address}`, `${currentSrc} didn't load. ${advice}`)
  }
  document.addEventListener("error", (event) => warn(/** @type {HTMLImageElement} */ (event.target)), true)
  for (const image of Array.from(document.images)) if (image.complete && !image.naturalWidth) warn(image)
}
