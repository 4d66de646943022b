// Plain crops with a fixed point. They take `fill:focus` when the picture's focus or file is next changed.

import { IMAGES, allowed, patient } from "./api.js"
import { MIDDLE, USUAL_SIZES, effects } from "./shapes.js"

/** @typedef {import("./client/index.js").Image} Image */

const POINT = /:fill(:(?<position>[\d.]+x[\d.]+|(top|bottom|left|right)[\w-]*))?/
// With any other effect, the crop must stay where it is.
const ONLY_CROP = /^:fill(,watermark:[^,]+)?$/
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
 * Returns the steps with `fill:focus` if they only crop, at the middle or at the focus. Any other point was somebody's choice.
 * @type {(processing: string, focus?: number[] | null) => string}
 */
export function following(processing, focus = null) {
  const position = POINT.exec(processing)?.groups?.position ?? "center"
  const isAtFocus = [MIDDLE, focus].map(String).includes(String(pointAt(position)))
  const onlyCrops = ONLY_CROP.test(effects({ processing: processing.replace(POINT, ":fill") }))
  return onlyCrops && isAtFocus ? processing.replace(POINT, ":fill:focus") : processing
}

/**
 * Returns the steps by which to ask for a size again, so that it follows the focus if it should.
 * @type {(image: Image, name: string) => string}
 */
export function stepsToFollow({ renditions, focus, processing: firstSteps }, name) {
  const { focus_processing, processing, hides } = renditions[name]
  if (focus_processing || hides.length) return focus_processing ?? processing
  // The page lets nobody choose a point for its own `thumb`, so that is an earlier focus.
  const isPagesThumb = name === "thumb" && Object.values(USUAL_SIZES).includes(firstSteps) && processing.replace(POINT, ":fill:focus") === USUAL_SIZES.thumb
  return isPagesThumb ? USUAL_SIZES.thumb : following(processing, focus)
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
    // The first size's steps are the upload's, which a program may send again.
    if (name === image.rendition) continue
    if (size.focus_processing || size.remaking || size.error || steps === size.processing) continue
    await patient.read(`${IMAGES}/${id}/renditions/${name}`, { method: "PUT", json: { processing: steps, remake: true } })
  }
}
