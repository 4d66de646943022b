// A picture's window is the time in which it is public. The service sends its two edges, and no event when one of them passes.
// A private picture is never public, whatever its window.

/** @typedef {{ public_from?: string | null, public_until?: string | null, private?: boolean }} Edges */

// A timer can't wait much longer than three weeks.
const MAX_WAIT_MILLISECONDS = 14 * 86_400_000

const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" })

const inWords = (/** @type {string} */ time) => times.format(new Date(time))

const hasPassed = (/** @type {string} */ time) => Date.parse(time) <= Date.now()

/** @param {Edges} image */
export const hasWindow = ({ public_from, public_until }) => Boolean(public_from || public_until)

/**
 * Returns whether the picture's links may give 404, so that the page has to fetch it with its token.
 * @param {Edges} image
 */
export const needsToken = (image) => Boolean(image.private) || hasWindow(image)

/**
 * Returns the edges that are set, as an upload takes them.
 * @param {Edges} image
 */
export const windowOf = ({ public_from, public_until }) => ({ ...(public_from && { public_from }), ...(public_until && { public_until }) })

/**
 * Returns a text such as "Not public until 6 Jan 2027, 18:00", or "" if the picture is public.
 * @param {Edges} image
 */
export function whyNotPublic({ public_from, public_until, private: isPrivate }) {
  if (isPrivate) return "Private"
  if (public_until && hasPassed(public_until)) return `Not public since ${inWords(public_until)}`
  if (public_from && !hasPassed(public_from)) return `Not public until ${inWords(public_from)}`
  return ""
}

/** @param {Edges} image */
export const isPublic = (image) => !whyNotPublic(image)

/**
 * Returns what follows the word "Public", such as "always" or "until 6 Jan 2027, 18:00".
 * @param {Edges} image
 */
export function windowInWords({ public_from, public_until, private: isPrivate }) {
  if (isPrivate) return "never, because it is private"
  const edges = [public_from && `from ${inWords(public_from)}`, public_until && `until ${inWords(public_until)}`]
  return edges.filter(Boolean).join(" ") || "always"
}

/**
 * Returns what to tell somebody who copies public links to these pictures, or "" if all of them work now.
 * @param {Edges[]} images
 */
export function linkWarning(images) {
  const { length } = images.filter((image) => !isPublic(image))
  if (!length) return ""
  if (images.length === 1) return `${whyNotPublic(images[0])}, so the link shows nothing now.`
  return length === 1 ? "One picture isn't public, so its link shows nothing now." : `${length} pictures aren't public, so their links show nothing now.`
}

/**
 * Calls the action when the next edge passes, or earlier if that is far away. Returns the timer, if there is such an edge.
 * @param {Edges} image
 * @param {() => unknown} action
 */
export function atNextEdge({ public_from, public_until }, action) {
  const edge = [public_from, public_until].find((time) => time && !hasPassed(time))
  return edge ? setTimeout(action, Math.min(Date.parse(edge) - Date.now(), MAX_WAIT_MILLISECONDS)) : undefined
}
