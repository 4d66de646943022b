// What the parts of the view "Workers" share: they update in place, and keep the focus and selected text.

import { sayError } from "./dom.js"

export const TIMEOUT_MILLISECONDS = 15_000

/** @type {(selector: string, within?: ParentNode) => HTMLElement} */
export const part = (selector, within = document) => /** @type {HTMLElement} */ (within.querySelector(selector))

/** @param {number} seconds */
export const duration = (seconds) => (seconds < 120 ? `${Math.round(seconds)} s` : seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`)

/** @type {(error: any) => string} */
export const reasonOf = ({ status, message }) => (status ? message : "The service can't be reached.")

/**
 * Sets texts by selector. One that is unchanged is left alone, so that it can be selected and copied.
 * @type {(within: HTMLElement, texts: Record<string, string>) => void}
 */
export function write(within, texts) {
  for (const [selector, text] of Object.entries(texts)) {
    if (part(selector, within).textContent !== text) part(selector, within).textContent = text
  }
}

/**
 * Changes rows where they stand, and adds new ones at the end, from the template of the list's section.
 * With `isSorted`, the rows take the order of `items` instead.
 * @type {<T>(list: HTMLElement, items: Map<string, T>, fill: (row: HTMLElement, item: T) => void, options?: { isSorted?: boolean }) => void}
 */
export function showRows(list, items, fill, { isSorted } = {}) {
  const section = /** @type {HTMLElement} */ (list.parentElement)
  const { content } = /** @type {HTMLTemplateElement} */ (part("template", section))
  const focused = /** @type {HTMLElement} */ (document.activeElement)
  const rows = new Map([...list.querySelectorAll("li")].map((row) => [row.dataset.name ?? "", row]))
  for (const [name, row] of rows) if (!items.has(name)) row.remove()
  for (const [index, [name, item]] of [...items].entries()) {
    const row = rows.get(name) ?? list.appendChild(document.importNode(part("li", content), true))
    if (isSorted && list.children[index] !== row) list.children[index].before(row)
    row.dataset.name = name
    fill(row, item)
  }
  if (focused !== document.activeElement) (focused.isConnected ? focused : part("h3", section)).focus({ preventScroll: true })
}

/**
 * Gives a button its action, which runs once at a time. Afterwards, the view reads its figures again.
 * @type {(button: HTMLElement, action: () => Promise<unknown>) => void}
 */
export function onPress(button, action) {
  button.onclick = async () => {
    // A button that is disabled would lose the focus.
    if (button.ariaDisabled) return
    button.ariaDisabled = "true"
    await action().catch(sayError)
    button.ariaDisabled = null
    part("#workers").dispatchEvent(new Event("outdated"))
  }
}
