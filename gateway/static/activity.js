// The view "Activity": searches the audit trail. The page's address holds the search.

import { entryRows, imageIdOf } from "./activity-entry.js"
import { interpret } from "./activity-search.js"
import { activityAddress } from "./address.js"
import { service } from "./api.js"
import { make } from "./dom.js"
import { become, settings, user } from "./session.js"
import { Thumb } from "./thumb.js"
import { TIMEOUT_MILLISECONDS, part, reasonOf } from "./workers-rows.js"

/** @typedef {import("./client/index.js").AuditEntry} AuditEntry */

const PAGE_SIZE = 30
// An image's id alone, or in a link, a URL of the API or this page's address. A later id in a link is a watermark's.
const IMAGE_ID = /(?:^(?=.{36}$)|\/i\/[^/]+\/|\/(?:images?|status)\/|#)([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})/i
const NO_MATCH = "No entry matches. A file name or path must be whole, and old entries expire."
const BY_LINK = "Entries written by an earlier version, or with REMEMBER_NAMES=false, are found only by the picture's id or a link with /i/."
const EMPTY = "Nothing is recorded yet, or the entries have expired. With AUDIT_DAYS=0, the service records nothing."

const [form, list, status, problem, more] = ["form", "ul", "[role=status]", "[role=alert]", "#older-entries"].map((each) => part(`#activity ${each}`))
const fields = [...form.querySelectorAll("input")]
const choices = part("#meanings")
/**
 * The images that the listed entries are about.
 * @type {Set<string>}
 */
const imageIds = new Set()
let searching = new AbortController()

export function watchActivity() {
  document.title = `Activity · ${document.title}`
  if (!user().isAdmin) return showRefusal()
  form.onsubmit = (event) => {
    event.preventDefault()
    const address = activityAddress(typedFilters())
    if (address !== location.search) history.pushState(null, "", address)
    search()
  }
  addEventListener("popstate", search)
  search()
}

function showRefusal() {
  part("#trail").hidden = true
  part("#activity .invitation").hidden = false
  Object.assign(part("#activity .invitation button"), { hidden: !settings.is_standalone, onclick: () => become("admin-user") })
}

/** Returns the fields that aren't empty, with the image's id in place of a link. */
function typedFilters() {
  const filters = Object.fromEntries(fields.map(({ name, value }) => [name, value.trim()]))
  filters.target = IMAGE_ID.exec(filters.target)?.[1].toLowerCase() ?? filters.target
  return Object.fromEntries(Object.entries(filters).filter(([, value]) => value))
}

function search() {
  searching.abort()
  searching = new AbortController()
  const query = new URLSearchParams(location.search)
  for (const field of fields) field.value = query.get(field.name) ?? ""
  const filters = typedFilters()
  part("#all-entries").hidden = !Object.keys(filters).length
  list.replaceChildren()
  imageIds.clear()
  more.hidden = choices.hidden = true
  readFirstPage(query.get("as") === "picture" ? { ...filters, as: "picture" } : filters, searching.signal)
}

// The button that had the focus goes with the list.
function searchAgain() {
  search()
  status.focus()
}

/** @param {AbortSignal} signal */
const withTimeout = (signal) => AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MILLISECONDS)])

function showReading() {
  more.onclick = null
  problem.textContent = ""
  status.textContent = "Reading …"
}

/** @type {(error: any, retry: () => void) => void} */
function showFailure(error, retry) {
  if (error.status === 403) return showRefusal()
  status.textContent = ""
  problem.textContent = `The entries couldn't be read. ${reasonOf(error)}`
  Object.assign(more, { hidden: false, textContent: "Try again", onclick: retry })
}

/** @type {(typed: Record<string, string>, signal: AbortSignal) => Promise<void>} */
async function readFirstPage(typed, signal) {
  showReading()
  try {
    const meaning = await interpret(typed, withTimeout(signal))
    choices.replaceChildren("Did you mean:", ...meaning.choices.map(({ text, href }) => make("a", { href, className: "button" }, text)))
    choices.hidden = !meaning.choices.length
    await readPage(meaning.filters, null, signal)
  } catch (error) {
    if (!signal.aborted) showFailure(error, () => readFirstPage(typed, signal))
  }
}

/**
 * Appends a page of entries. The button below the list then reads the next page, or this one again after a failure.
 * @type {(filters: Record<string, string>, cursor: string | null, signal: AbortSignal) => Promise<void>}
 */
async function readPage(filters, cursor, signal) {
  showReading()
  try {
    const request = { query: { ...filters, cursor, limit: PAGE_SIZE }, signal: withTimeout(signal) }
    const { items, next_cursor } = /** @type {{ items: AuditEntry[], next_cursor: string | null }} */ (await service.read("api/v1/audit", request))
    const rows = entryRows(items, filters.picture, searchAgain)
    list.append(...rows)
    for (const id of items.map(imageIdOf)) if (id) imageIds.add(id)
    status.textContent = summary(filters, Boolean(next_cursor))
    if (document.activeElement === more) (rows[0] ?? status).focus()
    Object.assign(more, { hidden: !next_cursor, textContent: "Show older entries", onclick: () => readPage(filters, next_cursor, signal) })
    showPictures(items, rows, signal)
  } catch (error) {
    if (!signal.aborted) showFailure(error, () => readPage(filters, cursor, signal))
  }
}

/** @type {(filters: Record<string, string>, hasMore: boolean) => string} */
function summary(filters, hasMore) {
  const count = list.childElementCount
  const namesakes = (filters.picture || filters.target) && imageIds.size > 1 ? ` about ${imageIds.size.toLocaleString("en")} different pictures` : ""
  if (count) return `${count.toLocaleString("en")} ${count === 1 ? "entry" : "entries"}${namesakes}${hasMore ? " so far" : ""}`
  if (!choices.hidden) return "Choose one of the matches above."
  if (filters.picture) return `${NO_MATCH} ${BY_LINK}`
  return Object.keys(filters).length ? NO_MATCH : EMPTY
}

/**
 * Shows the file names and thumbnails of images that still exist. It asks one at a time, and stops if the service is busy.
 * @type {(entries: AuditEntry[], rows: HTMLElement[], signal: AbortSignal) => Promise<void>}
 */
async function showPictures(entries, rows, signal) {
  /** @type {Map<string, import("./client/index.js").Image | null>} */
  const images = new Map()
  for (const [index, entry] of entries.entries()) {
    const target = imageIdOf(entry)
    if (!target) continue
    if (entry.action === "image.delete") images.set(target, null)
    try {
      if (!images.has(target)) images.set(target, await service.get(target))
    } catch (/** @type {any} */ error) {
      if (error.status !== 404) return
      images.set(target, null)
    }
    if (signal.aborted) return
    const image = images.get(target)
    if (!image) continue
    part(".target bdi", rows[index]).textContent = image.filename || target
    const thumb = new Thumb()
    rows[index].append(make("a", { className: "picture", href: `./#${image.id}`, ariaLabel: `Open ${image.filename}` }, thumb.element))
    thumb.show(image)
  }
}
