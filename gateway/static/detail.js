// One picture, opened: its original beside what was made from it, and what can be copied, added and deleted. The address names it.

import { addRendition, imagePath, read, request, shown } from "./api.js"
import { button, copy, find, make, say, sayError } from "./dom.js"
import { remove, update } from "./list.js"
import { sizeForm } from "./sizes.js"
import { fileName, isSameShape, snippets } from "./snippets.js"
import { bytes, format, mayRetry, progress, results, when } from "./words.js"

const SHOWN_BY_BROWSERS = ["image/jpeg", "image/png", "image/webp", "image/gif", "image/avif", "image/bmp"]

const dialog = find("detail")
const compare = find("compare")
let image = null
let chosen = null

const addressed = () => location.hash.slice(1)

export async function openAddressed() {
  const id = addressed()
  if (!id) {
    dialog.close()
    return
  }
  try {
    const found = await read(imagePath(id))
    if (addressed() !== id) return
    chosen = null
    compare.replaceChildren()
    offerSize()
    show(found)
    if (!dialog.open) dialog.showModal()
    // An event may have come meanwhile.
    await refresh(id)
    await showOriginal(found)
  } catch (error) {
    say(error.status === 404 ? "This picture doesn't exist any more." : error.message)
    if (error.status === 404) leave()
  }
}

function offerSize() {
  const add = async (name, processing) => {
    await ask(name, processing)
    offerSize()
  }
  find("add-rendition").replaceChildren(sizeForm(add, "Make"))
}

const leave = () => {
  history.replaceState(null, "", location.pathname)
  dialog.close()
}

export function watchDetail() {
  addEventListener("hashchange", openAddressed)
  dialog.addEventListener("close", () => {
    if (addressed()) history.pushState(null, "", location.pathname)
    // What is said there is still to be read.
    document.body.append(find("said"))
    image = null
    for (const picture of dialog.querySelectorAll("[src^=blob]")) URL.revokeObjectURL(picture.src)
  })
  find("detail-close").onclick = () => dialog.close()
  find("detail-delete").onclick = async () => {
    if (await remove({ image })) leave()
  }
}

// An event of the stream.
export async function tell({ type, data }) {
  const id = data.image_id ?? data.id
  if (id !== image?.id) return
  if (type === "image.deleted") leave()
  else await refresh(id)
}

async function refresh(id) {
  const found = await read(imagePath(id))
  // Meanwhile, another picture may have been opened.
  if (image?.id === id) show(found)
  update(found)
}

function show(found) {
  image = found
  const made = results(image)
  find("detail-name").textContent = image.filename
  find("detail-size").textContent = `${image.width} × ${image.height} · ${format(image.content_type)} · ${bytes(image.size_bytes)} · ${when(image)}`
  find("renditions").replaceChildren(...Object.entries(image.renditions).map(line))
  const result = made.find(({ name }) => name === chosen) ?? made.toSorted((a, b) => b.width - a.width)[0]
  find("detail-copy").hidden = !result
  find("stage").hidden = !result && Boolean(image.error)
  find("add-rendition").hidden = image.error?.code === "corrupt-image"
  if (result) choose(result, made)
}

function line([name, { status, processing, error, result }]) {
  const about = result
    ? `${result.width} × ${result.height} · ${format(result.content_type)} · ${bytes(result.size_bytes)}`
    : error
      ? error.detail
      : progress(status)
  const pick = make("input", { type: "radio", name: "rendition", value: name, disabled: !result })
  pick.onchange = () => {
    chosen = name
    show(image)
    find("renditions").querySelector(":checked").focus()
  }
  const retry = error && mayRetry(error) && button("Try again", () => ask(name, processing).catch(sayError))
  const label = make("label", { title: processing }, pick, make("b", {}, name), make("span", {}, about))
  return make("li", { "data-state": status }, label, retry)
}

async function ask(name, processing) {
  const { id } = image
  await addRendition(id, name, processing)
  chosen = name
  await refresh(id)
}

function choose(result, made) {
  find("renditions").querySelector(`[value="${result.name}"]`).checked = true
  const download = make("a", { href: shown(result.url), download: fileName(image, result), className: "button" }, "Download")
  const copies = Object.entries(snippets(image, result, made)).map(([what, text]) => button(what, () => copy(text, what), { title: text }))
  find("detail-copy").replaceChildren(download, "Copy: ", ...copies)
  const after = compare.querySelector(".after") ?? make("img", { className: "after" })
  after.classList.toggle("other-shape", !isSameShape(image, result))
  if (SHOWN_BY_BROWSERS.includes(result.content_type)) {
    after.alt = result.name
    if (after.getAttribute("src") !== shown(result.url)) after.src = shown(result.url)
  } else {
    after.removeAttribute("src")
    say(`Browsers can't show ${format(result.content_type)}. Download it to see it.`)
  }
  compare.append(after)
  find("after-name").textContent = result.name
}

async function showOriginal({ id, content_type, width, height }) {
  compare.style.aspectRatio = `${width} / ${height}`
  let src
  if (SHOWN_BY_BROWSERS.includes(content_type)) {
    src = URL.createObjectURL(await (await request(`${imagePath(id)}/original`)).blob())
  } else {
    const json = { processing: "resize:1600x1600:down|format:auto" }
    src = shown((await read(`${imagePath(id)}/links`, { method: "POST", json })).url)
  }
  if (image?.id === id) compare.prepend(make("img", { src, className: "before", alt: "Original" }))
}

find("slider").oninput = ({ target }) => find("stage").style.setProperty("--at", `${target.value}%`)
