// The playground of the opened picture. The text of the processing is its only state: the controls write it, and the preview follows it.

import { IMAGES, askedAs, service } from "./api.js"
import { copyLater } from "./detail-copy.js"
import { isDamaged, loaded } from "./detail-picture.js"
import { compare } from "./detail-sizes.js"
import { onShow, refresh } from "./detail-state.js"
import { blobAddress, button, find, make, say, sayError } from "./dom.js"
import { showControls } from "./playground-controls.js"
import { BY_PATH, WAYS, explained, needsLink, written } from "./playground-copy.js"
import { nameOf, quoted, stepsOf } from "./playground-steps.js"
import { user } from "./session.js"
import { aroundFocus } from "./shapes.js"
import { title } from "./snippets.js"
import { bytes, format } from "./words.js"

/**
 * @typedef {import("./playground-copy.js").Preview} Preview
 * @typedef {{ id: string, owner: string, filename: string, is_copy: boolean, width: number, height: number, pages: number | null, focus: number[] | null, renditions: object }} Opened
 */

const PAUSE_MILLISECONDS = 200
const URL_ALONE = /^https?:\/\/\S+$/i
const USUAL = "resize:800:down|format:webp"

const panel = /** @type {HTMLDetailsElement} */ (find("playground"))
const [text, snippet] = ["steps", "snippet"].map((id) => /** @type {HTMLTextAreaElement} */ (find(id)))
const [adding, name] = ["add-step", "size-name"].map((id) => /** @type {HTMLInputElement} */ (find(id)))
const [figure, facts, problem, recipes, cards, ways, copying, keeping, kept] = ["preview", "preview-facts", "preview-problem", "recipes", "cards", "ways", "copy-preview", "keep-size", "kept"].map(
  (id) => /** @type {HTMLElement} */ (find(id)),
)
const picture = /** @type {HTMLImageElement} */ (figure.querySelector("img"))

/** @type {Opened} */
let image
/** @type {{ steps: import("./playground-steps.js").Step[], presets: Record<string, string>, presets_only: boolean }} */
let offer = { steps: [], presets: {}, presets_only: false }
/** @type {import("./playground-steps.js").Mark[]} */
let marks = []
// The id of the picture that the controls are for.
let prepared = ""
let asking = new AbortController()
// What is shown, or about to be. Null if that failed.
/** @type {Promise<Preview | null>} */
let latest = Promise.resolve(null)
let chosenWay = ""

/** @type {(path: string, options?: object) => Promise<any>} */
const read = (path, options) => service.read(path, options)

/** @returns {Record<string, string>} */
function recipesFor() {
  const presets = Object.entries(offer.presets).map(([each, steps]) => [`@${each}`, offer.presets_only ? `@${each}` : steps])
  if (offer.presets_only) return Object.fromEntries(presets)
  const words = quoted([...title(image)].slice(0, 80).join(""))
  return {
    ...(image.pages ? { "Document preview": "page:1|resize:400|format:webp" } : {}),
    Avatar: "resize:256x256:fill:face|corners:128|format:webp",
    "Responsive hero": "resize:1600x700:fill:auto|format:auto",
    "Social card": aroundFocus(`resize:1200x630:fill|text:${words}:size=6p:weight=bold:background=00000080|format:jpeg`, image.focus),
    "Product on white": "trim|resize:900x900|pad:1000x1000|background:ffffff|format:jpeg",
    Screenshot: "resize:1600:down|quality:lossless|format:webp",
    Watermark: `resize:1200:down|${markStep()}`,
    ...Object.fromEntries(presets),
  }
}

const markStep = () => `watermark:${marks[0]?.id ?? ""}`

async function prepare() {
  if (!panel.open || !image || prepared === image.id) return
  const { id, owner } = image
  prepared = id
  clear()
  try {
    const query = { tag: "watermark", limit: 100, ...(user().isAdmin && { owner }) }
    const [offered, { items }] = await Promise.all([offer.steps.length ? offer : read("api/v1/processing"), read(IMAGES, { query })])
    if (prepared !== id) return
    ;[offer, marks] = [offered, items]
  } catch (error) {
    if (prepared !== id) return
    prepared = ""
    return fail(/** @type {Error} */ (error), prepare)
  }
  const all = Object.entries(recipesFor())
  panel.classList.toggle("presets-only", offer.presets_only)
  recipes.replaceChildren(...all.map(([label, steps]) => button(label, () => use(steps), { title: steps })))
  const options = offer.steps.map((step) => make("option", { value: step.name, title: step.description }, step.name))
  adding.replaceChildren(make("option", { value: "" }, "Choose a step …"), ...options)
  if (offer.presets_only && !all.length) return fail(new Error("This service makes only presets, and has none. Ask its operator for one."))
  use(text.value || (offer.presets_only ? all[0][1] : USUAL))
}

/** @param {string} processing */
function use(processing) {
  text.value = processing
  onTyped()
}

function onTyped() {
  if (URL_ALONE.test(text.value.trim())) return ask()
  showControls(cards, text.value, { image, steps: offer.steps, marks }, (processing) => {
    text.value = processing
    ask()
  })
  ask()
}

// A newer preview replaces one that still waits.
function ask() {
  asking.abort()
  asking = new AbortController()
  const { signal } = asking
  figure.dataset.state = "waiting"
  kept.textContent = ""
  latest = previewed(text.value.trim(), signal).catch((error) => {
    if (!signal.aborted) fail(error, error.status === 422 ? undefined : ask)
    return null
  })
  showSnippet()
}

/** @type {(processing: string, signal: AbortSignal) => Promise<Preview | null>} */
async function previewed(processing, signal) {
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MILLISECONDS))
  signal.throwIfAborted()
  if (!processing) throw Object.assign(new Error("Choose a recipe, or add a step."), { status: 422 })
  if (!marks.length && stepsOf(processing).includes(markStep())) {
    throw Object.assign(new Error("Upload a logo, and give it the tag “watermark”."), { status: 422 })
  }
  if (URL_ALONE.test(processing)) return openUrl(processing, signal).then(() => null)
  const of = image
  const request = { query: { processing }, headers: { Accept: "image/avif,image/webp,*/*" }, signal }
  const blob = await (await service.request(`${IMAGES}/${of.id}/preview`, request)).blob()
  const { source_url: sourceUrl } = await explained(of.id, processing, signal)
  const src = blobAddress(blob)
  const shown = await loaded(src).catch(() => undefined)
  URL.revokeObjectURL(signal.aborted || !shown ? src : picture.src)
  signal.throwIfAborted()
  if (shown) picture.src = src
  else picture.removeAttribute("src")
  const [width, height] = [shown?.naturalWidth, shown?.naturalHeight]
  facts.textContent = [shown ? `${width} × ${height}` : "This format can't be shown here", format(blob.type), bytes(blob.size)].join(" · ")
  name.placeholder = [format(blob.type).toLowerCase(), shown && `${width}x${height}`].filter(Boolean).join("-")
  figure.dataset.state = "shown"
  problem.replaceChildren()
  return { image: of, processing, sourceUrl, type: blob.type, width, height }
}

/** @type {(error: Error, again?: () => void) => void} */
function fail({ message }, again) {
  figure.dataset.state = "failed"
  facts.textContent = ""
  problem.replaceChildren(make("p", {}, message), again ? button("Try again", again) : "")
}

function clear() {
  asking.abort()
  latest = Promise.resolve(null)
  URL.revokeObjectURL(picture.src)
  picture.removeAttribute("src")
  for (const each of [facts, problem, cards, kept]) each.replaceChildren()
  snippet.value = ""
}

/** @type {(preview: Preview) => string[]} */
const waysOf = ({ sourceUrl, width }) => WAYS.filter((way) => (way !== BY_PATH || sourceUrl) && (way !== "<img>" || width))
/** @param {Preview} preview */
const wayOf = (preview) => [chosenWay, BY_PATH, "Link"].find((way) => waysOf(preview).includes(way)) ?? "Link"

async function showSnippet() {
  const [awaited, wanted] = [latest, chosenWay]
  const preview = await awaited
  const isCurrent = () => awaited === latest && wanted === chosenWay
  if (!isCurrent()) return
  copying.ariaDisabled = String(!preview)
  Object.assign(snippet, { value: "", placeholder: "" })
  if (!preview) return
  const way = wayOf(preview)
  for (const each of ways.querySelectorAll("button")) Object.assign(each, { hidden: !waysOf(preview).includes(each.value), ariaPressed: each.value === way })
  // A link makes a source's copy the owner's work, which the service no longer deletes by itself.
  if (preview.image.is_copy && needsLink(preview, way)) {
    snippet.placeholder = "Copy makes the link. From then on, this copy of a source's picture is kept like an upload."
    return
  }
  const result = await written(preview, way, image).then((value) => ({ value }), ({ message }) => ({ placeholder: message }))
  if (isCurrent()) Object.assign(snippet, result)
}

// Waits for a preview that is on its way, so that nobody gets a picture that they won't see.
async function shownPreview() {
  const awaited = latest
  const preview = await awaited
  if (awaited !== latest) return shownPreview()
  if (!preview) throw new Error("There is no picture yet. Correct the steps first.")
  return preview
}

async function keep() {
  const { image: of, processing, type } = await shownPreview()
  const called = name.value.trim().toLowerCase() || name.placeholder
  if (Object.hasOwn(image.renditions, called)) throw new Error(`This picture has a size named “${called}”. Choose another name, or delete that size first.`)
  // A size has one format: the one that is shown.
  const steps = stepsOf(processing).map((step) => step.replace(/^format\s*:\s*auto$/i, `format:${format(type).toLowerCase()}`))
  await service.addRendition(of.id, called, steps.join("|"))
  await refresh(of.id)
  name.value = ""
  Object.assign(find("made") ?? {}, { open: true })
  return `Kept as “${called}”.`
}

/** @type {(url: string, signal?: AbortSignal) => Promise<void>} */
async function openUrl(url, signal) {
  const { image_id: id, processing } = await read("api/v1/processing", { query: { url }, signal })
  text.value = (await askedAs(processing)) ?? processing ?? ""
  prepared = ""
  panel.open = !user().isReader
  if (location.hash === `#${id}`) await prepare()
  else location.hash = id
}

ways.append(...WAYS.map((value) => button(value, () => choose(value), { value, hidden: value === BY_PATH, "aria-pressed": false })))

/** @param {string} way */
function choose(way) {
  chosenWay = way
  showSnippet()
}

text.oninput = onTyped
copying.onclick = () => copyLater(shownPreview().then((preview) => written(preview, wayOf(preview), image).finally(showSnippet)), "The text")
keeping.onsubmit = async (event) => {
  event.preventDefault()
  Object.assign(kept, await keep().then((textContent) => ({ textContent, className: "" }), ({ message }) => ({ textContent: message, className: "bad" })))
}
Object.assign(find("adding") ?? {}, {
  onsubmit(/** @type {Event} */ event) {
    event.preventDefault()
    const known = offer.steps.find((step) => step.name === adding.value)
    if (!known) return say("Choose a step first.")
    const steps = stepsOf(text.value)
    const at = nameOf(steps.at(-1) ?? "") === "format" ? steps.length - 1 : steps.length
    use(steps.toSpliced(at, 0, known.name === "watermark" ? markStep() : (known.examples[0] ?? known.name)).join("|"))
    adding.value = ""
    const first = cards.children[at].querySelector("input, select, textarea")
    if (first instanceof HTMLElement) first.focus()
  },
})

panel.ontoggle = () => {
  if (panel.open) {
    // A pasted URL opens the panel before its picture has come.
    if (location.hash !== `#${image?.id}` || !figure.closest("dialog")?.open) return
    compare(null)
    prepare()
  } else {
    prepared = ""
    clear()
  }
}
find("detail")?.addEventListener("close", ({ target }) => {
  if (!(/** @type {HTMLDialogElement} */ (target).open)) panel.open = false
})

onShow((/** @type {Opened} */ opened, /** @type {boolean} */ isNew) => {
  image = opened
  if (isNew) prepared = ""
  panel.hidden = isDamaged(/** @type {any} */ (opened))
  if (panel.hidden) panel.open = false
  prepare()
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
