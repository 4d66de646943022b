// The opened picture's name, folder, alt text and tags. There is no button: a field is saved when one leaves it.

import { discard, draftOf, edit, image, LABELS, onShow, problemOf, removeTag, save, storedImage } from "./detail-state.js"
import { button, find, make, sayError } from "./dom.js"
import { folderOf, nameOf } from "./folders.js"
import { askToMove } from "./move.js"
import { user } from "./session.js"
import { altOf } from "./snippets.js"
import { isEarlier } from "./versions.js"

const fields = { filename: find("detail-filename"), alt: find("detail-alt"), tag: find("new-tag") }
let wasEdited = false

for (const [name, input] of Object.entries(fields)) {
  input.oninput = () => edit({ [name]: input.value })
  input.onblur = () => image && document.hasFocus() && save(image.id, [name])
  input.onkeydown = (event) => {
    if (event.key !== "Enter" || event.isComposing) return
    event.preventDefault()
    save(image.id, [name])
  }
}

onShow(({ id, tags }, isNew) => {
  const [draft, problem, stored] = [draftOf(id), problemOf(id), storedImage()]
  const values = { filename: stored.filename, alt: altOf(stored), tag: "", ...draft }
  // Setting the same text again would move the cursor.
  for (const [name, input] of Object.entries(fields)) if (input.value !== values[name]) input.value = values[name]
  for (const input of Object.values(fields)) input.readOnly = user().isReader
  const isUnsaved = LABELS.some((name) => draft && name in draft)
  wasEdited = isUnsaved || (wasEdited && !isNew)
  find("saved").textContent = wasEdited && !isUnsaved ? "✓ Saved" : ""
  showProblem(id, problem ?? "")
  showTags(tags)
  showFolder(stored)
})

find("detail-move").onclick = async () => {
  const { id } = image
  await save(id, ["filename"])
  if (image?.id === id) askToMove([storedImage()], folderOf(image.key ?? ""))
}

// A new name leaves the key alone, because a site may use the path.
function showFolder(stored) {
  const { key, filename } = stored
  const folder = folderOf(key ?? "")
  find("detail-folder").textContent = folder.slice(0, -1) || nameOf(folder)
  find("detail-place").hidden = isEarlier(stored) || Boolean(stored.trashed)
  find("detail-path").textContent = key && key !== folder + filename ? `Its path stays ${key}, whatever its name is.` : ""
}

function showProblem(id, problem) {
  const box = find("unsaved")
  if (box.dataset.shown === id + problem) return
  box.dataset.shown = id + problem
  const parts = [make("p", {}, `Not saved: ${problem}`), button("Save again", () => save(id)), button("Discard", () => discard(id, LABELS))]
  box.replaceChildren(...(problem ? parts : []))
  if (problem) box.scrollIntoView({ block: "nearest" })
}

// The buttons stay if they can, because one of them may have the focus.
function showTags(tags) {
  const list = find("detail-tags")
  if (list.dataset.shown === JSON.stringify(tags)) return
  list.dataset.shown = JSON.stringify(tags)
  const remove = (tag, { detail }) => {
    // The button goes, so the keyboard needs another place. After a tap, this would bring up a phone's keyboard.
    if (!detail) fields.tag.focus()
    removeTag(image, tag).catch(sayError)
  }
  const chip = (tag) => make("button", { type: "button", onclick: (event) => remove(tag, event), ariaLabel: `Remove the tag ${tag}` }, make("bdi", {}, tag))
  list.replaceChildren(...(user().isReader ? [make("bdi", {}, tags.join(", ") || "None")] : tags.map(chip)))
}
