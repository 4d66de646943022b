// Asks when pictures are to be public: always, between two times, or never.

import { answerOf, find } from "./dom.js"
import { hasWindow } from "./window.js"
import { asTime, onLocalClock, ZONE } from "./window-fields.js"

/** @typedef {import("./window.js").Edges} Edges */

const dialog = /** @type {HTMLDialogElement} */ (find("window-dialog"))
const form = /** @type {HTMLFormElement} */ (dialog.querySelector("form"))
const times = /** @type {HTMLFieldSetElement} */ (dialog.querySelector("fieldset"))
const kind = /** @type {RadioNodeList} */ (form.elements.namedItem("kind"))
const [from, until] = times.querySelectorAll("input")
const [title, note] = dialog.querySelectorAll("h2, p")

function showFields() {
  times.disabled = kind.value !== "times"
  // Without either time, the pictures would be public at once.
  from.required = !until.value
  until.min = from.value
}

form.oninput = showFields

/**
 * Returns the changes that were chosen, or null. Making pictures private leaves their times alone.
 * @param {string} heading
 * @param {string} effect
 * @param {Edges | null} current null if the pictures differ
 * @returns {Promise<Edges | null>}
 */
export async function askWindow(heading, effect, current) {
  form.reset()
  title.textContent = heading
  note.textContent = `${effect} While a picture isn't public, only a login and private links show it. The time zone is ${ZONE}.`
  if (current) kind.value = current.private ? "never" : hasWindow(current) ? "times" : "always"
  from.value = onLocalClock(current?.public_from)
  until.value = onLocalClock(current?.public_until)
  showFields()
  if (!(await answerOf(dialog))) return null
  if (kind.value === "never") return { private: true }
  const [public_from, public_until] = [from, until].map(({ value }) => (kind.value === "times" ? asTime(value) : null))
  return { public_from, public_until, private: false }
}
