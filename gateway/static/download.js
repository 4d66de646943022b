// Downloads a selection or a folder as one ZIP. The browser saves it by itself, so it never has to fit into the page's memory.

import { service } from "./api.js"
import { make, say } from "./dom.js"
import { bytes, plural } from "./words.js"

const ARCHIVES = "api/v1/archives"
// The service's limit. Far more ids would only be refused as too large a request.
const MAX_IMAGES = 10_000

/** @param {{ id: string }[]} images */
export async function downloadImages(images) {
  if (images.length > MAX_IMAGES) return say(`One ZIP holds up to ${plural(MAX_IMAGES, "picture")}. Select fewer.`)
  await download(images.map(({ id }) => id))
}

/** @param {string} keyPrefix The folder, with its last slash. "" is all pictures. */
export const downloadFolder = (keyPrefix) => download(keyPrefix ? { keyPrefix } : { earlier: false })

/** @param {Parameters<typeof service.archive>[0]} wanted */
async function download(wanted) {
  say("Preparing the ZIP …")
  try {
    const { url, count, size_bytes } = await service.archive(wanted)
    // On this page's own origin, whatever PUBLIC_URL is.
    make("a", { href: url.slice(url.lastIndexOf(ARCHIVES)), download: "" }).click()
    say(`Downloading ${plural(count, "picture")} as a ZIP of ${bytes(size_bytes)}.`)
  } catch (error) {
    say(`Nothing was downloaded. ${error instanceof Error ? error.message : error}`)
  }
}
