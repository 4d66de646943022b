// The square picture of a tile: first the chosen file or the placeholder, then a rendition, with the image's focus in view.
// A photo fills the square. A logo is shown whole.

import { patient, showRemade, shown, shownResult } from "./api.js"
import { drawThumbHash } from "./client/index.js"
import { blobAddress, make } from "./dom.js"
import { isGraphic, isLong, plainGround } from "./logos.js"
import { limited } from "./pacing.js"
import { user } from "./session.js"
import { isSameShape } from "./shapes.js"
import { isUncropped, sharpOnTile } from "./tile-size.js"
import { trashedPicture } from "./trash-thumb.js"
import { needsToken } from "./window.js"
import { resultAddress } from "./window-pictures.js"
import { isFinal, isShownAsOriginal, isShownByBrowsers, results } from "./words.js"

const SQUARE = "resize:400x400:fill:down|format:webp"
// The browser crops this one, so a new focus costs no further rendition.
const WHOLE = "resize:640x640:down|format:webp"

// Requests with the token count against the rate limit.
const inTurn = limited(2)

const inWindow = new IntersectionObserver((entries) => {
  for (const { target } of entries.filter(({ isIntersecting }) => isIntersecting)) {
    inWindow.unobserve(target)
    target.dispatchEvent(new Event("seen"))
  }
})

// Returns the `object-position` that brings the focus as near the middle of a square as the picture allows.
function position({ focus, width, height }) {
  const along = (point, ratio) => (ratio > 1 ? Math.max(0, Math.min(1, (point * ratio - 0.5) / (ratio - 1))) : 0.5)
  return focus ? `${100 * along(focus[0], width / height)}% ${100 * along(focus[1], height / width)}%` : ""
}

export class Thumb {
  #picture = make("img", { alt: "", loading: "lazy", decoding: "async" })
  #placeholder = null
  #image = null
  // The colour around a logo, once its picture has been seen.
  #ground = null
  // Which image is shown, and whether uncropped.
  #showing = null
  #onSeen = null
  element = make("span", { className: "thumb" }, this.#picture)

  // `file`: what is shown until the service has made a picture.
  constructor(file) {
    this.#picture.onload = this.#picture.onerror = ({ type }) => {
      if (this.#picture.src.startsWith("blob:")) URL.revokeObjectURL(this.#picture.src)
      // Not every browser shows every format. Then the colour stays.
      if (type === "error") this.#picture.removeAttribute("src")
      const needsAnother = type === "load" && this.#examine(file)
      this.#picture.classList.toggle("loaded", type === "load" && !needsAnother)
    }
    this.element.addEventListener("seen", () => this.#onSeen?.())
    if (file) this.#whenSeen(() => (this.#picture.src = blobAddress(file)))
  }

  // Looks for a logo in the loaded picture. Returns whether an uncropped one takes its place.
  #examine(file) {
    const loaded = { width: this.#picture.naturalWidth, height: this.#picture.naturalHeight }
    const [image, before] = [this.#image ?? { ...loaded, content_type: file.type }, this.#showing]
    this.#ground ??= plainGround(this.#picture, image)
    if (this.#fit(image) && !isSameShape(loaded, image)) this.show(image)
    return this.#showing !== before
  }

  // Returns whether the picture is shown whole.
  #fit(image) {
    const isWhole = isGraphic(image) || (!image.focus && (isLong(image) || Boolean(this.#ground)))
    this.element.classList.toggle("whole", isWhole)
    this.element.style.setProperty("--surround", isWhole && this.#ground !== "transparent" ? this.#ground : null)
    return isWhole
  }

  show(image) {
    if (this.#image && this.#image.id !== image.id) this.#ground = null
    this.#image = image
    showRemade(this.#picture, image)
    const isWhole = this.#fit(image)
    const mustBeUncropped = isWhole || Boolean(image.focus)
    this.element.style.setProperty("--focus", position(image))
    if (image.placeholder && !this.#placeholder) {
      this.element.style.background = image.placeholder.color
      this.element.prepend((this.#placeholder = make("canvas")))
      drawThumbHash(this.#placeholder, image.placeholder.thumbhash)
    }
    const made = results(image).filter(isShownByBrowsers).sort((a, b) => a.width - b.width)
    // A picture that was fetched with the token has no link by which `showRemade` would know it.
    const fetched = needsToken(image) && made.map(({ sha256 }) => sha256)
    const wanted = `${image.id} ${mustBeUncropped} ${fetched}`
    if (this.#showing === wanted || !isFinal(image) || (image.error && !made.length)) return
    this.#showing = wanted
    this.#onSeen = null
    const fitting = mustBeUncropped ? made.filter(isUncropped) : made
    if (image.trashed) {
      const renditions = fitting.length ? Object.fromEntries(fitting.map(({ name }) => [name, image.renditions[name]])) : image.renditions
      return this.#whenSeen(() => trashedPicture({ ...image, renditions }, this.element).then((src) => src && (this.#picture.src = src), () => {}))
    }
    const side = isWhole ? Math.max : Math.min
    const sharp = sharpOnTile(fitting, side) ?? (user().isReader && made.at(-1))
    if (sharp) this.#showResult(image, wanted, sharp)
    // This costs a rendition, so it waits until somebody looks. If it fails, a cropped picture is better than none.
    else this.#whenSeen(() => this.#make(image, wanted, mustBeUncropped ? WHOLE : SQUARE).catch(() => made.length && this.#showResult(image, wanted, made.at(-1))))
  }

  #showResult(image, wanted, result) {
    const fetchResult = async () => {
      if (!this.element.isConnected) return this.#whenSeen(fetchInTurn)
      const src = await resultAddress(image, result)
      if (this.#showing === wanted) this.#picture.src = src
      else URL.revokeObjectURL(src)
    }
    const fetchInTurn = () => inTurn(() => this.#showing === wanted && fetchResult()).catch(() => {})
    if (needsToken(image)) this.#whenSeen(fetchInTurn)
    else this.#picture.src = shownResult(result)
  }

  #whenSeen(action) {
    this.#onSeen = action
    inWindow.observe(this.element)
  }

  async #make(image, wanted, processing) {
    const original = async () => blobAddress(await patient.download(image, { original: true }))
    // A link would make a source's copy the owner's work, and have its file stored for good.
    const made = () => (image.is_copy || needsToken(image) ? patient.preview(image, processing).then(blobAddress) : patient.link(image, processing).then(shown))
    const linked = () => made().catch(async (error) => {
      // The operator allows only presets.
      if (error.status !== 422 || (results(image).length && !isShownAsOriginal(image))) throw error
      return original()
    })
    // A reader can't sign links.
    if (user().isReader && !isShownAsOriginal(image)) return
    const src = await (user().isReader ? original() : linked())
    if (this.#showing === wanted) this.#picture.src = src
  }
}
