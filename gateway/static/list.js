// The list of pictures: pages that come as one scrolls, uploads on top, and changes as events tell of them.

import { checkAccount, mayTryAgain } from "./accounts.js"
import { patient, service, sleep } from "./api.js"
import { find, make, sayError } from "./dom.js"
import { filter, isFiltered, offerFolders, recount, showTags } from "./filter.js"
import { showsAccount } from "./folders.js"
import { explainGray } from "./gray-note.js"
import { showHeld, showOrHold } from "./held-changes.js"
import { URL_ALONE } from "./playground-urls.js"
import { Row } from "./row.js"
import { Search, comesBefore, hasWords, isSameTag, matches, matchesFile, sortKey } from "./search.js"
import { user } from "./session.js"
import { list, regroup, takeOut, tiles } from "./tiles.js"
import { note } from "./versions.js"
import { isFinal } from "./words.js"

const RETRY_MILLISECONDS = 1500
// How long the last folder's tiles may stay, so that a quick answer doesn't flicker.
const LINGER_MILLISECONDS = 200

const rows = new Map()
// The rows of files that aren't images yet, top first, with the name and the folder of each.
let uploads = new Map()
// For the names of the files that are on their way, a promise of the response.
const sent = new Map()
// By the id of a replacement, the row that shows its progress, or null once it has ended.
const replacing = new Map()
// What the buttons of a tile do. selection.js adds the others.
export const does = { retry }
// Null while no list could be read.
let search = null
// The ids that have belonged to this search. An upload is listed without that.
const found = new Set()
let latestRead = null
let reading = null
let readingMore = null
// While the list is read anew, the changes that it may not have yet.
let meanwhile = null
let isChanged = false

export const imageOf = (id) => rows.get(id)?.image

export const rowOf = (id) => rows.get(id)

export const listedImages = () => [...rows.values()].map(({ image }) => image)

export const unfinishedRows = () => [...rows.values()].filter(({ image }) => !isFinal(image))

const isInView = (folder) => filter().only !== "trash" && showsAccount(user().id) && folder.startsWith(filter().folder)

// A file on its way is shown under every filter, so that it can be cancelled.
function isListed(row, file) {
  const { state } = row.element.dataset
  return isInView(file.folder) && (!["failed", "skipped"].includes(state) || matchesFile(file, state, filter()))
}

export const wasFound = (id) => found.has(id)

// Returns the filter of the list that is shown, once it is read, or undefined if there is none.
export async function shownFilter() {
  for (let awaited; awaited !== latestRead; ) {
    awaited = latestRead
    await awaited?.catch(() => {})
  }
  return search?.filter
}

// Reads the list anew. Uploads stay on top, and known rows are only updated.
export const readList = () => (latestRead = readFirstPage())

async function readFirstPage() {
  showHeld()
  reading?.abort()
  const { signal } = (reading = new AbortController())
  const fresh = new Search(filter(), service, signal)
  const changes = (meanwhile ??= [])
  const lingering = setTimeout(() => !signal.aborted && leaveFolder(fresh.filter), LINGER_MILLISECONDS)
  let images
  try {
    if (fresh.filter.owner) await checkAccount(fresh.filter.owner, signal)
    images = await fresh.next()
  } catch (error) {
    // Somebody typed on, and a newer list is on its way.
    if (signal.aborted) return
    meanwhile = null
    showList(null, [])
    showProblem(error, signal)
    throw error
  } finally {
    clearTimeout(lingering)
  }
  showHeld()
  meanwhile = null
  showList(fresh, images)
  for (const change of changes) change()
}

const placeOf = ({ folder, only }) => (only === "trash" ? null : folder)

// Another folder's tiles would be taken for those of the one that is being read.
function leaveFolder(wanted) {
  if (!search || placeOf(search.filter) === placeOf(wanted)) return
  showList(null, [])
  find("list-problem").hidden = true
  find("reading").hidden = false
}

// The earlier tiles are gone by now, because they would be taken for those of this filter.
async function showProblem({ status, message }, signal) {
  const mayPass = !status || status === 429 || status >= 500
  const text = `The pictures can't be listed. ${status ? message : "The service can't be reached."}${mayPass ? " Trying again …" : ""}`
  // Screen readers would repeat it.
  if (find("list-problem").textContent !== text) find("list-problem").textContent = text
  if (!mayPass) return
  await sleep(RETRY_MILLISECONDS)
  if (!signal.aborted) readList().catch(() => {})
}

function showList(fresh, images) {
  const pictures = (each) => JSON.stringify({ ...each?.filter, order: null })
  const isOther = pictures(fresh) !== pictures(search)
  search = fresh
  found.clear()
  for (const { id } of images) found.add(id)
  for (const hint of find("shelf").querySelectorAll(":scope > .hint, #gray-note")) hint.hidden ||= !fresh
  find("list-problem").hidden = Boolean(fresh)
  readingMore = null
  // Their ends may have been missed.
  for (const row of replacing.values()) row?.replacing(false)
  replacing.clear()
  const known = new Map(rows)
  rows.clear()
  const onTop = [...uploads].filter(([row, file]) => isListed(row, file)).map(([row]) => row.element)
  list.replaceChildren(make("ul", {}, ...onTop, ...images.map((image) => listed(image, known.get(image.id)))))
  if (isOther) list.dispatchEvent(new Event("exchanged"))
  showTags()
  offerFolders(images, fresh?.filter ?? filter())
  afterChange()
}

// It may be of an upload whose response is still to come, and which has a row already.
function newRow({ filename }) {
  const row = new Row(filename, does)
  row.element.hidden = sent.has(filename)
  sent.get(filename)?.then(() => (row.element.hidden = false))
  return row
}

// `place`: the key by which it is sorted.
function listed(image, row = newRow(image), place = sortKey(image, search?.filter ?? filter())) {
  row.show(image)
  row.element.dataset.place = place
  rows.set(image.id, row)
  return row.element
}

function readMore() {
  const asked = search
  const read = async () => {
    const images = await asked.next().catch(() => sleep(RETRY_MILLISECONDS).then(() => []))
    if (asked !== search) return
    for (const { id } of images) found.add(id)
    list.lastElementChild.append(...images.filter(({ id }) => !rows.has(id)).map((image) => listed(image)))
    readingMore = null
    afterChange()
  }
  return (readingMore ??= read())
}

const end = new IntersectionObserver((entries) => entries.at(-1).isIntersecting && search?.hasMore && readMore(), { rootMargin: "1500px" })

// Returns the id of the next (1) or previous (-1) picture, if there is one.
export async function neighbour(id, step) {
  const look = () => {
    const ids = [...list.querySelectorAll(".row:not([hidden]) .pick:enabled")].map(({ value }) => value)
    return ids[ids.indexOf(id) + step]
  }
  if (!rows.has(id)) return undefined
  if (step > 0 && !look() && search?.hasMore) await readMore()
  return look()
}

// Once for all changes that come together.
async function afterChange() {
  if (isChanged) return
  isChanged = true
  await null
  isChanged = false
  regroup()
  list.dispatchEvent(new Event("listed"))
  if (!search) return
  const { folder } = search.filter
  const isEmpty = !search.hasMore && !list.querySelector("li")
  const isTrash = search.filter.only === "trash"
  find("trash-note").hidden = !isTrash
  find("trash-is-empty").hidden = !isTrash || !isEmpty || isFiltered()
  find("empty").hidden = !isEmpty || isTrash || isFiltered() || Boolean(folder)
  find("empty-folder").hidden = !isEmpty || isFiltered() || !folder
  find("nothing").hidden = !isFiltered() || rows.size > 0 || Boolean(list.querySelector("[data-state=failed], [data-state=skipped]")) || search.hasMore
  find("nothing-text").textContent = URL_ALONE.test(find("search").value.trim()) ? "Press Enter to open this URL." : "No picture matches."
  explainGray(isTrash ? [] : listedImages())
  find("search-all").hidden = !folder || !find("search").value
  find("reading").hidden = !search.hasMore
  // Observing it anew tells whether it is still near.
  end.unobserve(find("end"))
  if (search.hasMore) end.observe(find("end"))
}

// Puts rows for files on top, the first one first, and returns them. Each of `files` is `{ file, name, folder }`.
export function addUploads(files) {
  const added = files.map(({ file, name, folder }) => [new Row(name, does, file), { name, folder }])
  uploads = new Map([...added, ...uploads])
  for (const [row, { folder }] of added.toReversed()) {
    if (isInView(folder)) list.firstElementChild.prepend(row.element)
  }
  afterChange()
  return added.map(([row]) => row)
}

// Takes a file that wasn't sent out of a list that it doesn't match. The report still names it.
export function filterUpload(row) {
  if (uploads.has(row) && !isListed(row, uploads.get(row))) row.element.remove()
  afterChange()
}

export function dropUpload(row) {
  if (!uploads.delete(row)) return
  row.element.remove()
  afterChange()
}

// Makes the row of a file that of its image, and returns the image. `response`: a promise of it.
export async function receive(row, name, response) {
  const received = response.then((image) => {
    if (image.replaces || !row.element.isConnected) {
      dropUpload(row)
      update(image)
      return image
    }
    // Its event may have been faster than the response.
    const other = rows.get(image.id)
    other?.element.remove()
    uploads.delete(row)
    listed(other?.image ?? image, row)
    meanwhile?.push(() => update(row.image))
    afterChange()
    return image
  })
  sent.set(name, received.catch(() => {}))
  return received.finally(() => sent.delete(name))
}

export function tell({ data }) {
  const id = data.image_id ?? data.id
  if (data.renditions) update(data)
  else if (data.name) showOrHold(id, () => showRendition(rows.get(id), data))
  // Only the id is left: it is deleted.
  else if (data.id) forget(data.id)
}

function showRendition(row, rendition) {
  row?.show({ ...row.image, renditions: { ...row.image.renditions, [rendition.name]: rendition } })
}

export const forget = (id) => showOrHold(id, () => forgetNow(id))

function forgetNow(id) {
  found.delete(id)
  meanwhile?.push(() => forget(id))
  drop(id)
}

// The selection hears of it, because it may have pictures that aren't loaded.
function drop(id) {
  replacing.get(id)?.replacing(false)
  list.dispatchEvent(new CustomEvent("gone", { detail: id }))
  // A picture takes its earlier versions along, and no event names them.
  if (search?.filter.only === "earlier") list.dispatchEvent(new Event("doubted"))
  if (!rows.has(id)) return
  takeOut(rows.get(id).element)
  rows.delete(id)
  afterChange()
}

// Adds or removes these tags, and keeps those that others set meanwhile. Returns the `image`, and whether it `isChanged`.
export async function retag(image, named, isAdded) {
  const isIt = (each) => named.some((tag) => isSameTag(each, tag))
  const added = (tags) => named.reduce((all, tag) => (all.some((each) => isSameTag(each, tag)) ? all : [...all, tag]), tags)
  let before
  const changed = await patient.update(image, ({ tags }) => {
    before = tags
    return { tags: isAdded ? added(tags) : tags.filter((each) => !isIt(each)) }
  })
  if (isAdded || matches(changed, filter())) update(changed)
  else forget(changed.id)
  if (!isAdded) doubt()
  recount()
  return { image: changed, isChanged: before.length !== changed.tags.length }
}

// Whether it was trashed, restored or moved out of view. After other changes, a tile stays where it is.
const hasLeft = ({ trashed, key }, { only, folder }) => Boolean(trashed) !== (only === "trash") || Boolean(key && !key.startsWith(folder))

// With words in the filter, recheck.js asks the service what a change means for the list.
const doubt = () => search && hasWords(search.filter) && list.dispatchEvent(new Event("doubted"))

export const update = (image) => showOrHold(image.id, () => updateNow(image))

function updateNow(image) {
  meanwhile?.push(() => update(image))
  note(image)
  if (!search) return
  if (hasLeft(image, search.filter)) return drop(image.id)
  if (!image.trashed && image.replaces && search.filter.only !== "earlier") succeed(image)
  const row = rows.get(image.id)
  if (row ? row.image.key !== image.key : !found.has(image.id)) doubt()
  const belongs = (!hasWords(search.filter) || found.has(image.id)) && matches(image, search.filter)
  if (belongs) found.add(image.id)
  if (row) row.show(image)
  else if (belongs && search.hasPassed(image)) insert(image)
}

// For a picture that the service has named for the list's filter.
export function updateFound(image) {
  found.add(image.id)
  update(image)
}

// A replacement shows its progress on the picture that it replaces, and then takes that row.
function succeed(image) {
  const isBefore = (row) => row.image.id < image.id && row.image.key === image.key && row.image.owner === image.owner
  // Of several replacements at once, each names the first picture.
  const row = rows.get(image.replaces) ?? (image.key && [...rows.values()].find(isBefore))
  if (!row || search.filter.meant.some(({ id }) => id === row.image.id)) return
  // The upload's response may be slower than the event of its end.
  if (replacing.get(image.id) !== null) replacing.set(image.id, isFinal(image) ? null : row)
  row.replacing(Boolean(replacing.get(image.id)))
  if (!image.key) return
  const { id } = row.image
  rows.get(image.id)?.element.remove()
  rows.delete(id)
  listed(image, row, row.element.dataset.place)
  forget(id)
  afterChange()
}

function insert(image) {
  const isBefore = ({ dataset }) => !dataset.place || comesBefore(dataset.place, sortKey(image, search.filter), search.filter)
  const all = tiles()
  // The uploads on top aren't in order, so this starts at the other end unless the newest are first.
  const next = search.filter.order === "newest" ? all.find((tile) => !isBefore(tile)) : all[all.findLastIndex(isBefore) + 1]
  if (next) next.before(listed(image))
  else list.lastElementChild.append(listed(image))
  afterChange()
}

async function retry({ image }) {
  if (!(await mayTryAgain(image))) return
  try {
    update(await service.retry(image))
  } catch (error) {
    sayError(error)
  }
}
