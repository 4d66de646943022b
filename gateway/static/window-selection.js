// Sets when the selected pictures are public.

import { mayChange } from "./accounts.js"
import { patient } from "./api.js"
import { each } from "./bulk.js"
import { say } from "./dom.js"
import { recount } from "./filter.js"
import { update } from "./list.js"
import { chosen } from "./tiles.js"
import { isPublic, windowInWords } from "./window.js"
import { askWindow } from "./window-dialog.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

/**
 * @param {Image[]} images
 * @param {import("./window.js").Edges} changes
 */
function warningFor(images, changes) {
  const published = images.filter((image) => !isPublic(image) && isPublic({ ...image, ...changes }))
  if (published.length) return `That makes ${plural(published.length, "picture")} public now, for anybody who has a link.`
  const opened = images.filter((image) => image.private && !changes.private)
  return opened.length ? `That ends the privacy of ${plural(opened.length, "picture")}.` : ""
}

/** @param {Image[]} images */
export async function setWindows(images) {
  const pictures = plural(images.length, "picture")
  const areAlike = new Set(images.map(windowInWords)).size === 1
  const changes = await askWindow(`Public: ${pictures}`, "Your choice replaces what each of them has.", areAlike ? images[0] : null)
  if (!changes) return
  const state = changes.private ? "private" : `public ${windowInWords(changes)}`
  if (!(await mayChange(images, { question: `Make ${pictures} ${state}?`, answer: "Change", warning: warningFor(images, changes) }))) return
  const done = await each(images, "Changing", "changed", async (image) => {
    const changed = await patient.update(image, changes)
    update(changed)
    if (chosen.has(image.id)) chosen.set(image.id, changed)
  })
  recount()
  if (done.length === images.length) say(`${pictures} made ${state}.`)
}
