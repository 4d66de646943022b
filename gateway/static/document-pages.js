// The sizes that `page:all` has made: `text-1` to `text-N` are the pages of `text`.

/** @typedef {{ page: number | null, processing: string, focus_processing: string | null, remaking: boolean }} Size */

/**
 * @param {string} name
 * @param {{ page: number | null }} size
 * @returns {number} the number of its page, or 0 if the size is none of a name's pages
 */
export const pageOf = (name, { page }) => (page && name.endsWith(`-${page}`) ? page : 0)

const stemOf = (/** @type {string} */ name) => name.slice(0, name.lastIndexOf("-"))
const forAllPages = (/** @type {string} */ steps) => steps.replace(/^page:\d+/, "page:all")

/**
 * Returns the image with one size that has `page:all` in place of each complete set of pages with the same steps.
 * Another file can be asked for that, however many pages it has.
 * @template {{ pages: number | null, rendition: string | null, renditions: Record<string, Size> }} T
 * @param {T} image
 * @returns {T}
 */
export function withAllPages(image) {
  /** @type {Map<string, string[]>} */
  const stepsByStem = new Map()
  for (const [name, size] of Object.entries(image.renditions)) {
    if (!pageOf(name, size) || size.remaking) continue
    const steps = stepsByStem.get(stemOf(name)) ?? []
    steps.push(forAllPages(size.focus_processing ?? size.processing))
    stepsByStem.set(stemOf(name), steps)
  }
  const whole = new Set()
  for (const [stem, steps] of stepsByStem) {
    const isComplete = steps.length === (image.pages ?? 1) && new Set(steps).size === 1
    if (isComplete && !Object.hasOwn(image.renditions, stem)) whole.add(stem)
  }

  /** @type {Record<string, Size>} */
  const renditions = {}
  let first = image.rendition
  for (const [name, size] of Object.entries(image.renditions)) {
    if (!pageOf(name, size) || !whole.has(stemOf(name))) {
      renditions[name] = size
      continue
    }
    const focusSteps = size.focus_processing && forAllPages(size.focus_processing)
    renditions[stemOf(name)] ??= { ...size, processing: forAllPages(size.processing), focus_processing: focusSteps }
    if (name === first) first = stemOf(name)
  }
  return { ...image, rendition: first, renditions }
}
