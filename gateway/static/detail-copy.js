// Copies the opened picture as a link, a private link, an <img>, Markdown or a curl command: whole, in a shape, or as a size that was made.

import { IMAGES, allowed, askedAs, askedAsWaiting, byPath, pathOf, patient, service, shown } from "./api.js"
import { isDamaged, loaded } from "./detail-picture.js"
import { compare, onCompare } from "./detail-sizes.js"
import { image, onShow, refresh, save } from "./detail-state.js"
import { blobAddress, button, copy, find, make, say, sayError } from "./dom.js"
import { NONE_HIDES_ALL, hidingSize, waitingSizes } from "./hiding.js"
import { settings, user } from "./session.js"
import { SHAPES, USUAL_WIDTH, atFocus, cropOf, effects, isSameShape, isWhole, wholePresets } from "./shapes.js"
import { snippets } from "./snippets.js"
import { uncoveringWarning } from "./uncovering.js"
import { linkWarning, needsToken } from "./window.js"
import { isShownByBrowsers, results } from "./words.js"

const WIDTHS = [400, 800, 1200, USUAL_WIDTH, 2400]
const FOLLOWS = "This address follows the picture: it shows a replacement or a new focus too, once a browser's stored copy has expired."
const FOLLOWS_FILE = "This address follows the picture: it shows a replacement too, once a browser's stored copy has expired."
const STAYS = "This link keeps showing this version. Copy it again after you replace the file or move the focus."
export const PRIVATE = "Private link"
export const PRIVATE_NOTE = "Anybody who has a private link can see and save the picture for one hour, without logging in."
const ONLY_PRIVATE = "This picture is private, so it has no lasting link."
const PRIVATE_SECONDS = 3600
const NOTHING = { value: "nothing", text: "Choose what to copy …", note: NONE_HIDES_ALL }

const menu = find("copy-what")
// Each is `{value, text, note, picture, steps}`. `picture` returns what `snippets` needs, and `steps` its processing.
// A choice also has a `url` if it is a size with a link, or if it is copied by its path.
let choices = []
// The user's choice also holds for the next picture, unless that has a size that hides something.
let wanted = null
// The `hidingState` of the picture when it was chosen. A choice from before something was hidden doesn't count.
let wantedFor = null
// The size that is shown beside the original. While there is one, it is copied, exactly as it looks, unless that uncovers something.
let compared = null
let state = null
const links = new Map()

function hidingState({ id, renditions, hides, hiding_renditions }) {
  const hiding = Object.entries(renditions).filter(([, each]) => each.hides.length)
  return JSON.stringify([id, hides, hiding_renditions, hiding.map(([name, each]) => [name, each.processing])])
}

// The type of a result that names no format.
const usualType = ({ content_type }) => settings.default_outputs[content_type] ?? content_type

function link(of, processing) {
  const key = `${of.id} ${of.focus} ${processing}`
  const forget = (error) => {
    links.delete(key)
    throw error
  }
  if (!links.has(key)) links.set(key, patient.link(of, processing).catch(forget))
  return links.get(key)
}

export async function privateLink(id, processing) {
  const json = { processing, private: true, expires_in: PRIVATE_SECONDS }
  return (await service.read(`${IMAGES}/${id}/links`, { method: "POST", json })).url
}

const widestOf = (of, ratio) => Math.max(1, Math.floor(of.width * (ratio ? cropOf(of, ratio).width : 1)))
const heightOf = (of, ratio, w) => Math.max(1, Math.round(w / (ratio ?? of.width / of.height)))

function stepsOf(of, ratio, w = Math.min(USUAL_WIDTH, widestOf(of, ratio)), format = "auto") {
  return `resize:${ratio ? `${w}x${heightOf(of, ratio, w)}:fill:focus` : w}:down|format:${format}`
}

// The whole picture, or with a ratio its crop around the focus. Each width is made when somebody first asks for it.
async function shaped(of, path, name, ratio) {
  const widest = widestOf(of, ratio)
  const sized = async (w, format = "auto") => {
    const h = heightOf(of, ratio, w)
    const parameters = { w, ...(ratio && { h, fit: "crop" }), ...(format === "auto" ? { auto: "format" } : { fm: format }) }
    return { width: w, height: h, url: path ? byPath(path, of, parameters) : await link(of, stepsOf(of, ratio, w, format)) }
  }
  const format = /png|gif|webp/.exec(usualType(of))?.[0] ?? "jpeg"
  const widths = new Set(WIDTHS.map((each) => Math.min(each, widest)))
  const width = Math.min(USUAL_WIDTH, widest)
  const [file, ...alike] = await Promise.all([sized(width, format), ...[...widths].map((each) => sized(each))])
  return { ...alike.find((each) => each.width === width), name, alike, fileUrl: file.url, content_type: `image/${format}` }
}

// A size that follows the focus may not be remade yet. One that was cropped in the middle is cropped around the focus instead.
const focusedSteps = (of, { name, processing }) => of.renditions[name].focus_processing ?? (of.focus ? atFocus(processing) : processing)

// A size that was made, with those that look the same.
async function made(of, result, ignoresFocus) {
  // In another size, the same area may cover another part.
  if (of.renditions[result.name].hides.length) return { ...result, alike: [result] }
  const focused = async (each) => {
    const steps = ignoresFocus ? each.processing : focusedSteps(of, each)
    return steps === each.processing ? each : { ...each, url: await link(of, steps) }
  }
  const alike = results(of).filter((each) => isShownByBrowsers(each) && isSameShape(each, result) && effects(each) === effects(result))
  return { ...(await focused(result)), alike: await Promise.all(alike.map(focused)) }
}

// Returns the picture behind a link with these steps. Outside a window, only their preview can be loaded.
async function pictureAt(of, url, steps) {
  if (!needsToken(of)) return loaded(shown(url))
  const src = blobAddress(await patient.preview(of.id, steps))
  return loaded(src).finally(() => URL.revokeObjectURL(src))
}

// Only the picture itself tells a preset's size and format.
async function preset(of, path, chosen, presets) {
  const measured = async ({ name, processing }) => {
    const url = await link(of, `@${name}`)
    const { naturalWidth: width, naturalHeight: height } = await pictureAt(of, url, `@${name}`)
    const content_type = processing.match(/format:(\w+)/)?.[1] ?? usualType(of)
    return { name, width, height, content_type, url: path ? byPath(path, of, { preset: name }) : url }
  }
  return { ...(await measured(chosen)), alike: await Promise.all((isWhole(chosen) ? wholePresets(presets) : []).map(measured)) }
}

// A hiding size that isn't made yet. Only an <img> has to wait for the picture, which tells its size.
function waitingChoice(of, size) {
  const steps = () => askedAsWaiting(size)
  const picture = async (what) => {
    // With the id in place of the image, the client adds no focus.
    const url = await patient.link(of.id, await steps())
    const measured = what === "<img>" ? await pictureAt(of, url, await steps()) : {}
    const content_type = size.processing.match(/format:(\w+)/)?.[1] ?? usualType(of)
    return { name: size.name, url, width: measured.naturalWidth, height: measured.naturalHeight, content_type, alike: [] }
  }
  return { value: `size ${size.name}`, text: `${size.name}, being made`, note: STAYS, picture, steps }
}

async function choicesOf(of) {
  const pictures = await picturesOf(of)
  return of.hides.length && !hidingSize(of) ? [NOTHING, ...pictures] : pictures
}

async function picturesOf(of) {
  const [path, { presets, presetsOnly }] = await Promise.all([pathOf(of), allowed()])
  const waiting = waitingSizes(of)
  const finished = results(of).filter(({ name }) => !waiting.some((size) => size.name === name))
  const sizes = finished.map((result) => {
    const value = `size ${result.name}`
    const ignoresFocus = () => presetsOnly || user().isReader || value === compared || of.renditions[result.name].hides.length > 0
    const picture = () => made(of, result, ignoresFocus())
    const followingPreset = async () => presetsOnly && askedAs(of.renditions[result.name].focus_processing)
    const steps = async () => (await followingPreset()) || ((await askedAs(ignoresFocus() ? result.processing : focusedSteps(of, result))) ?? result.processing)
    return { value, text: `${result.name}, ${result.width} × ${result.height}`, note: STAYS, picture, steps, url: result.url }
  })
  sizes.push(...waiting.map((size) => waitingChoice(of, size)))
  // The service reads a path as it does for a visitor, so only while the picture is public.
  const publicUrl = (parameters) => path && !needsToken(of) && byPath(path, of, parameters)
  // A reader can't sign links.
  if (user().isReader && (!path || presetsOnly)) return sizes
  if (presetsOnly) {
    const ordered = [...new Set([...wholePresets(presets), ...presets])].filter(({ processing }) => !processing.includes("format:tif"))
    const note = path ? FOLLOWS_FILE : STAYS
    const offer = (each) => {
      const picture = () => preset(of, path, each, presets)
      return { value: `@${each.name}`, text: each.name, note, picture, steps: () => `@${each.name}`, url: publicUrl({ preset: each.name }) }
    }
    return [...ordered.map(offer), ...sizes]
  }
  const common = { note: path ? FOLLOWS : STAYS, url: publicUrl({ w: Math.min(USUAL_WIDTH, of.width), auto: "format" }) }
  const crop = ([shape, ratio]) => ({ ...common, value: shape, text: `Cropped to ${shape}`, picture: () => shaped(of, path, shape.replace(":", "x"), ratio), steps: () => stepsOf(of, ratio) })
  return [{ ...common, value: "whole", text: "Whole picture", picture: () => shaped(of, path), steps: () => stepsOf(of) }, ...Object.entries(SHAPES).map(crop), ...sizes]
}

function chosenOf(all, of = image) {
  const named = (name) => all.find(({ value }) => value === name)
  if (!of?.hides.length) return named(compared ?? wanted) ?? all[0]
  if (Object.keys(of.hiding_renditions).some((name) => compared === `size ${name}`)) return named(compared)
  const ownChoice = wantedFor === hidingState(of) ? named(wanted) : undefined
  const hiding = hidingSize(of)
  return ownChoice ?? (hiding && named(`size ${hiding.name}`)) ?? NOTHING
}

// A path may hide more than the choice's steps do, but a private link has only those.
async function uncoveringOf(of, chosen, what) {
  if (!of.hides.length) return ""
  return uncoveringWarning(chosen.url && what !== PRIVATE ? { url: chosen.url } : { image: of.id, processing: await chosen.steps() })
}

async function showUncovering(chosen) {
  const box = find("copy-uncovers")
  box.hidden = true
  if (!image || !chosen || chosen === NOTHING) return
  // If this fails, a click tries again and says why.
  const warning = await uncoveringOf(image, chosen).catch(() => "")
  if (chosen === chosenOf(choices)) Object.assign(box, { textContent: warning, hidden: !warning })
}

function showNote() {
  const none = user().isReader ? "This picture has no link yet, and you can only read." : "This service makes only presets, and has none that browsers show."
  const chosen = chosenOf(choices)
  find("copy-note").textContent = image?.private && chosen && chosen !== NOTHING ? ONLY_PRIVATE : (chosen?.note ?? none)
  showUncovering(chosen)
  menu.hidden = !choices.length
  find("copy-private").hidden = !choices.length || chosen === NOTHING
  find("copy-as").hidden = find("copy-private").hidden || Boolean(image?.private)
}

async function snippet(opened, what) {
  // A source must know the focus before anybody asks for the crop.
  await save(opened.id, ["focus"])
  // No event tells of a size that is only queued.
  const { renditions, hides, hiding_renditions } = await service.get(opened.id)
  const of = { ...opened, renditions, hides, hiding_renditions }
  if (hidingState(of) !== hidingState(opened)) await refresh(of.id)
  const chosen = chosenOf(await choicesOf(of), of)
  if (chosen === NOTHING) throw new Error(NONE_HIDES_ALL)
  const uncovering = await uncoveringOf(of, chosen, what)
  const text = what === PRIVATE ? await privateLink(of.id, await chosen.steps()) : snippets(of, await chosen.picture(what))[what]
  return { text, uncovering }
}

// Safari lets a page write to the clipboard only during the click, so it gets a promise of the text.
// `pending` gives that `text`, and the warning about its `uncovering`.
export async function copyLater(pending, what, warning = "") {
  const blob = pending.then(({ text }) => new Blob([text], { type: "text/plain" }))
  blob.catch(sayError)
  const warnings = ({ uncovering }) => `${uncovering} ${warning}`.trim()
  try {
    await navigator.clipboard.write([new ClipboardItem({ "text/plain": blob })])
    say(`${what} copied. ${warnings(await pending)}`.trim())
  } catch {
    pending.then((known) => copy(known.text, what, warnings(known)), () => {})
  }
}

find("copy-as").append(...["Link", "<img>", "Markdown", "curl"].map((what) => button(what, () => copyLater(snippet(image, what), what, linkWarning([image])), { className: what === "Link" ? "main" : "" })))
find("copy-private").append(button(PRIVATE, () => copyLater(snippet(image, PRIVATE), PRIVATE)), make("p", { className: "note" }, PRIVATE_NOTE))
menu.onchange = () => {
  wanted = menu.value
  wantedFor = hidingState(image)
  if (compared) compare(wanted.startsWith("size ") ? wanted.slice("size ".length) : null)
  showNote()
}

onCompare((name) => {
  const value = name === null ? null : `size ${name}`
  if (value === compared) return
  compared = value
  if (!choices.length) return
  menu.value = chosenOf(choices).value
  showNote()
})

onShow(async (of, isNew) => {
  find("detail-copy").hidden = isDamaged(of)
  if (isNew) links.clear()
  const now = JSON.stringify([hidingState(of), of.key, of.private, results(of).map(({ name, url }) => [name, url])])
  if (state === now) return
  state = now
  // If this fails, a click tries again and says why.
  const found = await choicesOf(of).catch(() => null)
  if (state !== now) return
  if (!found) return (state = null)
  choices = found
  menu.replaceChildren(...choices.map((each) => make("option", { value: each.value, selected: each === chosenOf(choices) }, each.text)))
  showNote()
})
