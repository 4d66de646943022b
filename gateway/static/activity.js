// The view "Activity": searches the audit trail. The page's address holds the search.

import { entryRow } from "./activity-entry.js"
import { activityAddress } from "./address.js"
import { service } from "./api.js"
import { become, settings, user } from "./session.js"
import { TIMEOUT_MILLISECONDS, part, reasonOf } from "./workers-rows.js"

/** @typedef {import("./client/index.js").AuditEntry} AuditEntry */

const PAGE_SIZE = 30
// An image's id alone, or in a link, a URL of the API or this page's address. A later id in a link is a watermark's.
const IMAGE_ID = /(?:^(?=.{36}$)|\/i\/[^/]+\/|\/(?:images?|status)\/|#)([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})/i
const NO_MATCH = "No entry matches. Ids and names must be exact, and old entries expire."
const NO_FILE_NAMES = "Entries hold no file names or paths. Use a link with /i/, choose Activity on the picture in the trash, or search by account."
const EMPTY = "Nothing is recorded yet, or the entries have expired. With AUDIT_DAYS=0, the service records nothing."

const [form, list, status, problem, more] = ["form", "ul", "[role=status]", "[role=alert]", "#older-entries"].map((each) => part(`#activity ${each}`))
const fields = [...form.querySelectorAll("input")]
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
  Object.assign(part("#activity .invitation button"), { hidden: !settings.embedded, onclick: () => become("admin-user") })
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
  more.hidden = true
  readPage(filters, null, searching.signal)
}

/**
 * Appends a page of entries. The button below the list then reads the next page, or this one again after a failure.
 * @type {(filters: Record<string, string>, cursor: string | null, signal: AbortSignal) => Promise<void>}
 */
async function readPage(filters, cursor, signal) {
  more.onclick = null
  problem.textContent = ""
  status.textContent = "Reading …"
  try {
    const request = { query: { ...filters, cursor, limit: PAGE_SIZE }, signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MILLISECONDS)]) }
    const { items, next_cursor } = /** @type {{ items: AuditEntry[], next_cursor: string | null }} */ (await service.read("api/v1/audit", request))
    const rows = items.map(entryRow)
    list.append(...rows)
    status.textContent = summary(filters, Boolean(next_cursor))
    if (document.activeElement === more) (rows[0] ?? status).focus()
    Object.assign(more, { hidden: !next_cursor, textContent: "Show older entries", onclick: () => readPage(filters, next_cursor, signal) })
    showFilenames(items, rows, signal)
  } catch (/** @type {any} */ error) {
    if (signal.aborted) return
    if (error.status === 403) return showRefusal()
    status.textContent = ""
    problem.textContent = `The entries couldn't be read. ${reasonOf(error)}`
    Object.assign(more, { hidden: false, textContent: "Try again", onclick: () => readPage(filters, cursor, signal) })
  }
}

/** @type {(filters: Record<string, string>, hasMore: boolean) => string} */
function summary(filters, hasMore) {
  const count = list.childElementCount
  if (count) return `${count.toLocaleString("en")} ${count === 1 ? "entry" : "entries"}${hasMore ? " so far" : ""}`
  if (/[./]/.test(filters.target ?? "")) return `No entry matches. ${NO_FILE_NAMES}`
  return Object.keys(filters).length ? NO_MATCH : EMPTY
}

/**
 * Shows file names in place of the ids of images that still exist. It asks one at a time, and stops if the service is busy.
 * @type {(entries: AuditEntry[], rows: HTMLElement[], signal: AbortSignal) => Promise<void>}
 */
async function showFilenames(entries, rows, signal) {
  /** @type {Map<string, string>} */
  const names = new Map()
  for (const [index, { action, target }] of entries.entries()) {
    if (!target || !action.startsWith("image.")) continue
    if (action === "image.delete") names.set(target, target)
    try {
      if (!names.has(target)) names.set(target, (await service.get(target)).filename)
    } catch (/** @type {any} */ error) {
      if (error.status !== 404) return
      names.set(target, target)
    }
    if (signal.aborted) return
    part(".target bdi", rows[index]).textContent = names.get(target) || target
  }
}
