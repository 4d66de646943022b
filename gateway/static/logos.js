// Tells logos and documents, which a tile must not cut, from photos.

/** @typedef {{ width: number, height: number }} Size */

// A little more than 16:9.
const LONGEST_PHOTO = 1.8
const SAMPLES = 16
// Of 255. JPEG and WebP don't keep a colour exactly.
const TOLERANCE = 4
const PLAIN_SHARE = 0.9
// Drawing a larger picture would hold the page up.
const MAX_PIXELS = 4_000_000

/**
 * A PNG or a GIF may be a photo, so only its pixels tell.
 * @param {{ content_type: string }} image
 */
export const isGraphic = ({ content_type }) => /svg|icon|pdf/.test(content_type)

/** @param {Size} image */
export const isLong = ({ width, height }) => Math.max(width / height, height / width) > LONGEST_PHOTO

/**
 * Returns the CSS colour that surrounds the subject, "transparent", or null if the edges aren't plain.
 * It reads the image's two long edges, which a square crop keeps.
 * @param {HTMLImageElement} picture loaded from the page's own origin
 * @param {Size} image the uncropped size
 */
export function plainGround(picture, { width, height }) {
  const context = new OffscreenCanvas(SAMPLES, SAMPLES).getContext("2d", { willReadFrequently: true })
  if (!context || picture.naturalWidth * picture.naturalHeight > MAX_PIXELS) return null
  context.drawImage(picture, 0, 0, SAMPLES, SAMPLES)
  const { data } = context.getImageData(0, 0, SAMPLES, SAMPLES)
  if (data.some((value, index) => index % 4 === 3 && value < 128)) return "transparent"
  const [along, across] = width >= height ? [4, 4 * SAMPLES] : [4 * SAMPLES, 4]
  const edges = [0, SAMPLES - 1].flatMap((edge) => Array.from({ length: SAMPLES }, (_, step) => edge * across + step * along))
  const corner = [...data.subarray(0, 3)]
  const plain = edges.filter((at) => corner.every((value, channel) => Math.abs(value - (data[at + channel] ?? 0)) <= TOLERANCE))
  return plain.length >= PLAIN_SHARE * edges.length ? `rgb(${corner.join(" ")})` : null
}
