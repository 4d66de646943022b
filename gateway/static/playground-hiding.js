// Keeps the playground's Hide steps when a recipe is chosen, and finds those that hide nothing.

import { IMAGES, service } from "./api.js"
import { loaded } from "./detail-picture.js"
import { blobAddress } from "./dom.js"
import { nameOf, stepsOf } from "./playground-steps.js"

/** @typedef {{ id: string, width: number, height: number }} Picture */

const AREA = /^redact\s*:\s*\d+x\d+\+(\d+)\+(\d+)/i
// These apply to the whole result, wherever they stand.
const OUTPUT = ["format", "quality", "background", "effort", "max-bytes", "frame", "gamut"]

/** @param {string} step */
const hides = (step) => nameOf(step) === "redact"
/** @param {string} step */
const choosesPart = (step) => ["page", "second"].includes(nameOf(step))
/**
 * Whether a step may decide what the area of the step at `areaAt` covers.
 * @type {(step: string, at: number, areaAt: number) => boolean}
 */
const placesArea = (step, at, areaAt) => choosesPart(step) || (at < areaAt && !hides(step) && !OUTPUT.includes(nameOf(step)))

/**
 * Returns the recipe after the current Hide steps. An area keeps the steps before it, so that it stays on its subject.
 * @type {(recipe: string, current: string) => string}
 */
export function keepHidden(recipe, current) {
  const [added, steps] = [recipe, current].map(stepsOf)
  const last = steps.findLastIndex((step) => AREA.test(step))
  const kept = steps.filter((step, at) => hides(step) || (last >= 0 && placesArea(step, at, last)))
  if (kept.every((step, at) => step === added[at])) return recipe
  const single = kept.filter((step) => choosesPart(step) || (hides(step) && !AREA.test(step))).map(nameOf)
  return [...kept, ...added.filter((step) => AREA.test(step) || !single.includes(nameOf(step)))].join("|")
}

/**
 * Returns a warning for each area that lies wholly outside the picture, as that is at the area's step.
 * @type {(image: Picture, processing: string, signal: AbortSignal) => Promise<string[]>}
 */
export async function areaWarnings(image, processing, signal) {
  const steps = stepsOf(processing)
  const sizes = new Map([["", [image.width, image.height]]])
  const warnings = []
  for (const [areaAt, step] of steps.entries()) {
    const corner = AREA.exec(step)?.slice(1).map(Number)
    if (!corner) continue
    const before = steps.filter((each, at) => placesArea(each, at, areaAt)).join("|")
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
