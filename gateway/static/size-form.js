// The form for one more size: width, shape, format and watermark, or steps for those who know them. Nothing is made before it is sent.

import { service } from "./api.js"
import { button, field, make, menu, settled } from "./dom.js"
import { MarkFields } from "./mark-fields.js"

const NAME = "[a-z][a-z0-9_\\-]{0,31}"
const SHAPES = { "As it is": "", "1:1": "1x1", "4:3": "4x3", "16:9": "16x9", "3:4": "3x4", "9:16": "9x16" }
const FORMATS = { WebP: "webp", JPEG: "jpeg", AVIF: "avif", PNG: "png" }
const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }

const option = (box, text) => make("label", { className: "option" }, box, text)
const within = (value, most) => Math.max(0, Math.min(most, value))

export class SizeForm {
  #width = make("input", { type: "number", min: 1, max: 16384, value: 800, required: true })
  #shape = menu("Shape", SHAPES)
  #format = menu("Format", FORMATS)
  #plain = make("fieldset", {}, field("Width", this.#width), field("Shape", this.#shape), field("Format", this.#format))
  #automatic = make("input", { type: "checkbox" })
  #crop = option(this.#automatic, "Automatic crop: keep the subject")
  #effort = make("input", { type: "checkbox" })
  #marks
  #name = make("input", { pattern: NAME, size: 12, autocapitalize: "off", title: "Up to 32 small letters, digits, _ and -, beginning with a letter" })
  #steps = make("input", { size: 28, maxLength: 1000, autocapitalize: "off" })
  #more = make("details", {}, make("summary", {}, "More options"), field("Name", this.#name), field("Steps", this.#steps))
  #verdict = make("output")
  #picture = make("img", { alt: "", draggable: false })
  #frame = make("span")
  #picker = make("button", { type: "button", "aria-label": "What must stay: click it, or use the arrow keys" }, this.#picture, this.#frame)
  #focus = make("div", { className: "focus" }, make("p", {}, "Click what must stay."), this.#picker)
  // As fractions from the left and the top.
  #point = null

  // `owner`: whose watermarks are offered; by default, the user's.
  constructor(action, onAdd, presetsOnly = false, owner = undefined) {
    this.#marks = new MarkFields(owner)
    this.#plain.append(this.#crop, this.#focus, this.#marks.element, option(this.#effort, "Smaller file, which takes longer"))
    const submit = button(action, null, { type: "submit", className: "main" })
    this.element = make("form", { className: "size", noValidate: true }, this.#plain, this.#more, submit, this.#verdict)
    this.#plain.hidden = this.#more.open = this.#steps.required = presetsOnly
    this.#steps.setAttribute("list", "examples")
    this.#steps.oninput = settled(() => this.#check())
    this.element.oninput = this.#picture.onload = () => this.#show()
    this.element.onsubmit = (event) => {
      event.preventDefault()
      this.#submit(onAdd)
    }
    this.#picker.onclick = ({ detail, clientX, clientY }) => {
      const { left, top, width, height } = this.#picture.getBoundingClientRect()
      // Enter and Space click at no position.
      if (detail) this.#keep([(clientX - left) / width, (clientY - top) / height])
    }
    this.#picker.onkeydown = (event) => {
      if (!ARROWS[event.key]) return
      event.preventDefault()
      this.#keep(ARROWS[event.key].map((step, axis) => (this.#point?.[axis] ?? 0.5) + step * 0.05))
    }
    this.#show()
  }

  // With a picture, the user can choose which part a new shape keeps.
  offerFocus(src) {
    this.#picture.src = src
  }

  #keep(point) {
    this.#point = point.map((value) => Number(within(value, 1).toFixed(2)))
    this.#show()
  }

  // The placeholders show the name and the steps that apply unless others are typed.
  #show() {
    const [width, shape, format] = [this.#width.valueAsNumber || 1, this.#shape.value, this.#format.value]
    const [across, down] = shape.split("x")
    const [auto, mark] = [shape && this.#automatic.checked && "auto", this.#marks.step]
    const size = shape ? [`${width}x${Math.round((width * down) / across)}`, "fill", auto || this.#point?.join("x")] : [width]
    const isTyped = this.#plain.hidden || Boolean(this.#steps.value.trim())
    this.#plain.disabled = this.#name.required = isTyped
    const steps = [`resize:${size.filter(Boolean).join(":")}:down`, mark, `format:${format}`, this.#effort.checked && "effort:high"]
    this.#steps.placeholder = isTyped ? "@preset" : steps.filter(Boolean).join("|")
    this.#name.placeholder = isTyped ? "" : [format, width, shape, auto, mark && "marked"].filter(Boolean).join("-")
    this.#crop.hidden = !shape
    this.#focus.hidden = isTyped || !shape || this.#automatic.checked || !this.#picture.naturalWidth
    if (!this.#focus.hidden) this.#showFrame(across / down)
  }

  #showFrame(ratio) {
    const own = this.#picture.naturalWidth / this.#picture.naturalHeight
    const [width, height] = [Math.min(1, ratio / own), Math.min(1, own / ratio)]
    const [x, y] = this.#point ?? [0.5, 0.5]
    const box = { width, height, left: within(x - width / 2, 1 - width), top: within(y - height / 2, 1 - height) }
    for (const [name, part] of Object.entries(box)) this.#frame.style[name] = `${part * 100}%`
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
