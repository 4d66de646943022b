// The second half of a double click counts only on the control that got the first. By then, a dialog may have opened or closed,
// or the next tile may be under the pointer.

const CONTROLS = "a, button, label, summary"

/** @type {Element | null} */
let firstControl = null
let isStray = false

/** @param {MouseEvent} event */
function onPress({ target, detail }) {
  if (!(target instanceof Element)) return
  if (detail <= 1) firstControl = target.closest(CONTROLS) ?? target
  // A tile's button counts once, also while its tile is still there.
  isStray = detail > 1 && (!firstControl?.contains(target) || target.matches(".row .actions button"))
}

/** @param {MouseEvent} event */
function dropStray(event) {
  // The keyboard's clicks have no count.
  if (!isStray || !event.detail) return
  event.preventDefault()
  event.stopPropagation()
}

export function watchDoubleClicks() {
  addEventListener("mousedown", onPress, { capture: true })
  for (const type of /** @type {const} */ (["mousedown", "click", "dblclick"])) addEventListener(type, dropStray, { capture: true })
  // Questions share a dialog, so the next one has the same buttons.
  addEventListener("close", () => (firstControl = null), { capture: true })
}
