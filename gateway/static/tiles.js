// The elements of the list, in their order. They stand in groups, which the browser leaves out while they are far from the window.

import { find, make } from "./dom.js"

// Every number of columns in pictures.css divides this, so a group ends with a full row.
const GROUP = 120

export const list = find("pictures")

// The selected images by their ids, as they were when they were selected. They need not have a tile.
export const chosen = new Map()

export const tiles = () => [...list.querySelectorAll(".row:not([hidden])")]

export function regroup() {
  const focused = document.activeElement
  for (let group = list.firstElementChild; group; group = group.nextElementSibling) {
    if (group.childElementCount > GROUP) (group.nextElementSibling ?? list.appendChild(make("ul"))).prepend(...[...group.children].slice(GROUP))
    while (group.childElementCount < GROUP && group.nextElementSibling) {
      const next = group.nextElementSibling
      if (next.firstElementChild) group.append(next.firstElementChild)
      else next.remove()
    }
  }
  if (focused !== document.activeElement) focused.focus({ preventScroll: true })
}

// The arrow keys go from picture to picture.
list.addEventListener("keydown", (event) => {
  const { key, target, altKey, metaKey } = event
  if (!key.startsWith("Arrow") || altKey || metaKey || !target.matches(".name, .pick")) return
  const columns = Number(getComputedStyle(target.closest("ul")).getPropertyValue("--columns"))
  const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns }[key]
  const all = tiles()
  event.preventDefault()
  all[all.indexOf(target.closest(".row")) + step]?.querySelector(`.${target.className}`).focus()
})
