// Says what became of pictures, and offers the way back. It stays until it is closed or replaced, so nobody has to hurry.

import { find } from "./dom.js"
import { focusTiles } from "./tiles.js"

const [text, offer, close] = ["undo-text", "undo-offer", "undo-close"].map((id) => /** @type {HTMLElement} */ (find(id)))

/**
 * @param {string} words "" closes the notice
 * @param {[label: string, action: () => unknown]} [action]
 */
export function notify(words, action) {
  const hadFocus = [offer, close].some((each) => each === document.activeElement)
  text.textContent = words
  close.hidden = !words
  Object.assign(offer, { hidden: !action, textContent: action?.[0], onclick: action?.[1] })
  if (hadFocus) focusTiles()
}

close.onclick = () => notify("")
