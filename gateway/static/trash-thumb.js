// The picture of a tile in the trash. Its links give 404, so it is fetched with the token, which counts against the rate limit.

import { patient } from "./api.js"
import { blobAddress } from "./dom.js"
import { limited } from "./pacing.js"
import { isShownAsOriginal, results } from "./words.js"

const MIN_PIXELS = 200
const MAX_BYTES = 5 * 2 ** 20

const inTurn = limited(2)

/**
 * Returns the address of the smallest file that is sharp enough, or null if none is worth fetching.
 * @param {import("./client/index.js").Image} image
 * @param {Element} tile
 * @returns {Promise<string | null>}
 */
export function trashedPicture(image, tile) {
  const files = [...results(image), { ...image, name: undefined }].filter((each) => isShownAsOriginal(each) && each.size_bytes <= MAX_BYTES)
  files.sort((a, b) => a.size_bytes - b.size_bytes)
  const made = files.filter(({ name }) => name)
  const file = made.find(({ width, height }) => Math.min(width, height) >= MIN_PIXELS) ?? made.at(-1) ?? files[0]
  return inTurn(async () => (file && tile.isConnected ? blobAddress(await patient.download(image, { rendition: file.name, original: !file.name })) : null))
}
