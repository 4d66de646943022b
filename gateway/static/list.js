// The list of pictures, newest first: pages that come as one scrolls, uploads on top, and changes as events tell of them.

import { addRendition, imagePath, read, request, sleep } from "./api.js"
import { confirmed, find, make, say, sayError, settled } from "./dom.js"
import { Row } from "./row.js"
import { chosenSizes } from "./sizes.js"
import { upload } from "./uploads.js"
import { isFinal } from "./words.js"

const IMAGES = "api/v1/images"
const PAGE = 100
const LOOK_MILLISECONDS = 1500

const list = find("pictures")
const rows = new Map()
const sent = new Map()
const newestFirst = (a, b) => (a.image.id < b.image.id ? 1 : -1)
const does = { retry, remove }
let cursor = null
let reading = null

const filter = () => ({ name: find("name").value.trim(), status: find("status").value })

async function readPage(after) {
  const { name, status } = filter()
  const query = new URLSearchParams({ limit: PAGE, ...(name && { name }), ...(status && { status }), ...(after && { cursor: after }) })
  reading?.abort()
  reading = new AbortController()
  return read(`${IMAGES}?${query}`, { signal: reading.signal })
}

// Reads the list anew. Uploads stay on top, and known rows are only updated.
export async function readList() {
  const page = await readPage().catch((error) => {
    // Somebody typed on, and a newer list is on its way.
    if (error.name !== "AbortError") throw error
  })
  if (!page) return
  const uploads = list.querySelectorAll(".row:has(.name:not([href]))")
  const known = new Map(rows)
  rows.clear()
  list.replaceChildren(make("ul", {}, ...uploads, ...elementsOf(page, known)))
  afterChange()
}

// Each page is a list of its own, which the browser leaves out while it is far from the window.
function elementsOf(page, known) {
  cursor = page.next_cursor
  return page.items.map((image) => listed(image, known.get(image.id)))
}

// It may be of an upload whose answer is still to come, and which has a row already.
function newRow({ filename }) {
  const row = new Row(filename, does)
  row.element.hidden = sent.has(filename)
  sent.get(filename)?.then(() => (row.element.hidden = false))
  return row
}

function listed(image, row = newRow(image)) {
  row.show(image)
  rows.set(image.id, row)
  return row.element
}

async function readMore() {
  const asked = cursor
  cursor = null
  try {
    list.append(make("ul", {}, ...elementsOf(await readPage(asked), rows)))
  } catch (error) {
    if (error.name === "AbortError") return
    cursor = asked
    await sleep(LOOK_MILLISECONDS)
  }
  afterChange()
}

const end = new IntersectionObserver(([{ isIntersecting }]) => isIntersecting && cursor && readMore(), { rootMargin: "1500px" })

function afterChange() {
  const isFiltered = Object.values(filter()).some(Boolean)
  find("empty").hidden = isFiltered || Boolean(list.querySelector("li"))
  find("nothing").hidden = !isFiltered || rows.size > 0
  find("reading").hidden = true
  // Observing it anew tells whether it is still near.
  end.unobserve(find("end"))
  if (cursor) end.observe(find("end"))
}

export function watchFilter() {
  const changed = () => readList().catch(sayError)
  find("name").oninput = settled(changed)
  find("status").onchange = changed
}

export function add(files) {
  for (const file of [...files].reverse()) {
    const row = new Row(file.name || "pasted.png", does)
    row.preview(file)
    list.firstElementChild.prepend(row.element)
    sent.set(file.name, send(file, row))
  }
  afterChange()
}

async function send(file, row) {
  const stopping = new AbortController()
  const forget = () => {
    stopping.abort()
    row.element.remove()
    afterChange()
  }
  const tell = (part) => row.sending(part, forget)
  tell("Waiting to be sent …")
  try {
    const image = await upload(file, chosenSizes(), tell, stopping.signal)
    // Its event may have been faster than the answer.
    const other = rows.get(image.id)
    other?.element.remove()
    listed(other?.image ?? image, row)
  } catch (error) {
    row.refused(error, () => sent.set(file.name, send(file, row)), forget)
  }
}

export function tell({ data }) {
  const row = rows.get(data.image_id ?? data.id)
  if (data.renditions) update(data)
  else if (data.name) row?.show({ ...row.image, renditions: { ...row.image.renditions, [data.name]: data } })
  else if (data.id) {
    // Only the id is left: it is deleted.
    row?.element.remove()
    rows.delete(data.id)
    afterChange()
  }
}

export function update(image) {
  const row = rows.get(image.id)
  if (row) {
    row.show(image)
    return
  }
  const { name, status } = filter()
  if ((status && status !== image.status) || !image.filename.toLowerCase().includes(name.toLowerCase())) return
  // Ids grow with time. What is older than all pages that were read will come with its own page.
  const [older] = [...rows.values()].filter((each) => each.image.id < image.id).sort(newestFirst)
  if (!older && cursor) return
  if (older) older.element.before(listed(image))
  else list.lastElementChild.append(listed(image))
  afterChange()
}

// The stream only tells of ends. So while pictures are unfinished, this looks which are being processed, and how many wait.
export async function watchProgress() {
  while (true) {
    await sleep(LOOK_MILLISECONDS)
    const unfinished = [...rows.values()].filter(({ image }) => !isFinal(image))
    if (!unfinished.length || document.hidden) continue
    try {
      const { items } = await read(`${IMAGES}?status=processing&limit=${PAGE}`)
      const begun = new Map(items.map((image) => [image.id, image]))
      let before = 0
      for (const row of unfinished.sort(newestFirst).reverse()) {
        if (isFinal(row.image)) continue
        row.show(begun.get(row.image.id) ?? row.image, before)
        if (!begun.has(row.image.id)) before += 1
      }
    } catch {
      // The corner says that the service is away.
    }
  }
}

async function retry({ image }) {
  try {
    for (const [name, { status, processing }] of Object.entries(image.renditions)) {
      if (status === "failed") await addRendition(image.id, name, processing)
    }
    update(await read(imagePath(image.id)))
  } catch (error) {
    sayError(error)
  }
}

export async function remove({ image, element }) {
  const question = `Delete ${image.filename}? Its pictures are deleted, too, and links to them stop working.`
  if (!(await confirmed(question, "Delete"))) return false
  try {
    await request(imagePath(image.id), { method: "DELETE" })
  } catch (error) {
    if (error.status !== 404) {
      sayError(error)
      return false
    }
  }
  say(`${image.filename} is deleted.`)
  // The focus goes on from where it was.
  ;(element?.nextElementSibling ?? element?.previousElementSibling)?.querySelector("a").focus()
  tell({ data: { id: image.id } })
  return true
}
