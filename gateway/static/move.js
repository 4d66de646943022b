// Moves pictures into a folder, by "Move to" or by dragging them onto it.

import { mayChange } from "./accounts.js"
import { pathOf } from "./api.js"
import { find, make, say } from "./dom.js"
import { askForFolder } from "./folder-picker.js"
import { folderOf, folderUnder, nameOf, openFolder } from "./folders.js"
import { imageOf } from "./list.js"
import { isBusy, lastPartOf, moveAll } from "./move-task.js"
import { user } from "./session.js"
import { chosen } from "./tiles.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const DRAGGED_TYPE = "application/x-pictures"

/** @param {Image[]} images */
const namesOf = (images) => (images.length === 1 ? `“${images[0].filename}”` : plural(images.length, "picture"))

/**
 * @param {Image[]} images
 * @param {string} start The folder that the dialog proposes.
 */
export async function askToMove(images, start = openFolder()) {
  if (!images.length || isBusy()) return
  const owners = [...new Set(images.map(({ owner }) => owner))]
  const owner = owners.length === 1 && owners[0] !== user().id ? owners[0] : undefined
  const note = owners.length > 1 ? "Each picture stays in its own account." : ""
  const folder = await askForFolder({ title: `Move ${namesOf(images)}`, start, note, owner })
  if (folder !== null) await moveTo(images, folder)
}

/**
 * @param {Image[]} images
 * @param {string} folder
 */
async function moveTo(images, folder) {
  const moves = images
    .filter(({ key }) => !key || folderOf(key) !== folder)
    .map((image) => ({ image, key: folder + lastPartOf(image), filename: image.filename }))
  if (!moves.length) return say(`${namesOf(images)} ${images.length === 1 ? "is" : "are"} in ${nameOf(folder)} already.`)
  const moving = moves.map(({ image }) => image)
  const words = { question: `Move ${namesOf(moving)} to ${nameOf(folder)}?`, answer: "Move", effect: "Paths change." }
  if (await mayChange(moving, words)) await moveAll(moves, { where: `to ${nameOf(folder)}` })
}

/**
 * A slip of the mouse must not break a path that a site may use. Then the dialog comes first.
 * @param {Image[]} images
 * @param {string} folder
 */
async function drop(images, folder) {
  const paths = await Promise.all(images.map((image) => pathOf(image).catch(() => true)))
  await (paths.some(Boolean) ? askToMove(images, folder) : moveTo(images, folder))
}

/** @type {Image[]} */
let dragged = []

/** @param {DragEvent} event */
function startDrag(event) {
  const { dataTransfer } = event
  const target = /** @type {Element} */ (event.target)
  const image = target.matches?.("a") && imageOf(target.closest(".row")?.querySelector("input")?.value)
  // An <img> that is dragged a little would arrive as a new file.
  if (!image || image.trashed || !dataTransfer) return event.preventDefault()
  dragged = chosen.has(image.id) ? [...chosen.values()].map((each) => imageOf(each.id) ?? each) : [image]
  dataTransfer.clearData()
  dataTransfer.setData(DRAGGED_TYPE, "")
  dataTransfer.effectAllowed = "move"
  const label = document.body.appendChild(make("p", { className: "dragged" }, namesOf(dragged)))
  dataTransfer.setDragImage(label, 0, 0)
  setTimeout(() => label.remove())
}

export function watchDragging() {
  find("pictures")?.addEventListener("dragstart", startDrag)
  for (const type of /** @type {const} */ (["dragenter", "dragover", "drop", "dragend"])) {
    addEventListener(type, (event) => {
      const arePictures = event.dataTransfer?.types.includes(DRAGGED_TYPE) && dragged.length > 0
      const folder = arePictures || type === "dragend" ? folderUnder(event) : null
      if (folder !== null) event.preventDefault()
      if (folder !== null && type === "drop") drop(dragged, folder)
      if (type === "dragend") dragged = []
    })
  }
}
