// The sizes that were made from the opened picture: their list, and the comparison with the original.

import "./detail-add-size.js"
import { mayChange } from "./accounts.js"
import { askedAs, service, shownResult } from "./api.js"
import { isDamaged, loaded, originalOf, whileOpened } from "./detail-picture.js"
import { remakeButton, showRemakes } from "./detail-remake.js"
import { image, mayChangeOpened, onShow, refresh } from "./detail-state.js"
import { pageOf } from "./document-pages.js"
import { button, find, icon, make, say, sayError } from "./dom.js"
import { user } from "./session.js"
import { isSameShape } from "./shapes.js"
import { fileName } from "./snippets.js"
import { needsToken } from "./window.js"
import { addressUntil, resultAddress } from "./window-pictures.js"
import { allResults, bytes, format, isShownAsOriginal, isShownByBrowsers, mayRetry, progress } from "./words.js"

// A document may have a thousand pages, so the list begins with so many of each name.
const PAGES_AT_FIRST = 10
const HIDES = "It hides something. Unless another size hides that too, the links that you copy afterwards show it, and so does the picture's path."
const LINKS_STAY = "This can't be undone, but links that you have copied from it keep working."

const [before, after] = find("compare").querySelectorAll("img")
// The name of the size that is compared with the original, or null.
let compared = null
let hasOriginal = false
let listedPages = PAGES_AT_FIRST
// Tells the picture that is shown beside the original, or on its way there, from all others.
let shownAfter = null
const listeners = []

// `listener` gets the name of the size that is shown beside the original, or null.
export const onCompare = (listener) => listeners.push(listener)

const comparable = () => (image.original_deleted_at ? [] : allResults(image)).filter(isShownByBrowsers).sort((a, b) => b.width - a.width)
const about = ({ width, height, content_type, size_bytes }) => `${width} × ${height} · ${format(content_type)} · ${bytes(size_bytes)}`

export function compare(name) {
  compared = name
  showSizes()
}

find("comparing").onclick = () => {
  compare(find("compare").hidden ? comparable()[0].name : null)
  if (compared) find("made").open = true
}
find("slider").oninput = ({ target }) => find("stage").style.setProperty("--at", `${target.value}%`)
find("large").querySelector("img").addEventListener("load", () => image && showComparison())

onShow((_, isNew) => {
  if (isNew) [compared, hasOriginal, shownAfter] = [null, false, null]
  if (isNew) listedPages = PAGES_AT_FIRST
  showSizes()
})

async function ask(name, processing) {
  const { id } = image
  if (!(await mayChangeOpened())) return
  await service.addRendition(id, name, (await askedAs(processing)) ?? processing)
  await refresh(id)
  if (image?.id !== id) return
  find("made").open = true
  compare(name)
}

async function remove(name) {
  const { id, filename, renditions, hides } = image
  const isHiding = renditions[name].hides.some((hidden) => hides.includes(hidden))
  const words = { question: `Delete the size “${name}” of “${filename}”?`, answer: "Delete the size", warning: isHiding ? HIDES : "", effect: LINKS_STAY }
  if (!(await mayChange([image], words))) return
  await service.deleteRendition(id, name, { force: isHiding })
  await refresh(id)
  say(`The size “${name}” is deleted.`)
  // Its button is gone.
  if (image?.id === id) find("made").querySelector("summary").focus()
}

function showSizes() {
  const all = Object.entries(image.renditions)
  const sizes = all.filter(([name, size]) => pageOf(name, size) <= listedPages || size.error)
  const list = find("renditions")
  find("made").hidden = (!all.length && user().isReader) || isDamaged(image)
  find("made-count").textContent = all.length
  // The lines stay if they can, because one of them may have the focus.
  const state = JSON.stringify([image.id, image.filename, image.trashed, needsToken(image), all.length, sizes.map(([name, { status, processing, result }]) => [name, status, processing, result?.sha256])])
  if (list.dataset.shown !== state) {
    const focused = list.querySelector(".remake:focus")?.value
    list.replaceChildren(...sizes.map(line))
    if (sizes.length < all.length) list.append(make("li", {}, button(`Show more pages (${all.length - sizes.length} left)`, showMorePages)))
    if (focused) list.querySelector(`.remake[value="${CSS.escape(focused)}"]`)?.focus()
  }
  list.dataset.shown = state
  for (const each of list.querySelectorAll("[aria-pressed]")) each.ariaPressed = each.value === compared
  showRemakes()
  showComparison()
}

function showMorePages() {
  const lineCount = find("renditions").children.length
  listedPages *= 5
  showSizes()
  // Its button is gone, so the line in its place gets the focus.
  find("renditions").children[lineCount - 1]?.querySelector("button:enabled")?.focus()
}

function line([name, { status, processing, error, result }]) {
  const text = make("span", {}, result ? about(result) : (error?.detail ?? progress(status)))
  const onclick = () => compare(compared === name ? null : name)
  const properties = { type: "button", value: name, onclick, title: "Compare with the original", "aria-pressed": false }
  const pick = make("button", { ...properties, disabled: !result || !isShownByBrowsers(result) || Boolean(image.original_deleted_at) }, make("b", {}, name), text, make("code", {}, processing), make("small"))
  const download = result && downloader({ name, ...result })
  const retry = error && mayRetry(error) && button("Try again", () => ask(name, processing).catch(sayError))
  const deleting = { type: "button", className: "plain changes", title: "Delete", ariaLabel: `Delete the size ${name}` }
  // The second click of a double click may find the next size's button here.
  const onDelete = ({ detail }) => detail > 1 || remove(name).catch(sayError)
  const deleter = name !== image.rendition && !image.trashed && make("button", { ...deleting, onclick: onDelete }, icon("delete"))
  return make("li", { "data-state": status }, pick, download, retry, remakeButton(name), deleter)
}

function downloader(result) {
  const download = fileName(image, result)
  const looks = { className: "button", title: "Download", ariaLabel: `Download ${result.name}` }
  if (!needsToken(image)) return make("a", { ...looks, href: shownResult(result), download }, icon("download"))
  const fetchFile = async () => {
    const blob = await service.download(image, { rendition: result.name })
    make("a", { href: addressUntil(blob, AbortSignal.timeout(60_000)), download }).click()
  }
  return make("button", { ...looks, type: "button", onclick: () => fetchFile().catch(sayError) }, icon("download"))
}

async function showAfter(result, signal) {
  const wanted = `${image.id} ${result.name} ${result.sha256} ${needsToken(image)}`
  if (shownAfter === wanted) return
  shownAfter = wanted
  if (needsToken(image)) after.removeAttribute("src")
  try {
    const src = await resultAddress(image, result, signal)
    if (shownAfter === wanted && !signal.aborted) after.src = src
  } catch (error) {
    if (!signal.aborted) sayError(error)
  }
}

function showComparison() {
  const result = comparable().find(({ name }) => name === compared)
  find("comparing").hidden = !comparable().length
  find("comparing").ariaPressed = Boolean(result)
  find("compare").hidden = !result
  find("large").hidden = Boolean(result)
  for (const listener of listeners) listener(result?.name ?? null)
  if (!result) return
  find("compare").dataset.layout = isSameShape(image, result) ? "slider" : "beside"
  find("after-name").textContent = `${result.name} · ${bytes(result.size_bytes)}`
  after.alt = result.name
  showAfter(result, whileOpened())
  // The large picture stands in for an original that is still on its way, or that browsers can't show.
  const large = find("large").querySelector("img")
  if (!before.src.startsWith("blob:") && large.src && find("stage").dataset.picture === "whole") before.src = large.src
  if (!hasOriginal && isShownAsOriginal(image)) showOriginal(whileOpened())
}

async function showOriginal(signal) {
  hasOriginal = true
  try {
    const { src } = await loaded(await originalOf(image, signal))
    if (!signal.aborted) before.src = src
  } catch (error) {
    if (!signal.aborted) sayError(error)
  }
}
