// Knows which pictures were replaced. They keep their links, so they still exist, but the page lists them apart.
// Only the successor says so, in `replaces`. A picture is therefore known to be replaced once its successor was read.

import { IMAGES, patient } from "./api.js"
import { limited } from "./pacing.js"

// How far back the page looks for successors that the list itself doesn't bring.
const MOST_PAGES = 10

const replaced = new Set()
const inTurn = limited(1)
const scan = { pages: 0, cursor: null, oldest: null }

export function note({ replaces, status }) {
  if (replaces && status === "completed") replaced.add(replaces)
}

export const hasEarlierVersions = () => replaced.size > 0

// A replacement that is completed and has no key has been replaced in its turn.
export const isEarlier = ({ id, key, replaces, status }) => !key && (replaced.has(id) || Boolean(replaces && status === "completed"))

export const isReplacing = ({ replaces, status }) => Boolean(replaces) && status !== "completed" && status !== "failed"

// Reads the newest pictures, as far as one of `images` may have a successor among them. Losing the key changes `updated_at`.
export function findSuccessors(images) {
  const doubtful = images.filter((image) => !image.key && image.updated_at > image.completed_at && !isEarlier(image))
  const isOpen = (image) => !isEarlier(image) && (!scan.pages || (scan.cursor && image.id < scan.oldest))
  return inTurn(async () => {
    while (scan.pages < MOST_PAGES && doubtful.some(isOpen)) {
      const { items, next_cursor } = await patient.read(IMAGES, { query: { limit: 100, cursor: scan.cursor } })
      items.forEach(note)
      Object.assign(scan, { pages: scan.pages + 1, cursor: next_cursor, oldest: items.at(-1)?.id ?? scan.oldest })
    }
  })
}
