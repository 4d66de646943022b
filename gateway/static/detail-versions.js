// The earlier versions of the opened picture. They are read only while their section is unfolded.

import { addressOf } from "./address.js"
import { IMAGES, service } from "./api.js"
import { onShow, storedImage } from "./detail-state.js"
import { find, make } from "./dom.js"
import { Thumb } from "./thumb.js"
import { bytes, extent, when } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const PAGE = 20
const LONGEST_PAGE = 100

const section = /** @type {HTMLDetailsElement} */ (find("versions"))
const [list, status, more] = ["ul", "p", "button"].map((name) => /** @type {HTMLElement} */ (section.querySelector(name)))

// Changes when the opened picture is replaced, restored or moved.
let shown = ""
/** @type {string | null} */
let cursor = null
/** @type {string[]} The ids of all pages that were read. */
let ids = []
let reading = new AbortController()

// An earlier version lists the other versions of its key.
const keyOf = (/** @type {Image} */ { key, former_key }) => key ?? former_key

/** @param {Image} version */
function line(version) {
  const link = make("a", { href: addressOf(version.id, null) }, make("bdi", {}, version.filename))
  const thumb = new Thumb()
  thumb.show(version)
  const note = make("span", { className: "note" }, `${when(version)} · ${extent(version)} · ${bytes(version.size_bytes)}`)
  return make("li", {}, thumb.element, link, note)
}

/** @type {(page: { limit: number, cursor?: string | null }, signal: AbortSignal) => Promise<{ items: Image[], next_cursor: string | null }>} */
function readVersions(page, signal) {
  const opened = storedImage()
  return /** @type {any} */ (service.read(IMAGES, { query: { former_key: keyOf(opened), owner: opened.owner, ...page }, signal }))
}

const isUnfolded = () => section.open && !section.hidden && Boolean(storedImage())

/** Returns the first line that it has added. */
async function readPage() {
  reading.abort()
  reading = new AbortController()
  const { signal } = reading
  const opened = storedImage()
  try {
    const page = await readVersions({ limit: PAGE, cursor }, signal)
    ids.push(...page.items.map(({ id }) => id))
    const lines = page.items.filter(({ id }) => id !== opened.id).map(line)
    list.append(...lines)
    cursor = page.next_cursor
    Object.assign(more, { hidden: !cursor, textContent: "Show older ones" })
    status.textContent = list.childElementCount ? "Open a version to see or restore it." : `There is no ${opened.key ? "" : "other "}earlier version.`
    return lines[0]
  } catch (/** @type {any} */ error) {
    if (signal.aborted) return undefined
    status.textContent = `The versions can't be listed. ${error.message}`
    Object.assign(more, { hidden: false, textContent: "Try again" })
    return undefined
  }
}

function startOver() {
  reading.abort()
  cursor = null
  ids = []
  list.replaceChildren()
  more.hidden = true
  status.textContent = "Reading the list …"
  if (isUnfolded()) readPage()
}

// A version may be deleted or restored while the opened picture stays the same.
async function recheck() {
  if (!isUnfolded()) return
  const limit = Math.min(Math.max(ids.length, PAGE), LONGEST_PAGE)
  const { items } = await readVersions({ limit }, reading.signal)
  if (items.map(({ id }) => id).join() !== ids.slice(0, limit).join()) startOver()
}

// After a failure, the next count tries again.
find("pictures")?.addEventListener("counted", () => recheck().catch(() => {}))
section.ontoggle = startOver
more.onclick = async () => {
  const first = await readPage()
  // The button may be gone.
  first?.querySelector("a")?.focus()
}

onShow((/** @type {Image} */ image, /** @type {boolean} */ isNew) => {
  const state = JSON.stringify([image.key, image.former_key])
  section.hidden = !keyOf(image)
  if (isNew || state !== shown) startOver()
  shown = state
})
