// The playground of the opened picture. Its field is its only state: the controls write it, and the preview and the address follow it.

import { addressOf, addressed } from "./address.js"
import { IMAGES, service } from "./api.js"
import { pause } from "./client/network.js"
import { PRIVATE, PRIVATE_NOTE, copyLater } from "./detail-copy.js"
import { isDamaged, loaded } from "./detail-picture.js"
import { compare } from "./detail-sizes.js"
import { onShow } from "./detail-state.js"
import { blobAddress, button, find, icon, make, say, sayError } from "./dom.js"
import { stopDrawing } from "./playground-area.js"
import { showControls } from "./playground-controls.js"
import { BY_PATH, WAYS, explained, isByPath, needsLink, signatureNote, wayOf, waysOf, written } from "./playground-copy.js"
import { areaWarnings, hidingStart, keepHidden } from "./playground-hiding.js"
import { suggestName, watchKeeping } from "./playground-keep.js"
import { howToGetMark, markStep, recipesFor } from "./playground-recipes.js"
import { labelOf, nameOf, stepsOf } from "./playground-steps.js"
import { URL_ALONE, isSteps, translated } from "./playground-urls.js"
import { user } from "./session.js"
import { UNCOVERS, uncoveringWarning } from "./uncovering.js"
import { hasWindow, linkWarning, windowInWords } from "./window.js"
import { bytes, format } from "./words.js"

/**
 * @typedef {import("./playground-copy.js").Preview} Preview
 * @typedef {{ id: string, owner: string, filename: string, is_copy: boolean, width: number, height: number, size_bytes: number, pages: number | null, duration: number | null, focus: number[] | null, renditions: object, hides: string[], public_from: string | null, public_until: string | null, private: boolean }} Opened
 */

const PAUSE_SECONDS = 0.2
const FACES = /:fill:faces?(:[\d.]+)?/gi
const USUAL = "resize:800:down|format:webp"

const [text, snippet] = ["steps", "snippet"].map((id) => /** @type {HTMLTextAreaElement} */ (find(id)))
const search = /** @type {HTMLInputElement} */ (find("search"))
const adding = /** @type {HTMLSelectElement} */ (find("add-step"))
/** @param {string} id */
const part = (id) => /** @type {HTMLElement} */ (find(id))
const [dialog, figure, facts, problem, recipes, cards] = ["detail", "preview", "preview-facts", "preview-problem", "recipes", "cards"].map(part)
const [remarks, ways, advice, copying, kept] = ["remarks", "ways", "advice", "copy-preview", "kept"].map(part)
const picture = /** @type {HTMLImageElement} */ (figure.querySelector("img"))

/** @type {Opened} */
let image
/** @type {import("./playground-recipes.js").Offer} */
let offer = { steps: [], presets: {}, presets_only: false }
/** @type {import("./playground-steps.js").Mark[]} */
let marks = []
// The id of the picture that the controls are for.
let prepared = ""
// The steps that the address had last. If it has others, somebody went there.
let known = ""
// By id, the steps that each picture's playground showed last.
/** @type {Map<string, string>} */
const lastSteps = new Map()
// A URL whose picture is being opened. The field keeps it.
let opening = { id: "", url: "" }
let asking = new AbortController()
// What is shown, or about to be. Null if that failed.
/** @type {Promise<Preview | null>} */
let latest = Promise.resolve(null)
// A reload keeps the choice, so that a private link doesn't turn into a public one.
let chosenWay = sessionStorage.getItem("way") ?? ""

/** @type {(path: string, options?: object) => Promise<any>} */
const read = (path, options) => service.read(path, options)

// The service writes commands and parameters between backticks.
/** @param {string} sentence */
const paragraph = (sentence) => make("p", {}, ...sentence.split("`").map((each, index) => (index % 2 ? make("code", {}, each) : each)))

// Opens or closes the playground, as the address says.
function follow() {
  const { id, steps } = addressed()
  if (!dialog.hasAttribute("open") || (id && id !== image.id)) return
  const isOffered = !user().isReader && !isDamaged(/** @type {any} */ (image))
  const isOpen = isOffered && steps !== null
  part("views").hidden = !isOffered
  dialog.classList.toggle("playing", isOpen)
  Object.assign(part("view-details"), { href: addressOf(image.id, null), ariaCurrent: isOpen ? null : "page" })
  Object.assign(part("view-playground"), { href: addressOf(image.id, ""), ariaCurrent: isOpen ? "page" : null })
  if (!isOpen) return clear()
  if (prepared === id && steps === known) return
  const wanted = steps || (lastSteps.get(id) ?? "")
  known = steps
  compare(null)
  prepare(wanted)
}

/** @param {string} steps */
async function prepare(steps) {
  const { id, owner } = image
  clear()
  prepared = id
  /** @type {string | null} */
  let hiding = null
  try {
    if (image.hides.length) hiding = await hidingStart(/** @type {any} */ (image))
    const query = { tag: "watermark", limit: 100, ...((user().isAdmin || owner !== user().id) && { owner }) }
    const [offered, { items }] = await Promise.all([offer.steps.length ? offer : read("api/v1/processing"), read(IMAGES, { query })])
    if (prepared !== id) return
    ;[offer, marks] = [offered, items]
  } catch (error) {
    if (prepared !== id) return
    return fail(/** @type {Error} */ (error), button("Try again", () => prepare(steps)))
  }
  const all = recipesFor(image, offer, marks)
  dialog.classList.toggle("presets-only", offer.presets_only)
  recipes.replaceChildren(...all.map(([label, each]) => button(label, () => use(offer.presets_only ? each : keepHidden(each, cards.dataset.steps ?? "", image, offer.steps)), { title: each })))
  const options = offer.steps.map((step) => make("option", { value: step.name, title: step.description }, labelOf(step.name)))
  adding.replaceChildren(make("option", { value: "" }, "Choose a step …"), ...options)
  if (offer.presets_only && !all.length) return fail(new Error("This service makes only presets, and has none. Ask its operator for one."))
  const usual = offer.presets_only ? all[0][1] : USUAL
  use((opening.id === id && opening.url) || steps || (hiding ?? usual))
  opening = { id: "", url: "" }
}

/** @param {string} processing */
function use(processing) {
  text.value = processing
  onTyped()
}

function onTyped() {
  if (isSteps(text.value.trim())) showCards(text.value)
  ask()
}

/** @param {string} steps */
function showCards(steps) {
  cards.dataset.steps = steps
  showControls(cards, steps, { image, steps: offer.steps, marks }, (processing) => {
    text.value = cards.dataset.steps = processing
    ask()
  })
}

// A newer preview replaces one that still waits.
function ask() {
  stopDrawing()
  asking.abort()
  asking = new AbortController()
  const { signal } = asking
  figure.dataset.state = "waiting"
  kept.textContent = ""
  latest = previewed(text.value.trim(), signal).catch((error) => {
    if (!signal.aborted) fail(error, remedy(error, ask))
    return null
  })
  showSnippet()
}

/**
 * Opens the playground with a URL's picture.
 * @param {string} url
 */
export async function openUrl(url) {
  const { id, processing } = await translated(url)
  // As a search text, the URL would hide the library behind the playground.
  if (search.value.includes(url)) {
    search.value = ""
    search.dispatchEvent(new Event("input"))
  }
  if (id === prepared) return use(url)
  opening = { id, url }
  location.hash = addressOf(id, processing)
}

/**
 * Waits while the user may be leaving, so that the preview doesn't write the playground's address over another.
 * Leaving aborts the signal. But if the picture can't be read, as without a network, the playground stays open,
 * and its address silently becomes that of the details.
 * @param {AbortSignal} signal
 */
async function waitUntilStaying(signal) {
  while (addressed().id !== image.id) await pause(PAUSE_SECONDS, signal)
  if (addressed().steps === null) await pause(PAUSE_SECONDS, signal)
}

/** @type {(typed: string, signal: AbortSignal) => Promise<Preview | null>} */
async function previewed(typed, signal) {
  await pause(PAUSE_SECONDS, signal)
  remarks.replaceChildren()
  const asSteps = { id: image.id, processing: typed, remarks: [], needsSignature: false }
  const { id, processing, remarks: sentences, needsSignature } = isSteps(typed) ? asSteps : await translated(typed, image.id, signal)
  signal.throwIfAborted()
  await waitUntilStaying(signal)
  if (id !== image.id) {
    opening = { id, url: typed }
    location.hash = addressOf(id, processing)
    return null
  }
  known = processing
  lastSteps.set(id, processing)
  history.replaceState(null, "", addressOf(id, processing))
  if (!isSteps(typed)) showCards(processing)
  remarks.append(...sentences.map(paragraph))
  if (!processing) throw Object.assign(new Error("Choose a recipe, or add a step."), { status: 422 })
  if (!marks.length && stepsOf(processing).includes(markStep(marks))) {
    throw Object.assign(new Error(howToGetMark(image)), { status: 422 })
  }
  const preview = await rendered(processing, signal)
  const warnings = await areaWarnings(image, processing, offer.steps, signal)
  signal.throwIfAborted()
  remarks.append(...warnings.map(paragraph))
  if (preview.uncovers) remarks.append(paragraph(UNCOVERS))
  if (needsSignature && !preview.needsSignature) remarks.append(make("p", {}, ...signatureNote(typed)))
  return preview
}

/** @type {(processing: string, signal: AbortSignal) => Promise<Preview>} */
async function rendered(processing, signal) {
  const of = image
  const request = { query: { processing }, headers: { Accept: "image/avif,image/webp,*/*" }, signal }
  const response = await service.request(`${IMAGES}/${of.id}/preview`, request)
  const blob = await response.blob()
  const chosen = new URL(response.headers.get("Content-Location") ?? "", response.url).searchParams.get("processing") ?? processing
  const { source_url: sourceUrl, needs_signature: needsSignature, would_uncover: uncovers } = await explained(of.id, processing, signal)
  const src = blobAddress(blob)
  const shown = await loaded(src).catch(() => undefined)
  URL.revokeObjectURL(signal.aborted || !shown ? src : picture.src)
  signal.throwIfAborted()
  if (shown) picture.src = src
  else picture.removeAttribute("src")
  const [width, height] = [shown?.naturalWidth, shown?.naturalHeight]
  const made = [shown ? `${width} × ${height}` : "This format can't be shown here", format(blob.type), bytes(blob.size)].join(" · ")
  facts.replaceChildren(`${made} `, make("span", {}, `(original: ${bytes(of.size_bytes)})`))
  suggestName(blob.type, width, height)
  return { image: of, processing, chosen, sourceUrl, needsSignature, uncovers, type: blob.type, width, height }
}

/** @type {(error: Error & { status?: number, code?: string | null }, again: () => void) => HTMLElement | undefined} */
function remedy({ status, code }, again) {
  if (status !== 422) return button("Try again", again)
  if (code !== "missing-face-models" || offer.presets_only || !known.match(FACES)) return undefined
  return button("Crop automatically instead", () => use(known.replace(FACES, ":fill:auto")))
}

/** @type {(error: Error, way?: HTMLElement) => void} */
function fail({ message }, way) {
  figure.dataset.state = "failed"
  copying.ariaDisabled = "true"
  problem.replaceChildren(make("strong", {}, icon("warning"), "This can't be made"), paragraph(message), way ?? "")
}

function clear() {
  stopDrawing()
  prepared = ""
  asking.abort()
  latest = Promise.resolve(null)
  URL.revokeObjectURL(picture.src)
  picture.removeAttribute("src")
  figure.dataset.state = "waiting"
  for (const each of [facts, problem, cards, remarks, advice, kept]) each.replaceChildren()
  snippet.value = cards.dataset.steps = ""
}

async function showSnippet() {
  const [awaited, wanted] = [latest, chosenWay]
  const preview = await awaited
  const isCurrent = () => awaited === latest && wanted === chosenWay
  if (!isCurrent()) return
  Object.assign(snippet, { value: "", placeholder: "" })
  advice.replaceChildren()
  if (!preview) return
  const way = wayOf(preview, chosenWay)
  for (const each of ways.querySelectorAll("button")) Object.assign(each, { hidden: !waysOf(preview).includes(each.value), ariaPressed: each.value === way })
  // A link makes a source's copy the owner's work, which the service no longer deletes by itself.
  if (preview.image.is_copy && needsLink(preview, way)) {
    snippet.placeholder = "Copy makes the link. From then on, this copy of a source's picture is kept like an upload."
  } else if ((await write(preview).catch(() => null)) === null || !isCurrent()) return
  if (way === PRIVATE) advice.append(PRIVATE_NOTE)
  else if (preview.needsSignature && isByPath(preview, way)) advice.append(...signatureNote(preview.sourceUrl ?? ""))
  else if (!isByPath(preview, way)) advice.append(hasWindow(image) ? `This link is public ${windowInWords(image)}.` : "This link is public, and never expires.")
  figure.dataset.state = "shown"
  copying.ariaDisabled = "false"
  problem.replaceChildren()
}

/**
 * Shows and returns the text to paste. The service may refuse a link to a picture that it has previewed.
 * @param {Preview} preview
 */
async function write(preview) {
  const [awaited, wanted] = [latest, chosenWay]
  const isCurrent = () => awaited === latest && wanted === chosenWay
  const value = await written(preview, wayOf(preview, chosenWay), image).catch((error) => {
    if (isCurrent()) fail(error, remedy(error, showSnippet))
    throw error
  })
  if (isCurrent()) snippet.value = value
  return value
}

// Waits for a preview that is on its way, so that nobody gets a picture that they won't see.
async function shownPreview() {
  const awaited = latest
  const preview = await awaited
  if (awaited !== latest) return shownPreview()
  if (!preview) throw new Error("There is no picture yet. Correct the steps first.")
  return preview
}

function copyShown() {
  const warning = chosenWay === PRIVATE || image.private ? "" : linkWarning([image])
  /** @param {Preview} preview */
  const withWarning = async (preview) => {
    // A size may have begun to hide something since the preview.
    const [text, uncovering] = await Promise.all([write(preview), uncoveringWarning({ image: preview.image.id, processing: preview.processing })])
    return { text, uncovering }
  }
  return copyLater(shownPreview().then(withWarning), "Text", warning)
}

ways.append(...WAYS.map((value) => button(value, () => choose(value), { value, hidden: value === BY_PATH, "aria-pressed": false })))

/** @param {string} way */
function choose(way) {
  chosenWay = way
  sessionStorage.setItem("way", way)
  showSnippet()
}

text.oninput = onTyped
copying.onclick = () => (figure.dataset.state === "failed" ? say("There is nothing to copy until the error is corrected.") : copyShown())
watchKeeping(shownPreview)
Object.assign(find("adding") ?? {}, {
  onsubmit(/** @type {Event} */ event) {
    event.preventDefault()
    const chosen = offer.steps.find((step) => step.name === adding.value)
    if (!chosen) return say("Choose a step first.")
    const steps = stepsOf(cards.dataset.steps ?? "")
    const last = nameOf(steps.at(-1) ?? "") === "format" ? steps.length - 1 : steps.length
    // At the start, a hidden area stays on its subject when a size or a crop changes.
    const at = chosen.hides.includes("area") ? 0 : last
    use(steps.toSpliced(at, 0, chosen.name === "watermark" ? markStep(marks) : (chosen.examples[0] ?? chosen.name)).join("|"))
    adding.value = ""
    const first = cards.children[at].querySelector("input, select, textarea")
    if (first instanceof HTMLElement) first.focus()
    // Typing replaces the example.
    if (first instanceof HTMLTextAreaElement || first instanceof HTMLInputElement) first.select()
  },
})

addEventListener("hashchange", follow)
dialog.addEventListener("close", () => {
  if (!dialog.hasAttribute("open")) clear()
})
onShow((/** @type {Opened} */ opened) => {
  image = opened
  follow()
})

search.addEventListener("keydown", ({ key, isComposing }) => {
  const url = search.value.trim()
  if (key === "Enter" && !isComposing && URL_ALONE.test(url)) openUrl(url).catch(sayError)
})

// A URL that is pasted into the search, into the steps, or outside of any field opens its picture.
addEventListener("paste", (event) => {
  const url = event.clipboardData?.getData("text/plain").trim() ?? ""
  const target = /** @type {Element} */ (event.target)
  if (!URL_ALONE.test(url) || event.clipboardData?.files.length) return
  if (target === text) {
    event.preventDefault()
    use(url)
  } else if (!target.matches("input:not(#search), textarea") && !find("page")?.hidden) openUrl(url).catch(sayError)
})
