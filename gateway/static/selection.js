// Selects pictures, also those that aren't loaded, and tags, copies, deletes or restores them together.

import { mayChange } from "./accounts.js"
import { activityAddress } from "./address.js"
import { linkOf, patient } from "./api.js"
import { each, isWorking } from "./bulk.js"
import { deleteForGood, emptyTrash } from "./deleting.js"
import { answerOf, button, copy, find, make, say, sayError } from "./dom.js"
import { downloadImages } from "./download.js"
import { filter, searchNow } from "./filter.js"
import { does, imageOf, retag, rowOf, shownFilter } from "./list.js"
import { askToMove } from "./move.js"
import { Search, isAhead, matches } from "./search.js"
import { chosen, focusTiles, list } from "./tiles.js"
import { moveToTrash, restore } from "./trash.js"
import { linkWarning } from "./window.js"
import { setWindows } from "./window-selection.js"
import { outOf, plural, typedTags } from "./words.js"

const TAGS_OFFERED = 12

const boxes = () => [...list.querySelectorAll(".row:not([hidden]) .pick:enabled")]
let last = null
// Stops "Select all" while it reads the list.
let collecting = null

function selected() {
  const order = filter()
  return [...chosen.values()].map((image) => imageOf(image.id) ?? image).sort((a, b) => (isAhead(a, b, order) ? -1 : 1))
}

const onSelected = (action) => () => (isWorking() || collecting ? say("One moment: the last step isn't finished.") : action(selected()))

export async function remove(images) {
  if (images.every(({ trashed }) => trashed)) return deleteForGood(images)
  return moveToTrash(images)
}

export const deleteSelected = onSelected(remove)

export function watchSelection() {
  Object.assign(does, { remove, restore })
  find("empty-trash").onclick = emptyTrash
  find("restore-selected").onclick = onSelected(restore)
  find("activity-selected").onclick = onSelected(([{ id }]) => location.assign(activityAddress({ target: id })))
  find("move-selected").onclick = onSelected(askToMove)
  find("window-selected").onclick = onSelected(setWindows)
  find("purge-selected").onclick = deleteSelected
  list.addEventListener("click", onClick)
  list.addEventListener("exchanged", () => select(selected().filter(({ id }) => !rowOf(id)), false))
  list.addEventListener("gone", ({ detail }) => chosen.has(detail) && select([chosen.get(detail)], false))
  for (const each of document.querySelectorAll("[data-does=select-all]")) each.onclick = selectAll
  find("select-none").onclick = selectNone
  for (const [id, action] of Object.entries({ "tag-selected": tagAll, "copy-selected": copyLinks, "download-selected": downloadImages, "delete-selected": remove })) {
    find(id).onclick = onSelected(action)
  }
}

// After the filter has changed. Once its list is read, nothing stays selected that has no tile.
export function narrowSelection() {
  collecting?.abort()
  const now = filter()
  select(selected().filter((image) => !matches(image, now)), false)
}

// While something is selected, a click anywhere on a tile selects it. So it does in the trash, where nothing opens.
function onClick(event) {
  const { target, shiftKey, detail } = event
  const isOnTile = target.matches(".name[href]") && (filter().only === "trash" || (detail > 0 && (chosen.size > 0 || shiftKey)))
  if (!target.matches(".pick") && !isOnTile) return
  if (isOnTile) event.preventDefault()
  toggle(target.closest(".row"), shiftKey)
}

// `isRange`: also all up to the tile that was toggled before.
export function toggle(tile, isRange) {
  const box = tile.querySelector(".pick")
  const all = isRange ? boxes() : [box]
  const ends = [all.indexOf(box), all.indexOf(all.includes(last) ? last : box)]
  last = box
  select(all.slice(Math.min(...ends), Math.max(...ends) + 1).map(({ value }) => imageOf(value)), !chosen.has(box.value))
}

export async function selectAll() {
  if (collecting) return
  // Otherwise it would select from the list before the search, which then cancels it.
  searchNow()
  const { signal } = (collecting = new AbortController())
  showCount()
  try {
    const shown = await shownFilter()
    const search = shown && new Search(shown, patient, signal)
    while (search?.hasMore) select(await search.next(), true)
  } catch (error) {
    // A part of them could be taken for all.
    select([...chosen.values()], false)
    if (!signal.aborted) sayError(error)
  }
  collecting = null
  showCount()
}

export function selectNone() {
  collecting?.abort()
  select([...chosen.values()], false)
}

function select(images, isSelected) {
  for (const image of images) {
    if (isSelected) chosen.set(image.id, image)
    else chosen.delete(image.id)
    rowOf(image.id)?.select(isSelected)
  }
  showCount()
}

function showCount() {
  const hadFocus = find("selection").contains(document.activeElement)
  find("selection").hidden = !chosen.size && !collecting
  if (hadFocus && find("selection").hidden) queueMicrotask(focusTiles)
  find("selected").replaceChildren(chosen.size.toLocaleString("en"), " ", make("span", {}, collecting ? "so far …" : "selected"))
  const areCopies = chosen.size > 0 && [...chosen.values()].every(({ is_copy }) => is_copy)
  find("delete-selected").querySelector("span").textContent = areCopies ? "Take down" : "Delete"
  find("activity-selected").hidden = chosen.size !== 1
  list.toggleAttribute("data-selecting", chosen.size > 0)
}

function saidOfTagging(count, total, tags, isAdded) {
  const done = isAdded ? "tagged" : "untagged"
  if (count === total) return `${plural(total, "picture")} ${done}.`
  if (count) return `${outOf(count, total)} ${done}. The rest ${isAdded ? `had ${tags} already` : `didn't have ${tags}`}.`
  return `Nothing changed: ${isAdded ? "every" : "no"} selected picture has ${tags}.`
}

async function tagAll(images) {
  const dialog = find("tag-dialog")
  const input = dialog.querySelector("input")
  const take = (tag) => () => {
    input.value = tag
    input.focus()
  }
  const theirs = [...new Set(images.flatMap(({ tags }) => tags))].sort().slice(0, TAGS_OFFERED)
  find("their-tags").replaceChildren(...theirs.map((tag) => button(tag, take(tag))))
  dialog.querySelector("h2").textContent = `Tags of ${plural(images.length, "picture")}`
  input.value = ""
  const answer = await answerOf(dialog)
  if (!answer) return
  const [tag, isAdded] = [input.value, answer === "add"]
  // An application may have set a tag with a comma.
  const named = !isAdded && images.some(({ tags }) => tags.includes(tag)) ? [tag] : typedTags(tag)
  const tags = named.map((each) => `“${each}”`).join(", ")
  const pictures = plural(images.length, "picture")
  const words = isAdded ? { question: `Add ${tags} to ${pictures}?`, answer: "Add" } : { question: `Remove ${tags} from ${pictures}?`, answer: "Remove" }
  if (!(await mayChange(images, words))) return
  let count = 0
  const handled = await each(images, isAdded ? "Tagging" : "Untagging", "done", async (image) => {
    const { image: now, isChanged } = await retag(image, named, isAdded)
    if (isChanged) count += 1
    if (chosen.has(image.id)) chosen.set(image.id, now)
  })
  if (handled.length === images.length) say(saidOfTagging(count, images.length, tags, isAdded))
}

async function copyLinks(images) {
  const usable = images.filter(({ status, result }) => result || status === "completed")
  if (!usable.length) return say("None of these pictures has a link yet.")
  const links = new Map()
  await each(usable, "Linking", "linked", async (image) => links.set(image, await linkOf(image)))
  const text = usable.flatMap((image) => links.get(image) ?? []).join("\n")
  if (text) await copy(text, (links.size < images.length ? `${links.size} of ` : "") + plural(images.length, "link"), linkWarning([...links.keys()]))
}
