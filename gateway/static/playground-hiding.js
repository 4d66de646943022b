// Keeps hidden things hidden in the playground: in its first steps and when a recipe is chosen. Warns of areas that hide nothing.

import { IMAGES, askedAs, service } from "./api.js"
import { loaded } from "./detail-picture.js"
import { blobAddress } from "./dom.js"
import { hidingSize } from "./hiding.js"
import { nameOf, stepsOf } from "./playground-steps.js"
import { RECTANGLE, hiddenBy, hidesPart } from "./typed-hiding.js"

/**
 * @typedef {{ id: string, width: number, height: number, hides: string[] }} Picture
 * @typedef {import("./typed-hiding.js").Described} Described
 */

// These apply to the whole result, wherever they stand.
const OUTPUT = ["format", "quality", "background", "effort", "max-bytes", "frame", "gamut"]

/** @param {string} step */
const choosesPart = (step) => ["page", "second"].includes(nameOf(step))
/**
 * Whether a step may decide what the area of the step at `areaAt` covers.
 * @type {(step: string, at: number, areaAt: number, described: Described[]) => boolean}
 */
const placesArea = (step, at, areaAt, described) => choosesPart(step) || (at < areaAt && !hidesPart(step, described) && !OUTPUT.includes(nameOf(step)))

/**
 * Returns the steps with which the playground of an image that hides something starts. They are empty if no size hides it all.
 * @param {import("./client/index.js").Image} image
 * @returns {Promise<string>}
 */
export async function hidingStart(image) {
  const size = hidingSize(image)
  return (size && (await askedAs(size.processing))) ?? ""
}

/**
 * Returns the recipe after the current Hide steps, and after those that hide detail if the image does.
 * An area or a blur keeps the steps before it, so that it stays on its subject and as strong.
 * @type {(recipe: string, current: string, image: Picture, described: Described[]) => string}
 */
export function keepHidden(recipe, current, image, described) {
  const [added, steps] = [recipe, current].map(stepsOf)
  /** @param {string} step */
  const isArea = (step) => hiddenBy(step, described) === "area"
  /** @param {string} step */
  const countsInPixels = (step) => isArea(step) || (hiddenBy(step, described) === "detail" && image.hides.includes("detail"))
  const last = steps.findLastIndex(countsInPixels)
  const kept = steps.filter((step, at) => hidesPart(step, described) || countsInPixels(step) || (last >= 0 && placesArea(step, at, last, described)))
  if (kept.every((step, at) => step === added[at])) return recipe
  const single = kept.filter((step) => choosesPart(step) || hiddenBy(step, described) === "faces").map(nameOf)
  return [...kept, ...added.filter((step) => isArea(step) || !single.includes(nameOf(step)))].join("|")
}

/**
 * Returns a warning for each area that lies wholly outside the picture, as that is at the area's step.
 * @type {(image: Picture, processing: string, described: Described[], signal: AbortSignal) => Promise<string[]>}
 */
export async function areaWarnings(image, processing, described, signal) {
  const steps = stepsOf(processing)
  const sizes = new Map([["", [image.width, image.height]]])
  const warnings = []
  for (const [areaAt, step] of steps.entries()) {
    const corner = hiddenBy(step, described) === "area" && RECTANGLE.exec(step)?.slice(1).map(Number)
    if (!corner) continue
    const before = steps.filter((each, at) => placesArea(each, at, areaAt, described)).join("|")
    // The preview itself has worked, so it is shown even if this fails.
    const size = sizes.get(before) ?? (await sizeAfter(image, before, signal).catch(() => []))
    sizes.set(before, size)
    if (size.some((side, axis) => corner[axis] >= side)) {
      warnings.push(`\`${step}\` hides nothing: it lies outside the picture, which has ${size.join(" × ")} pixels at that step. Draw the area again.`)
    }
  }
  return warnings
}

/** @type {(image: Picture, steps: string, signal: AbortSignal) => Promise<number[]>} */
async function sizeAfter({ id }, steps, signal) {
  const query = { processing: `${steps}|frame:1|format:jpeg|quality:1` }
  const src = blobAddress(await (await service.request(`${IMAGES}/${id}/preview`, { query, signal })).blob())
  const picture = await loaded(src).finally(() => URL.revokeObjectURL(src))
  return [picture.naturalWidth, picture.naturalHeight]
}
