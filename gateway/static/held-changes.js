// Holds back the list's changes while many pictures are worked on, and then shows them together.
// Each tile that leaves or comes shifts all others, and brings another into the window, whose picture is then fetched and drawn.
// For one picture after another, that takes far longer than the service's work.

// No change is held for longer, because the next action takes the pictures that are shown and selected.
const HOLD_MILLISECONDS = 1000

/**
 * For each work that runs, the ids of its pictures.
 * @type {Set<Set<string>>}
 */
const works = new Set()
/** @type {(() => void)[]} */
const held = []
let isShowing = false
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer

/**
 * Runs the work. The changes of these images are shown before it returns.
 * @param {{ id: string }[]} images
 * @param {() => Promise<unknown>} work
 */
export async function holdChanges(images, work) {
  const ids = new Set(images.map(({ id }) => id))
  works.add(ids)
  try {
    await work()
  } finally {
    works.delete(ids)
    showHeld()
  }
}

/**
 * Shows a change now, unless its picture is being worked on. The changes of one picture keep their order.
 * @param {string} id
 * @param {() => void} change
 */
export function showOrHold(id, change) {
  const isWorkedOn = [...works].some((ids) => ids.has(id))
  if (isShowing || !isWorkedOn) return change()
  if (!held.length) timer = setTimeout(showHeld, HOLD_MILLISECONDS)
  held.push(change)
}

// Call this before the list is exchanged or compared with the service's.
export function showHeld() {
  clearTimeout(timer)
  isShowing = true
  try {
    for (const change of held.splice(0)) change()
  } finally {
    isShowing = false
  }
}
