// When new pictures are public. The choice goes with each upload, so no picture is public for a moment before it applies.
// It is kept for the account in this browser, so neither a reload nor a second tab publishes the next pictures.

import { find } from "./dom.js"
import { user } from "./session.js"
import { needsToken, windowInWords, windowOf } from "./window.js"
import { askWindow } from "./window-dialog.js"

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (find(id))

const storageKey = () => `window:${user().id}`

/**
 * Returns the terms for an upload. Without any, a replacement keeps those of the picture that it replaces.
 * @returns {import("./window.js").Edges}
 */
export const chosenWindow = () => JSON.parse(localStorage.getItem(storageKey()) ?? "{}")

/**
 * Returns the chosen terms, narrowed to those of the others. So a choice of last month ends no embargo of a replaced picture.
 * @param {import("./window.js").Edges[]} others
 * @returns {import("./window.js").Edges}
 */
export function chosenWithin(...others) {
  const all = [chosenWindow(), ...others]
  /** @param {"public_from" | "public_until"} edge */
  const inOrder = (edge) => all.flatMap((each) => each[edge] ?? []).sort((a, b) => Date.parse(a) - Date.parse(b))
  const edges = windowOf({ public_from: inOrder("public_from").at(-1), public_until: inOrder("public_until")[0] })
  return all.some((each) => each.private) ? { ...edges, private: true } : edges
}

function showChoice() {
  const chosen = chosenWindow()
  part("upload-window").hidden = !needsToken(chosen)
  part("upload-window-text").textContent = `New pictures are ${chosen.private ? "private" : `public ${windowInWords(chosen)}`}.`
}

async function choose() {
  const answer = await askWindow("When are new pictures public?", "This holds for all that you upload in this browser, until you change it.", chosenWindow())
  if (!answer) return
  localStorage.setItem(storageKey(), JSON.stringify(answer.private ? answer : windowOf(answer)))
  showChoice()
}

export function watchUploadWindow() {
  part("open-upload-window").onclick = choose
  part("change-upload-window").onclick = choose
  addEventListener("storage", showChoice)
  showChoice()
}
