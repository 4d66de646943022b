// The deletions and moves that Undo and Ctrl+Z take back. A step stays until it is undone, so a failed attempt can be repeated.

import { say, sayError } from "./dom.js"

/**
 * Takes back what is left of one action. It returns true once another attempt could take back no more.
 * @typedef {() => boolean | void | Promise<boolean>} Step
 */

/**
 * The latest is last.
 * @type {Set<Step>}
 */
const steps = new Set()
/** @type {Set<Step>} */
const running = new Set()

/** @param {Step} step */
export function rememberUndo(step) {
  // An action that is tried again becomes the latest.
  steps.delete(step)
  steps.add(step)
}

/**
 * For an action that has changed nothing after all.
 * @param {Step} step
 */
export const forgetUndo = (step) => steps.delete(step)

/**
 * Ctrl+Z stops here, because it would otherwise take back something older. The page's clients call this by themselves.
 * @returns {Step}
 */
export function rememberOtherChange() {
  const refuse = () => say("The last change can't be undone. Ctrl+Z undoes only moves, also those to the trash.")
  rememberUndo(refuse)
  return refuse
}

/**
 * Every button that undoes a step calls this, and not the step itself.
 * @param {Step | undefined} step
 */
export async function undo(step) {
  if (!step || !steps.has(step)) return say("There is nothing to undo.")
  if (running.has(step)) return say("One moment: the last Undo isn't finished.")
  running.add(step)
  try {
    if (await step()) steps.delete(step)
  } catch (error) {
    sayError(error)
  } finally {
    running.delete(step)
  }
}

export const undoLatest = () => undo([...steps].at(-1))
