// The earlier versions of the opened picture. They are read only while their section is unfolded.

import { addressOf } from "./address.js"
import { IMAGES, service } from "./api.js"
import { onShow, storedImage } from "./detail-state.js"
import { find, make } from "./dom.js"
import { bytes, extent, when } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const PAGE = 20

const section = /** @type {HTMLDetailsElement} */ (find("versions"))
const [list, status, more] = ["ul", "p", "button"].map((name) => /** @type {HTMLElement} */ (section.querySelector(name)))

// Changes when the opened picture is replaced, restored or moved.
let shown = ""
/** @type {string | null} */
let cursor = null
let reading = new AbortController()

// An earlier version lists the other versions of its key.
const keyOf = (/** @type {Image} */ { key, former_key }) => key ?? former_key

/** @param {Image} version */
function line(version) {
  const link = make("a", { href: addressOf(version.id, null) }, make("bdi", {}, version.filename))
  return make("li", {}, link, make("span", { className: "note" }, `${when(version)} · ${extent(version)} · ${bytes(version.size_bytes)}`))
}

/** Returns the first line that it has added. */
async function readPage() {
  reading.abort()
  reading = new AbortController()
  const { signal } = reading
  const opened = storedImage()
  try {
    const query = { former_key: keyOf(opened), owner: opened.owner, limit: PAGE, cursor }
    const page = /** @type {{ items: Image[], next_cursor: string | null }} */ (await service.read(IMAGES, { query, signal }))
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
  list.replaceChildren()
  more.hidden = true
  status.textContent = "Reading the list …"
  if (section.open && !section.hidden && storedImage()) readPage()
}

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
