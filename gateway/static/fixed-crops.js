// Crops that the page has made with a fixed point. They take `fill:focus` when the picture's focus or file is next changed.

import { IMAGES, allowed, patient } from "./api.js"
import { MIDDLE } from "./shapes.js"

/** @typedef {import("./client/index.js").Image} Image */

const POINT = /:fill(:(?<position>[\d.]+x[\d.]+|(top|bottom|left|right)[\w-]*))?/
const THUMB = "resize:200x200:fill|format:webp"
// As the form for a size writes them.
const OF_FORM = /^resize:\d+x\d+:fill:down(\|watermark:[^|]+)?\|format:\w+(\|effort:high)?$/
/** @type {Record<string, number>} */
const EDGES = { left: 0, top: 0, right: 1, bottom: 1 }

/**
 * Reads a position as the service spells it, such as `0.3x0.7` or `top-left`.
 * @param {string} position
 */
function pointAt(position) {
  if (/^\d/.test(position)) return position.split("x").map(Number)
  const words = position.split("-")
  /** @param {string[]} edges */
  const along = (edges) => EDGES[words.find((word) => edges.includes(word)) ?? ""] ?? 0.5
  return [along(["left", "right"]), along(["top", "bottom"])]
}

/**
 * Returns the steps with `fill:focus` if they are those of a crop that the page has made. Other steps stay.
 * A point other than the middle or the focus was somebody's choice. Only in `thumb` can it be an earlier focus.
 * @type {(name: string, processing: string, focus?: number[] | null) => string}
 */
export function following(name, processing, focus = null) {
  const plain = processing.replace(POINT, ":fill")
  const position = POINT.exec(processing)?.groups?.position ?? "center"
  const isAtFocus = [MIDDLE, focus].map(String).includes(String(pointAt(position)))
  const isThumb = name === "thumb" && plain === THUMB && (isAtFocus || /^\d/.test(position))
  return isThumb || (OF_FORM.test(plain) && isAtFocus) ? processing.replace(POINT, ":fill:focus") : processing
}

/**
 * Returns the steps by which to ask for a size again, so that it follows the focus if it should.
 * @type {(image: Image, name: string) => string}
 */
export function stepsToFollow({ renditions, focus }, name) {
  const { focus_processing, processing, hides } = renditions[name]
  return focus_processing ?? (hides.length ? processing : following(name, processing, focus))
}

/**
 * Lets the service keep these crops at the focus from now on.
 * @param {Image} before The picture with the focus that it had before the click.
 */
export async function handOverCrops({ id, focus }) {
  if ((await allowed()).presetsOnly) return
  // Somebody may have given a size other steps since the picture was opened.
  const image = { ...(await patient.get(id)), focus }
  for (const [name, size] of Object.entries(image.renditions)) {
    const steps = stepsToFollow(image, name)
    if (size.focus_processing || size.remaking || size.error || steps === size.processing) continue
    await patient.read(`${IMAGES}/${id}/renditions/${name}`, { method: "PUT", json: { processing: steps, remake: true } })
  }
}
