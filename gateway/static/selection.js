// Selects pictures, also those that aren't loaded, and tags, copies or deletes them together.

import { linkOf, patient } from "./api.js"
import { answerOf, button, confirmed, copy, find, make, say, sayError } from "./dom.js"
import { downloadImages } from "./download.js"
import { filter } from "./filter.js"
import { forget, imageOf, retag, rowOf } from "./list.js"
import { limited } from "./pacing.js"
import { Report } from "./report.js"
import { Search, comesBefore, matches } from "./search.js"
import { chosen, list } from "./tiles.js"
import { whatStays } from "./versions.js"
import { outOf, plural, typedTags } from "./words.js"

const AT_ONCE = 3
const TAGS_OFFERED = 12

const report = new Report("Work on the selection")
const boxes = () => [...list.querySelectorAll(".row:not([hidden]) .pick:enabled")]
let last = null
// Stops "Select all" while it reads the list.
let collecting = null
let isBusy = false

export const isWorking = () => isBusy

function selected() {
  const order = filter()
  return [...chosen.values()].map((image) => imageOf(image.id) ?? image).sort((a, b) => (comesBefore(a.id, b.id, order) ? -1 : 1))
}

export function watchSelection() {
  list.addEventListener("click", onClick)
  list.addEventListener("gone", ({ detail }) => chosen.has(detail) && select([chosen.get(detail)], false))
  addEventListener("keydown", onKey)
  for (const each of document.querySelectorAll("[data-does=select-all]")) each.onclick = selectAll
  find("select-none").onclick = selectNone
  for (const [id, action] of Object.entries({ "tag-selected": tagAll, "copy-selected": copyLinks, "download-selected": downloadImages, "delete-selected": deleteAll })) {
    find(id).onclick = () => (isBusy || collecting ? say("One moment: the last step isn't finished.") : action(selected()))
  }
}

// After the filter has changed, nothing stays selected that the list doesn't show.
export function narrowSelection() {
  collecting?.abort()
  const now = filter()
  select(selected().filter((image) => !matches(image, now)), false)
}

// While something is selected, a click anywhere on a tile selects it.
function onClick(event) {
  const { target, shiftKey, detail } = event
  const isOnTile = target.matches(".name[href]") && detail > 0 && (chosen.size > 0 || shiftKey)
  if (!target.matches(".pick") && !isOnTile) return
  if (isOnTile) event.preventDefault()
  const box = target.closest(".row").querySelector(".pick")
  const all = shiftKey ? boxes() : [box]
  const ends = [all.indexOf(box), all.indexOf(all.includes(last) ? last : box)]
  last = box
  select(all.slice(Math.min(...ends), Math.max(...ends) + 1).map(({ value }) => imageOf(value)), !chosen.has(box.value))
}

function onKey(event) {
  if (document.querySelector("dialog[open], :popover-open") || event.target.matches("input:not(.pick), select")) return
  if (event.key === "Escape") selectNone()
  if (event.key === "a" && (event.ctrlKey || event.metaKey)) {
    event.preventDefault()
    selectAll()
  }
}

async function selectAll() {
  if (collecting) return
  const { signal } = (collecting = new AbortController())
  const search = new Search(filter(), patient, signal)
  showCount()
  try {
    while (search.hasMore) select(await search.next(), true)
  } catch (error) {
    // A part of them could be taken for all.
    select([...chosen.values()], false)
    if (!signal.aborted) sayError(error)
  }
  collecting = null
  showCount()
}

function selectNone() {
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
  find("selection").hidden = !chosen.size && !collecting
  find("selected").replaceChildren(chosen.size.toLocaleString("en"), " ", make("span", {}, collecting ? "so far …" : "selected"))
  list.toggleAttribute("data-selecting", chosen.size > 0)
}

// `doing` and `done` are words, such as "Deleting" and "deleted". A picture that the service refuses doesn't stop the rest, but an
// unavailable service does. Returns whether all succeeded.
async function each(images, doing, done, action) {
  const inTurn = limited(AT_ONCE)
  const failures = []
  const left = new Set(images)
  let isStopped = false
  const step = async (image) => {
    if (isStopped) return
    const count = images.length - left.size + failures.length
    report.running(`${doing} ${outOf(count + 1, images.length)}`, failures.length ? `${failures.length} failed` : "", count / images.length, () => (isStopped = true))
    try {
      await action(image)
      left.delete(image)
    } catch (error) {
      failures.push([image.key ?? image.filename, error.message])
      isStopped ||= !error.status || error.status >= 500
    }
  }
  isBusy = true
  await Promise.all(images.map((image) => inTurn(() => step(image))))
  isBusy = false
  if (left.size) {
    const untried = left.size - failures.length
    const note = [failures.length && `${failures.length} failed`, untried && `${untried} not tried`].filter(Boolean).join(" · ")
    report.ended(`${outOf(images.length - left.size, images.length)} ${done}`, note, [{ title: "Failed", lines: failures }])
  } else {
    report.close()
    say(`${plural(images.length, "picture")} ${done}.`)
  }
  return !left.size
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
  await each(images, isAdded ? "Tagging" : "Untagging", isAdded ? "tagged" : "untagged", async (image) => {
    const changed = await retag(image, named, isAdded)
    if (chosen.has(image.id)) chosen.set(image.id, changed)
  })
}

async function copyLinks(images) {
  const usable = images.filter(({ status, result }) => result || status === "completed")
  if (!usable.length) return say("None of these pictures has a link yet.")
  const links = new Map()
  await each(usable, "Linking", "linked", async (image) => links.set(image, await linkOf(image)))
  const text = usable.flatMap((image) => links.get(image) ?? []).join("\n")
  if (text) await copy(text, (links.size < images.length ? `${links.size} of ` : "") + plural(images.length, "link"))
}

async function deleteAll(images) {
  if (!(await confirmed(`Delete ${plural(images.length, "picture")}? Links to them stop working.${whatStays(images)}`, "Delete"))) return
  await each(images, "Deleting", "deleted", async (image) => {
    await patient.delete(image).catch((error) => {
      if (error.status !== 404) throw error
    })
    forget(image.id)
  })
}
