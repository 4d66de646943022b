// The playground's controls: one card for each step of a processing.

import { button, field, find, make, sayError } from "./dom.js"
import { drawArea, stopDrawing } from "./playground-area.js"
import { formOf, labelOf, nameOf, stepsOf, worded } from "./playground-steps.js"
import { MIDDLE, cropOf, within } from "./shapes.js"
import { hasHiddenArea } from "./typed-hiding.js"

/**
 * @typedef {import("./playground-steps.js").Field} Field
 * @typedef {import("./playground-steps.js").Values} Values
 * @typedef {{ element: HTMLElement, show: (values: Values) => void }} Control
 * @typedef {(value: string) => void} Setter
 * @typedef {{ image: { id: string, width: number, height: number, focus: number[] | null }, steps: import("./playground-steps.js").Step[], marks: import("./playground-steps.js").Mark[] }} Context
 */

/** @type {Record<string, number[]>} */
const ARROWS = { ArrowLeft: [-0.05, 0], ArrowRight: [0.05, 0], ArrowUp: [0, -0.05], ArrowDown: [0, 0.05] }
// After one of these, a point of the original is somewhere else.
const MOVING = /^(crop|trim|rotate|flip|mirror|pad|margin|page|resize:.*:fill)\b/i
const LONGEST_SLIDER = 1000

/** @type {(spec: Field, set: Setter) => Control} */
function menuOf({ label, choices = [], hint }, set) {
  const select = make("select", { "aria-label": label, oninput: () => set(select.value) })
  /** @param {string} value */
  function show(value) {
    const chosen = value || (choices.some(([each]) => each === hint) ? hint : "")
    const other = choices.some(([each]) => each === chosen) ? [] : [[chosen, chosen || worded(hint ?? "choose …")]]
    const all = [...other, ...choices]
    if (String(all) !== select.dataset.shown) select.replaceChildren(...all.map(([each, text]) => make("option", { value: each }, text)))
    select.dataset.shown = String(all)
    select.value = chosen
  }
  return { element: field(label, select), show: (values) => show(values.own) }
}

/** @type {(spec: Field, set: Setter) => Control} */
function switchOf({ label }, set) {
  const box = make("input", { type: "checkbox", oninput: () => set(box.checked ? "on" : "") })
  return { element: make("label", { className: "option" }, box, label), show: ({ own }) => Object.assign(box, { checked: Boolean(own) }) }
}

/** @type {(spec: Field, set: Setter) => Control} */
function inputOf({ label, kind, minimum, maximum, hint = "" }, set) {
  const isNumber = kind === "integer" || kind === "number"
  const range = { min: minimum ?? "", max: maximum ?? "" }
  const properties = isNumber ? { type: "number", ...range, step: kind === "integer" ? 1 : "any" } : { autocapitalize: "off", dir: "auto" }
  const input = make(kind === "lines" ? "textarea" : "input", { ...properties, placeholder: hint, "aria-label": label, oninput: () => set(input.value) })
  const span = (maximum ?? Infinity) - (minimum ?? -Infinity)
  const slider = isNumber && span <= LONGEST_SLIDER && { type: "range", ...range, step: kind === "integer" ? 1 : span > 2 ? 0.1 : 0.01 }
  const picker = slider || (kind === "color" && { type: "color" })
  const pick = () => set(slider ? aid.value : aid.value.slice(1))
  const aid = picker && make("input", { ...picker, "aria-label": `${label}: ${slider ? "slider" : "picker"}`, oninput: pick })
  const element = make("div", { className: slider ? "slider" : kind === "lines" ? "whole" : kind }, field(label, input), aid)
  return {
    element,
    show({ own }) {
      // Setting it would move the caret, and drop a number that is half typed.
      if (input.value !== own) input.value = own
      if (aid) aid.value = slider ? own || hint : `#${/[\da-f]{6}/i.exec(own || hint)?.[0] ?? "000000"}`
    },
  }
}

/**
 * A length is in pixels, or with `p` in percent of the picture's width.
 * @type {(spec: Field, set: Setter) => Control}
 */
function lengthOf({ label, hint = "" }, set) {
  const oninput = () => set(input.value && input.value + unit.value)
  const input = make("input", { type: "number", min: 0, step: "any", placeholder: hint.replace(/p$/, ""), "aria-label": label, oninput })
  const units = [make("option", { value: "p" }, "%"), make("option", { value: "" }, "px")]
  const unit = make("select", { "aria-label": `${label}: unit`, title: "Percent of the picture's width, or pixels", oninput }, ...units)
  return {
    element: make("div", { className: "length" }, field(label, input), unit),
    show({ own }) {
      const number = own.replace(/p$/i, "")
      if (input.value !== number) input.value = number
      if (own) unit.value = number === own ? "" : "p"
    },
  }
}

/** @type {(spec: Field, set: Setter, image: Context["image"]) => Control} */
function pointOf({ label }, set, image) {
  const frame = make("span")
  const large = find("large")?.querySelector("img")
  const picture = make("img", { alt: "", draggable: false })
  if (large?.src) picture.src = large.src
  else large?.addEventListener("load", () => Object.assign(picture, { src: large.src }), { once: true })
  const target = make("button", { type: "button", "aria-label": `${label}, or use the arrow keys` }, picture, frame)
  target.style.setProperty("--ratio", image.width / image.height)
  let point = MIDDLE
  /** @param {number[]} parts */
  const place = (parts) => set(parts.map((part) => Number(within(part, 1).toFixed(2))).join("x"))
  target.onclick = (/** @type {MouseEvent} */ { detail, clientX, clientY }) => {
    const { left, top, width, height } = target.getBoundingClientRect()
    // Enter and Space click at no position.
    place(detail ? [(clientX - left) / width, (clientY - top) / height] : point)
  }
  target.onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (!ARROWS[event.key] || event.altKey) return
    event.preventDefault()
    place(ARROWS[event.key].map((step, axis) => point[axis] + step))
  }
  return {
    element: make("div", { className: "point" }, label, target),
    show({ own, width, height }) {
      /** @type {(start: string, end: string) => number} */
      const side = (start, end) => (own.includes(start) ? 0 : own.includes(end) ? 1 : 0.5)
      point = /^[\d.]+x[\d.]+$/.test(own) ? own.split("x").map(Number) : [side("left", "right"), side("top", "bottom")]
      if (own === "focus") point = image.focus ?? MIDDLE
      frame.hidden = own === "auto" || own === "face" || own === "faces"
      for (const [name, part] of Object.entries(cropOf(image, Number(width) / Number(height), point))) frame.style[name] = `${part * 100}%`
    },
  }
}

/** @type {(spec: Field) => Control} */
const noteOf = ({ label }) => ({ element: make("p", { className: "whole caution" }, label), show() {} })

/** @type {(spec: Field, draw: () => void) => Control} */
const drawingOf = ({ label }, draw) => ({ element: button(label, draw, { className: "whole" }), show() {} })

/** @type {Partial<Record<Field["kind"], typeof pointOf>>} */
const KINDS = { choice: menuOf, switch: switchOf, length: lengthOf, point: pointOf, note: noteOf }

/**
 * Right after a step was drawn or moved, Esc means "done with it". Only a second one closes the picture.
 * @param {KeyboardEvent} event
 */
function leaveCard(event) {
  if (event.key !== "Escape" || event.target !== event.currentTarget) return
  event.preventDefault()
  find("steps")?.focus()
}

/**
 * Fills the list with the cards of a processing.
 * @param {HTMLElement} list
 * @param {string} processing
 * @param {Context} context
 * @param {(processing: string) => void} onChange
 */
export function showControls(list, processing, context, onChange) {
  const steps = stepsOf(processing)

  /** @type {(changed: string[], focused: number) => void} */
  function rearrange(changed, focused) {
    showControls(list, changed.join("|"), context, onChange)
    onChange(changed.join("|"))
    // The card itself, because Enter on its first button would move or remove the step.
    const next = /** @type {HTMLElement | undefined} */ (list.children[focused]) ?? find("add-step")
    next?.focus()
  }

  /** @type {(step: string, index: number) => HTMLElement} */
  function card(step, index) {
    const name = nameOf(step)
    const known = context.steps.find((each) => each.name === name)
    const { form, values } = formOf(step, known, context.marks)
    const isMoved = () => steps.slice(0, index).some((each) => MOVING.test(each))
    const fields = form.fields.filter(({ kind }) => kind !== "point" || !isMoved())
    const controls = fields.map((spec) => (spec.kind === "area" ? drawingOf(spec, draw) : (KINDS[spec.kind] ?? inputOf)(spec, (value) => set(spec.name, value), context.image)))

    // The area is drawn on the original, so its step moves ahead of all that could move the pixels.
    function draw() {
      const at = steps.findIndex((each, place) => place === index || nameOf(each) !== name)
      const page = steps.find((each) => nameOf(each) === "page")
      const second = steps.find((each) => nameOf(each) === "second")
      drawArea(context.image, { page, second }, (area) => rearrange(steps.toSpliced(index, 1).toSpliced(at, 0, `${name}:${form.write({ ...values, ...area })}`), at)).catch((error) => {
        stopDrawing()
        sayError(error)
      })
    }

    const isCrop = () => name === "resize" && values.fit === "fill" && Boolean(values.width && values.height)

    // An area after the crop counts in the crop's pixels, so it would slide off its subject.
    function startAtFocus() {
      if (!isMoved() && !hasHiddenArea(steps.slice(index + 1).join("|"), context.steps)) values.keep ||= "focus"
    }

    /** @type {(changed: string, value: string) => void} */
    function set(changed, value) {
      const wasCrop = isCrop()
      values[changed] = value
      form.adjust?.(values, changed)
      if (isCrop() && !wasCrop) startAtFocus()
      steps[index] = [name, form.write(values)].filter(Boolean).join(":")
      show()
      onChange(steps.join("|"))
    }

    function show() {
      for (const [at, spec] of fields.entries()) {
        controls[at].element.hidden = Boolean(spec.when && !spec.when(values))
        controls[at].show({ ...values, own: values[spec.name] ?? "" })
      }
    }

    show()
    const earlier = () => rearrange(steps.toSpliced(index - 1, 2, steps[index], steps[index - 1]), index - 1)
    /** @type {(sign: string, text: string, action: () => void) => HTMLElement} */
    const tool = (sign, text, action) => button(sign, action, { className: "plain", title: text, ariaLabel: text })
    const tools = [index > 0 && tool("↑", `Run ${labelOf(name)} earlier`, earlier), tool("✕", `Remove ${labelOf(name)}`, () => rearrange(steps.toSpliced(index, 1), index))]
    const heading = make("div", { className: "heading" }, make("h3", { title: known?.description ?? "" }, labelOf(name)), ...tools)
    return make("div", { role: "group", ariaLabel: labelOf(name), tabIndex: -1, onkeydown: leaveCard }, heading, ...controls.map(({ element }) => element))
  }

  list.replaceChildren(...steps.map(card))
}
