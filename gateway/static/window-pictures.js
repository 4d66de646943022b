// A picture's links give 404 outside its window, or if it is private. So the page fetches every such picture with its token.

import { askedAs, patient, shown, shownResult } from "./api.js"
import { blobAddress } from "./dom.js"
import { needsToken } from "./window.js"
import { isShownAsOriginal } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const PRIVATE_SECONDS = 600

/**
 * Returns a `blob:` address, which lasts until the signal. Without a signal, the caller revokes it.
 * @param {Blob} blob
 * @param {AbortSignal} [signal]
 */
export function addressUntil(blob, signal) {
  signal?.throwIfAborted()
  const address = blobAddress(blob)
  signal?.addEventListener("abort", () => URL.revokeObjectURL(address))
  return address
}

/**
 * Returns an address that shows a finished size, as long as one of `addressUntil` does.
 * @param {Image} image
 * @param {{ name: string, processing: string, url: string, sha256: string, content_type: string }} result
 * @param {AbortSignal} [signal]
 * @returns {Promise<string>}
 */
export async function resultAddress(image, result, signal) {
  if (!needsToken(image)) return shownResult(result)
  if (isShownAsOriginal(result)) return addressUntil(await patient.download(image, { rendition: result.name, signal }), signal)
  // A `blob:` address can't show an SVG safely. With the id in place of the image, the client adds no focus.
  const steps = (await askedAs(result.processing)) ?? result.processing
  return shown(await patient.link(image.id, steps, { private: true, expiresIn: PRIVATE_SECONDS }))
}
