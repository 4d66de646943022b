// Which pictures are listed, in which order, and whether as a grid or as a list.

import { IMAGES, service } from "./api.js"
import { button, find, icon, make, refill, settled } from "./dom.js"
import { goTo, isInTrash, openFolder, subfolders, watchFolders } from "./folders.js"
import { throttled } from "./pacing.js"
import { comparedTag, foldersMeant, meanings } from "./search.js"
import { hasEarlierVersions } from "./versions.js"

const TAGS_AT_ONCE = 50
const FOLDERS_OFFERED = 6

const chosen = new Set()
// "failed", "earlier" or "".
let only = ""
let counts = new Map()
let failed = ""
let wanted = TAGS_AT_ONCE
let hasMore = false
let onChange

// The service refuses control characters, which come with text from a spreadsheet.
const searched = () => find("search").value.replace(/\p{Cc}/gu, " ").trim().normalize()

export function filter() {
  const folder = openFolder()
  const meant = meanings(searched())
  return { folder, only: isInTrash() ? "trash" : only, tags: [...chosen], meant, order: find("order").value }
}

export const isFiltered = () => Boolean(searched() || only || chosen.size)

export function watchFilter(changed) {
  onChange = () => {
    showTags()
    changed()
  }
  watchFolders(() => {
    chosen.clear()
    only = find("search").value = ""
    onChange()
  })
  find("search").oninput = settled(onChange)
  find("search-all").onclick = () => {
    const text = searched()
    goTo("")
    find("search").value = text
    find("search").focus()
    onChange()
  }
  find("order").value = localStorage.getItem("order") ?? "newest"
  find("order").onchange = ({ target }) => {
    localStorage.setItem("order", target.value)
    onChange()
  }
  for (const view of ["grid", "list"]) find(`as-${view}`).onclick = () => showAs(view)
  showAs(localStorage.getItem("view") ?? "grid")
  showTags()
}

// Offers the folders that the search text names. Those that aren't in the tree are known from the keys of the `images` that it found.
export function offerFolders(images, searching) {
  const paths = searching.only ? [] : [...subfolders(searching.folder), ...images.flatMap(({ key }) => key ?? [])]
  const offer = (folder) => {
    const name = folder.slice(searching.folder.length, -1)
    return make("button", { type: "button", title: name, onclick: () => goTo(folder), "data-name": folder }, icon("folder"), make("bdi", {}, name))
  }
  refill(find("found-folders"), foldersMeant(paths, searching).slice(0, FOLDERS_OFFERED).map(offer))
}

function showAs(view) {
  localStorage.setItem("view", view)
  find("pictures").className = view
  for (const each of ["grid", "list"]) find(`as-${each}`).setAttribute("aria-pressed", each === view)
}

export const recount = throttled(async () => {
  const found = new Map()
  // The service counts "İzmir" and "izmir" apart, but lists them together.
  const spellings = new Map()
  hasMore = false
  for await (const { tag, count } of service.tags({ earlier: false })) {
    hasMore = found.size === wanted
    if (hasMore) break
    const first = spellings.get(comparedTag(tag)) ?? tag
    spellings.set(comparedTag(tag), first)
    found.set(first, (found.get(first) ?? 0) + count)
  }
  const { items, next_cursor } = await service.read(IMAGES, { query: { status: "failed", limit: 20 } })
  counts = found
  failed = items.length ? `${items.length}${next_cursor ? "+" : ""}` : ""
  showTags()
})

export function showTags() {
  const toggle = (state) => () => (only = only === state ? "" : state)
  const showMore = () => {
    wanted *= 2
    recount()
  }
  const tags = [...new Set([...counts.keys(), ...chosen])]
  // With another filter, a click shows fewer pictures than the service has counted.
  const countOf = (tag) => (!searched() && !only && [...chosen].every((each) => each === tag) && counts.get(tag)) || ""
  const chips = [
    (failed || only === "failed") && chip("warning", "Failed", failed, only === "failed", toggle("failed")),
    // They have no key, so they are in no folder.
    hasEarlierVersions() && !openFolder() && chip("earlier", "Earlier versions", "", only === "earlier", toggle("earlier")),
    ...tags.map((tag) => chip("tag", tag, countOf(tag), chosen.has(tag), () => chosen.delete(tag) || chosen.add(tag))),
    hasMore && button("More tags …", showMore, { "data-name": "More" }),
  ]
  refill(find("tags"), chips.filter(Boolean))
  refill(find("known-tags"), tags.map((value) => make("option", { value })))
}

function chip(drawing, name, count, isPressed, change) {
  const onclick = () => {
    change()
    onChange()
  }
  // The service counts all pictures, which would mislead in a folder.
  const counted = make("small", {}, !openFolder() && count.toLocaleString("en"))
  const properties = { type: "button", title: name, onclick, "data-name": name, "aria-pressed": isPressed }
  return make("button", properties, icon(drawing), make("bdi", {}, name), " ", counted)
}
