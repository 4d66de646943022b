// One picture in the list: a file on its way, or an image that the service has. Whatever happens to it, it keeps its place.

import { shown } from "./api.js"
import { button, copy, make } from "./dom.js"
import { drawThumbHash } from "./thumbhash.js"
import { done, isFinal, mayRetry, progress, results } from "./words.js"

export class Row {
  image = null
  #preview = make("img", { alt: "", loading: "lazy", decoding: "async" })
  #thumb = make("span", { className: "thumb" }, this.#preview)
  #name = make("a", { className: "name" })
  #bar = make("progress", { max: 1, "aria-label": "Sent", hidden: true })
  #state = make("span", { className: "state" })
  #actions = make("span", { className: "actions" })
  element = make("li", { className: "row" }, this.#thumb, this.#name, this.#bar, this.#state, this.#actions)

  constructor(name, does) {
    this.#name.textContent = this.#name.title = name
    this.does = does
    // Not every browser shows every format. Then the colour stays.
    this.#preview.onerror = () => this.#preview.removeAttribute("src")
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
    this.#show(image)
    const remove = ["Delete", () => this.does.remove(this)]
    if (image.status === "completed") {
      this.#tell("completed", done(image), [["Copy link", () => copy(image.result.url, "Link")], remove])
    } else if (image.status === "failed") {
      const retry = mayRetry(image.error) && ["Try again", () => this.does.retry(this)]
      this.#tell("failed", image.error.detail, [retry, remove])
    } else {
      this.#tell(image.status === "processing" ? "processing" : "waiting", progress(image.status, before), [remove])
    }
  }

  #show(image) {
    const made = results(image).sort((a, b) => a.width - b.width)
    if (image.placeholder && !this.#thumb.style.background) {
      this.#thumb.style.background = image.placeholder.color
      const canvas = make("canvas")
      drawThumbHash(canvas, image.placeholder.thumbhash)
      this.#thumb.prepend(canvas)
    }
    const smallest = made.length && isFinal(image) ? shown(made[0].url) : null
    if (smallest && this.#preview.getAttribute("src") !== smallest) this.#preview.src = smallest
  }

  #tell(state, text, actions) {
    this.element.dataset.state = state
    if (this.#state.textContent !== text) this.#state.textContent = this.#state.title = text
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
