// The form for one more size: width, height, shape, format and watermark, or steps for those who know them.

import { service } from "./api.js"
import { button, field, make, menu, settled } from "./dom.js"
import { MarkFields } from "./mark-fields.js"
import { SHAPES } from "./shapes.js"

const NAME = "[a-z][a-z0-9_\\-]{0,31}"
const OWN = "own"
const CHOICES = { "As it is": "", ...Object.fromEntries(Object.keys(SHAPES).map((shape) => [shape, shape])), "Width × height": OWN }
const FORMATS = { WebP: "webp", JPEG: "jpeg", AVIF: "avif", PNG: "png" }

const option = (box, text) => make("label", { className: "option" }, box, text)
const side = (value) => make("input", { type: "number", min: 1, max: 16384, placeholder: "auto", value })

export class SizeForm {
  #width = side(800)
  #height = side("")
  #shape = menu("Shape", CHOICES)
  #format = menu("Format", FORMATS)
  #plain = make("fieldset", {}, field("Width", this.#width), field("Height", this.#height), field("Shape", this.#shape), field("Format", this.#format))
  #automatic = make("input", { type: "checkbox" })
  #crop = option(this.#automatic, "Automatic crop: keep the subject")
  #effort = make("input", { type: "checkbox" })
  #marks = new MarkFields()
  #name = make("input", { pattern: NAME, size: 12, autocapitalize: "off", title: "Up to 32 small letters, digits, _ and -, beginning with a letter" })
  #steps = make("input", { size: 28, maxLength: 1000, autocapitalize: "off" })
  #more = make("details", {}, make("summary", {}, "More options"), field("Name of the size", this.#name), field("Steps", this.#steps))
  #verdict = make("output")

  constructor(action, onAdd) {
    this.#plain.append(this.#crop, this.#marks.element, option(this.#effort, "Smaller file, which takes longer"))
    const submit = button(action, null, { type: "submit", className: "main" })
    this.element = make("form", { className: "size", noValidate: true }, this.#plain, this.#more, submit, this.#verdict)
    this.#steps.setAttribute("list", "examples")
    this.#steps.oninput = settled(() => this.#check())
    this.element.oninput = ({ target }) => {
      this.#fit(target)
      this.#show()
    }
    this.element.onsubmit = (event) => {
      event.preventDefault()
      this.#submit(onAdd)
    }
    this.#show()
  }

  // A shape sets the height. A height that is typed sets the shape.
  #fit(changed) {
    const [width, ratio] = [this.#width.valueAsNumber, SHAPES[this.#shape.value]]
    if (changed === this.#shape && !width) this.#width.value = 800
    if (changed === this.#height || (changed === this.#width && !ratio)) this.#shape.value = width && this.#height.value ? OWN : ""
    else if (ratio) this.#height.value = this.#width.value && Math.max(1, Math.round(this.#width.valueAsNumber / ratio))
    else if (changed === this.#shape) this.#height.value = this.#shape.value && (this.#height.value || this.#width.value)
  }

  // The placeholders show the name and the steps that apply unless others are typed.
  #show() {
    const [width, height, format] = [this.#width.valueAsNumber || "", this.#height.valueAsNumber || "", this.#format.value]
    const box = height ? `${width}x${height}` : width || 1
    const isCropped = Boolean(width && height)
    const [auto, mark] = [isCropped && this.#automatic.checked && "auto", this.#marks.step]
    const size = isCropped ? [box, "fill", auto || "focus"] : [box]
    const isTyped = Boolean(this.#steps.value.trim())
    this.#plain.disabled = this.#name.required = isTyped
    this.#width.required = !height
    const steps = [`resize:${size.filter(Boolean).join(":")}:down`, mark, `format:${format}`, this.#effort.checked && "effort:high"]
    const named = SHAPES[this.#shape.value] ? `${width}-${this.#shape.value.replace(":", "x")}` : box
    this.#steps.placeholder = isTyped ? "@preset" : steps.filter(Boolean).join("|")
    this.#name.placeholder = isTyped ? "" : [format, named, auto, mark && "marked"].filter(Boolean).join("-")
    this.#crop.hidden = !isCropped
  }

  // The service says whether it understands what is typed.
  async #check() {
    const processing = this.#steps.value
    let wrong = ""
    try {
      if (processing) await service.read("api/v1/processing", { query: { processing } })
    } catch (error) {
      if (error.status === 422) wrong = error.message
    }
    if (processing !== this.#steps.value) return
    this.#steps.setCustomValidity(wrong)
    this.#say(wrong)
  }

  #say(wrong) {
    this.#verdict.className = wrong && "bad"
    this.#verdict.textContent = wrong || (this.#steps.value && "✓")
  }

  async #submit(onAdd) {
    this.#name.value = this.#name.value.trim().toLowerCase()
    await this.#check()
    if (this.#more.querySelector(":invalid")) this.#more.open = true
    if (!this.element.reportValidity()) return
    try {
      await onAdd(this.#name.value || this.#name.placeholder, this.#steps.value.trim() || this.#steps.placeholder)
    } catch (error) {
      this.#say(error.message)
    }
  }
}
