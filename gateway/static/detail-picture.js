// The large picture. It is a size that exists if one will do, else a new one, and the original only where no size can be had.

import { IMAGES, allowed, patient, service, showRemade, shown } from "./api.js"
import { drawThumbHash } from "./client/index.js"
import { onShow } from "./detail-state.js"
import { button, find, make } from "./dom.js"
import { user } from "./session.js"
import { isWhole, wholePresets } from "./shapes.js"
import { needsToken } from "./window.js"
import { addressUntil, resultAddress } from "./window-pictures.js"
import { format, isFinal, isShownAsOriginal, isShownByBrowsers, progress, results } from "./words.js"

// Few sides, so that windows of all sizes share their renditions.
const SIDES = [1600, 3200]
// A picture that has this part of the screen's pixels looks sharp.
const SHARP = 0.7

const stage = find("stage")
const large = find("large").querySelector("img")
let loading = null
let begun = null
// Whether the picture had a window when it was last shown, and the size that was fetched with the token.
let neededToken = false
let fetched = null

// Settles when the picture is shown, or has proved unloadable.
export let tried = Promise.resolve()

export const isDamaged = ({ error }) => error?.code === "corrupt-image"

// Returns the picture at this address once it can be shown.
export async function loaded(src) {
  const picture = make("img", { src })
  await new Promise((resolve, reject) => Object.assign(picture, { onload: resolve, onerror: () => reject(new Error("The picture can't be loaded.")) }))
  return picture
}

// Returns a `blob:` address, which lasts until the signal.
export async function originalOf(image, signal) {
  return addressUntil(await service.download(image, { original: true, signal }), signal)
}

// A link to the whole picture with about this longer side, or null if the presets have none or the user can't sign links.
// A link makes a source's copy the owner's work, and gives 404 outside a window.
// So with a signal, a copy or a picture that needs the token gets the `blob:` address of a preview, which lasts until then.
export async function wholeLink(image, side = SIDES[0], signal = undefined) {
  const { presets, presetsOnly } = await allowed()
  const [preset] = wholePresets(presets)
  if (user().isReader || (presetsOnly && !preset)) return null
  const processing = presetsOnly ? `@${preset.name}` : `resize:${side}x${side}:down|format:auto`
  if (!signal || !(image.is_copy || needsToken(image))) return shown(await patient.link(image, processing))
  return addressUntil(await (await patient.request(`${IMAGES}/${image.id}/preview`, { query: { processing }, signal })).blob(), signal)
}

// Ends when another picture is opened, or none.
export const whileOpened = () => loading.signal

export function dropPicture() {
  loading?.abort()
  begun = fetched = null
  for (const picture of find("detail").querySelectorAll("img")) picture.removeAttribute("src")
}

// Whether its link may have stopped working, or the size that was fetched has been made again.
function isOutdated(image) {
  const now = fetched && image.renditions[fetched.name]?.result
  return (needsToken(image) && !neededToken) || Boolean(now && now.sha256 !== fetched.sha256)
}

onShow((image, isNew) => {
  if (isNew) {
    dropPicture()
    loading = new AbortController()
    stage.style.setProperty("--ratio", image.width / image.height)
    stage.style.setProperty("--width", `${image.width}px`)
  }
  if (!isNew && isOutdated(image)) {
    begun = fetched = null
    large.removeAttribute("src")
  }
  neededToken = needsToken(image)
  for (const picture of find("detail").querySelectorAll("img")) showRemade(picture, image)
  if (begun === image.status) return
  begun = image.status
  if (large.hasAttribute("src")) return
  const canvas = make("canvas")
  if (image.placeholder) drawThumbHash(canvas, image.placeholder.thumbhash)
  find("large").querySelector("canvas").replaceWith(canvas)
  if (isDamaged(image)) tell("none", "This file can't be shown.")
  else if (!isFinal(image)) tell("loading", progress(image.status))
  else tried = load(image, loading.signal)
})

function tell(state, ...note) {
  stage.dataset.picture = state
  find("stage-note").replaceChildren(...note)
  find("large").disabled = state !== "whole" || user().isReader
}

async function load(image, signal) {
  tell("loading", image.placeholder ? "" : "Loading …")
  const wide = Math.min(image.width, devicePixelRatio * Math.min(stage.clientWidth, (stage.clientHeight * image.width) / image.height))
  const side = SIDES.find((each) => each >= SHARP * wide * Math.max(1, image.height / image.width)) ?? SIDES.at(-1)
  const made = results(image).filter(isShownByBrowsers).sort((a, b) => a.width - b.width)
  const sharp = made.filter(isWhole).find(({ width }) => width >= SHARP * wide)
  const best = sharp ?? made.findLast(isWhole)

  // Returns whether it is shown. If not, the next way is tried.
  async function put(address, state = "whole") {
    try {
      const src = await address()
      if (!src) return false
      await loaded(src)
      signal.throwIfAborted()
      for (const picture of [large, ...find("shapes").querySelectorAll("img")]) picture.src = src
      tell(state, "")
      return true
    } catch {
      return signal.aborted
    }
  }

  const addressOf = (result) => {
    if (needsToken(image)) fetched = result
    return resultAddress(image, result, signal)
  }
  const hasSize = await put(() => best && addressOf(best))
  if ((hasSize && sharp) || signal.aborted) return
  if ((await put(() => wholeLink(image, side, signal))) || hasSize) return
  if (await put(() => isShownAsOriginal(image) && originalOf(image, signal))) return
  // A point on a cropped or turned size isn't that point of the original, so this one takes no focus.
  if (await put(() => made.length && addressOf(made.at(-1)), "changed")) return
  const why = isShownAsOriginal(image) ? "" : ` ${/svg|pdf|video/.test(image.content_type) ? "This page doesn't show an original" : "Browsers can't show"} ${format(image.content_type)}, and no size of it could be made.`
  tell("none", `The picture can't be loaded.${why}`, button("Try again", () => load(image, signal)))
  stage.dispatchEvent(new Event("unloadable"))
}
