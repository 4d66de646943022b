// One picture in the list: a file on its way, or an image that the service has. Whatever happens to it, it keeps its place.

import { linkOf, patient, shown } from "./api.js"
import { drawThumbHash } from "./client/index.js"
import { button, copy, make, sayError } from "./dom.js"
import { done, isFinal, isShownByBrowsers, mayRetry, progress, results } from "./words.js"

const TILE_PIXELS = 200 * Math.min(devicePixelRatio, 2)
const TILE = "resize:400x400:fill:down|format:webp"

const inWindow = new IntersectionObserver((entries) => {
  for (const { target } of entries.filter(({ isIntersecting }) => isIntersecting)) {
    inWindow.unobserve(target)
    target.dispatchEvent(new Event("seen"))
  }
})

export class Row {
  image = null
  #hasPicture = false
  #preview = make("img", { alt: "", loading: "lazy", decoding: "async" })
  #thumb = make("span", { className: "thumb" }, this.#preview)
  #pick = make("input", { type: "checkbox", className: "pick", disabled: true })
  #name = make("a", { className: "name" })
  #bar = make("progress", { max: 1, "aria-label": "Sent", hidden: true })
  #state = make("span", { className: "state" })
  #actions = make("span", { className: "actions" })
  element = make("li", { className: "row" }, this.#thumb, this.#pick, this.#name, this.#bar, this.#state, this.#actions)

  constructor(name, does) {
    this.#name.textContent = this.#name.title = name
    this.does = does
    // Not every browser shows every format. Then the colour stays.
    this.#preview.onerror = () => this.#preview.removeAttribute("src")
    this.#preview.addEventListener("load", () => this.#preview.classList.add("loaded"))
  }

  preview(file) {
    this.#preview.src = URL.createObjectURL(file)
    this.#preview.onload = () => URL.revokeObjectURL(this.#preview.src)
  }

  // `part`: how much is sent, from 0 to 1, or why it waits.
  sending(part, cancel) {
    const isMoving = typeof part === "number"
    this.#bar.hidden = !isMoving
    if (isMoving) this.#bar.value = part
    this.#tell("sending", isMoving ? `Uploading ${Math.floor(part * 100)} %` : part, [["Cancel", cancel]])
  }

  refused(problem, retry, forget) {
    this.#bar.hidden = true
    this.#tell("failed", problem.message, [problem.status !== 415 && problem.status !== 413 && ["Try again", retry], ["Remove", forget]])
  }

  // `before`: how many of the user's pictures wait in front of it.
  show(image, before = 0) {
    const old = this.image
    // Answers can overtake each other.
    if (old && isFinal(old) && !isFinal(image) && image.updated_at <= old.updated_at) return
    this.image = image
    this.#bar.hidden = true
    this.#name.href = `#${image.id}`
    this.#name.textContent = this.#name.title = image.filename
    Object.assign(this.#pick, { disabled: false, value: image.id, ariaLabel: `Select ${image.filename}` })
    this.#show(image)
    const remove = ["Delete", () => this.does.remove(this)]
    if (image.status === "completed") {
      const copyLink = () => linkOf(this.image).then((url) => copy(url, "Link"), sayError)
      this.#tell("completed", done(image), [["Copy link", copyLink], remove])
    } else if (image.status === "failed") {
      const retry = mayRetry(image.error) && ["Try again", () => this.does.retry(this)]
      this.#tell("failed", image.error.detail, [retry, remove])
    } else {
      this.#tell(image.status === "processing" ? "processing" : "waiting", progress(image.status, before), [remove])
    }
  }

  #show(image) {
    const made = results(image).filter(isShownByBrowsers).sort((a, b) => a.width - b.width)
    if (image.placeholder && !this.#thumb.style.background) {
      this.#thumb.style.background = image.placeholder.color
      const canvas = make("canvas")
      drawThumbHash(canvas, image.placeholder.thumbhash)
      this.#thumb.prepend(canvas)
    }
    if (this.#hasPicture || !isFinal(image) || (image.error && !made.length)) return
    this.#hasPicture = true
    const sharp = made.find(({ width, height }) => Math.min(width, height) >= TILE_PIXELS) ?? made.at(-1)
    if (sharp) {
      this.#preview.src = shown(sharp.url)
    } else {
      // This costs a rendition, so it waits until somebody looks. If it fails, the tile stays empty.
      this.element.addEventListener("seen", () => this.#makeTile().catch(() => {}))
      inWindow.observe(this.element)
    }
  }

  async #makeTile() {
    try {
      this.#preview.src = shown(await patient.link(this.image, TILE))
    } catch (error) {
      // The operator allows only presets.
      if (error.status === 422) this.preview(await patient.download(this.image, { original: true }))
    }
  }

  #tell(state, text, actions) {
    this.element.dataset.state = state
    const parts = [text].flat()
    this.#state.title = parts.join("")
    if (this.#state.textContent !== this.#state.title) this.#state.replaceChildren(...parts.map((part) => make("span", {}, part)))
    const wanted = actions.filter(Boolean)
    const labels = wanted.map(([label]) => label).join()
    // The buttons stay if they can, because one of them may have the focus.
    if (this.#actions.dataset.labels === labels) return
    this.#actions.dataset.labels = labels
    this.#actions.replaceChildren(
      ...wanted.map(([label, act]) => button(label, act, { "aria-label": `${label}: ${this.#name.textContent}` })),
    )
  }
}
