// Reads a step's text into the values of its controls, and writes them back. The service decides what is valid.

import { SHAPES } from "./shapes.js"
import { format } from "./words.js"

/**
 * @typedef {Record<string, string>} Values
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {"integer" | "number" | "choice" | "color" | "length" | "switch" | "line" | "lines" | "point" | "area" | "note"} kind
 * @property {number | null} [minimum]
 * @property {number | null} [maximum]
 * @property {[value: string, text: string][]} [choices]
 * @property {string} [hint] what applies while it is empty
 * @property {(values: Values) => unknown} [when] whether it is shown
 * @typedef {object} Form
 * @property {Field[]} fields
 * @property {(text: string) => Values | undefined} read undefined if the controls can't express these arguments
 * @property {(values: Values) => string} write
 * @property {(values: Values, changed: string) => void} [adjust] changes the values that depend on another
 * @typedef {{ name: string, kind: Field["kind"], minimum: number | null, maximum: number | null, choices: unknown[] | null, default: unknown }} Argument
 * @typedef {{ name: string, description: string, examples: string[], hides: string[], arguments: Argument[] | null }} Step
 * @typedef {{ id: string, filename: string }} Mark
 */

const PLACES = ["center", "top", "bottom", "left", "right", "top-left", "top-right", "bottom-left", "bottom-right"]

/** @param {string} name */
export const worded = (name) => name.replace(/[-_]/g, " ").replace(/^./, (first) => first.toUpperCase())

// What a designer calls a step, or as "step argument" one of its arguments. Others keep their names.
/** @type {Record<string, string>} */
const LABELS = {
  trim: "Trim borders",
  flip: "Flip vertically",
  mirror: "Flip horizontally",
  grayscale: "Black and white",
  recolor: "Colour effect",
  whiten: "White paper",
  dpi: "Resolution",
  overlay: "Colour or gradient",
  redact: "Hide",
  pad: "Canvas size",
  corners: "Round corners",
  second: "Frame of a video",
  frame: "First frame only",
  gamut: "Wide colours",
  "max-bytes": "File size limit",
  effort: "Compression",
  "brightness percent": "Amount, %",
  "contrast percent": "Amount, %",
  "saturation percent": "Amount, %",
  "blur sigma": "Radius, px",
  "pixelate side": "Block size, px",
  "background color": "Colour",
  "page number": "Page",
  "second time": "Time, s",
  "frame number": "Frame",
  "gamut space": "Colour space",
  "max-bytes bytes": "Bytes at most",
}

/** @type {(step: string, argument?: string) => string} */
export const labelOf = (step, argument) => Object.entries(LABELS).find(([key]) => key === (argument ? `${step} ${argument}` : step))?.[1] ?? worded(argument ?? step)

/** @param {string} processing */
export const stepsOf = (processing) => (processing.match(/(?:"[^"]*"|[^|])+/g) ?? []).map((step) => step.trim()).filter(Boolean)

/** @param {string} step */
export const nameOf = (step) => step.replace(/:.*/s, "").trim().toLowerCase()

/** @param {string} text */
export const quoted = (text) => `"${text.replaceAll('"', '""')}"`

/** @param {string} word as it is, between quotes, or in base64url after a ~ */
function unquoted(word) {
  if (!word.startsWith("~")) return /^".*"$/s.test(word) ? word.slice(1, -1).replaceAll('""', '"') : word
  try {
    return new TextDecoder().decode(Uint8Array.from(atob(word.slice(1).replaceAll("-", "+").replaceAll("_", "/")), (char) => char.charCodeAt(0)))
  } catch {
    return undefined
  }
}

/** @type {(name: string, label: string, more?: Partial<Field>) => Field} */
const whole = (name, label, more) => ({ name, label, kind: "integer", minimum: 0, ...more })
/** @type {(name: string, label: string, values: string[], more?: Partial<Field>) => Field} */
const choice = (name, label, values, more) => ({ name, label, kind: "choice", choices: values.map((each) => [each, name === "format" && each !== "auto" ? format(each) : worded(each)]), ...more })
/** @type {(pattern: RegExp) => Form["read"]} */
const matching = (pattern) => (text) => {
  const groups = pattern.exec(text.toLowerCase().replace(/\s/g, "").replaceAll("×", "x"))?.groups
  return groups && Object.fromEntries(Object.entries(groups).map(([name, value]) => [name, value ?? ""]))
}
/** @param {(string | undefined | false)[]} words */
const joined = (...words) => words.filter(Boolean).join(":")

/** @type {(fields: Field[]) => Form} */
const inOrder = (fields) => ({
  fields,
  read(text) {
    const words = text.split(":")
    return words.length > Math.max(1, fields.length) ? undefined : Object.fromEntries(fields.map(({ name }, index) => [name, words[index]?.trim() ?? ""]))
  },
  write(values) {
    const given = fields.slice(0, fields.findLastIndex(({ name }) => values[name]) + 1)
    return given.map(({ name, hint }) => values[name] || hint).join(":")
  },
})

/** @param {Values} values */
const isBox = ({ width, height }) => width && height
/** @param {Values} values */
const isCrop = (values) => isBox(values) && values.fit === "fill"
/** @type {Record<string, number>} */
const RATIOS = SHAPES
/** @param {Values} values */
const shapeOf = (values) => {
  const fitting = Object.entries(RATIOS).find(([, ratio]) => Math.round(Number(values.width) / ratio) === Number(values.height))
  return isBox(values) ? (fitting?.[0] ?? "own") : ""
}

/** @type {Form} */
const RESIZE = {
  fields: [
    whole("width", "Width", { minimum: 1, hint: "auto" }),
    whole("height", "Height", { minimum: 1, hint: "auto" }),
    choice("shape", "Shape", [], { choices: [["", "As it is"], ...(choice("", "", Object.keys(RATIOS)).choices ?? []), ["own", "Other"]] }),
    choice("fit", "Fit", [], { choices: [["", "Inside"], ["fill", "Crop"], ["stretch", "Stretch"]], when: isBox }),
    choice("keep", "Focus on", [], { choices: [["focus", "The picture's focus"], ["middle", "Center"], ["auto", "Automatic"], ["face", "Face"], ["faces", "All faces"], ...(choice("", "", PLACES.slice(1)).choices ?? [])], hint: "not chosen", when: isCrop }),
    { name: "zoom", label: "Zoom out", kind: "number", minimum: 1, hint: "2", when: (values) => isCrop(values) && values.keep === "face" },
    { name: "keep", label: "Click what must stay", kind: "point", when: isCrop },
    { name: "down", label: "Never enlarge", kind: "switch" },
  ],
  read(text) {
    const values = matching(/^(?<width>\d*)(x(?<height>\d+))?(:fit|:(?<fit>fill|stretch)(:center|:(?!down)(?<keep>[\w.-]+)(:(?<zoom>[\d.]+))?)?)?(:(?<down>down))?$/)(text)
    return values && { ...values, shape: shapeOf(values) }
  },
  write(values) {
    const { width, height, fit, keep, zoom, down } = values
    return joined(height ? `${width}x${height}` : width, isBox(values) && fit, isCrop(values) && joined(keep, keep === "face" && zoom), down && "down")
  },
  adjust(values, changed) {
    const ratio = RATIOS[values.shape]
    if (changed === "shape") {
      values.width ||= "800"
      values.height = values.shape && (values.height || values.width)
    }
    if (changed === "shape" || (changed === "height" && !values.shape)) values.fit = "fill"
    if (ratio && ["shape", "width"].includes(changed)) values.height = values.width && String(Math.max(1, Math.round(Number(values.width) / ratio)))
    else if (changed === "height") values.shape = shapeOf(values)
    else if (changed === "width") values.shape = isBox(values) ? "own" : ""
  },
}

/** @type {(name: string, label: string, when?: Field["when"]) => Field} */
const opacity = (name, label, when) => whole(name, label, { maximum: 100, hint: "100", when })
/** @param {Values} values */
const isBoxed = ({ boxed }) => boxed
const TEXT_OPTIONS = ["size", "at", "weight", "color", "background", "align", "pad", "width", "lines", "font"]

/**
 * Splits `RRGGBBAA` into a colour and its opacity in percent.
 * @type {(name: string, value?: string) => Values}
 */
function splitColor(name, value = "") {
  const [, color = value, alpha] = /^#?([\da-f]{6})([\da-f]{2})$/i.exec(value) ?? []
  return { [name]: color, [`${name}Opacity`]: alpha ? String(Math.round(Number.parseInt(alpha, 16) / 2.55)) : "" }
}

/** @type {(color: string, usual: string, percent: string) => string} */
const joinColor = (color, usual, percent) => (percent ? (color || usual) + Math.round((Number(percent) * 255) / 100).toString(16).padStart(2, "0") : color)

/** @type {Form} */
const TEXT = {
  fields: [
    { name: "text", label: "Words", kind: "lines" },
    { name: "size", label: "Font size", kind: "length", hint: "5p" },
    choice("weight", "Weight", ["normal", "bold"], { hint: "normal" }),
    { name: "font", label: "Font", kind: "line", hint: "standard" },
    choice("at", "Position", PLACES, { hint: "bottom-left" }),
    { name: "pad", label: "Margin", kind: "length", hint: "3p" },
    choice("align", "Alignment", ["left", "center", "right"], { hint: "automatic" }),
    { name: "color", label: "Text colour", kind: "color", hint: "ffffff" },
    opacity("colorOpacity", "Text opacity, %"),
    { name: "boxed", label: "Background behind the text", kind: "switch" },
    { name: "background", label: "Background colour", kind: "color", hint: "000000", when: isBoxed },
    opacity("backgroundOpacity", "Background opacity, %", isBoxed),
    { name: "width", label: "Line width", kind: "length", hint: "full" },
    whole("lines", "Most lines", { minimum: 1, maximum: 200, hint: "all" }),
  ],
  read(text) {
    const [first = "", ...options] = text.match(/(?:"[^"]*"|[^:])+/g) ?? []
    const pairs = options.map((option) => [option.replace(/=.*/s, "").trim(), unquoted(option.replace(/^[^=]*=/, "").trim())])
    const values = Object.fromEntries([...pairs, ["text", unquoted(first.trim())]])
    if (!pairs.every(([given = ""]) => TEXT_OPTIONS.includes(given)) || Object.values(values).includes(undefined)) return undefined
    return { ...values, ...splitColor("color", values.color), ...splitColor("background", values.background), boxed: values.background ? "on" : "" }
  },
  write(values) {
    const color = joinColor(values.color, "ffffff", values.colorOpacity)
    const background = values.boxed && joinColor(values.background || "000000", "", values.backgroundOpacity)
    /** @type {Values} */
    const options = { ...values, color, background, font: values.font && quoted(values.font) }
    return joined(quoted(values.text), ...TEXT_OPTIONS.map((name) => options[name] && `${name}=${options[name]}`))
  },
}

/** @type {(...effects: string[]) => Field["when"]} */
const onlyFor = (...effects) => ({ effect }) => effects.includes(effect)

/** @type {Field[]} */
const RECOLOR_FIELDS = [
  choice("effect", "Effect", ["sepia", "invert", "hue", "gamma", "duotone"]),
  whole("degrees", "Degrees", { minimum: -360, maximum: 360, hint: "90", when: onlyFor("hue") }),
  { name: "gamma", label: "Gamma", kind: "number", minimum: 0.1, maximum: 10, hint: "2.2", when: onlyFor("gamma") },
  { name: "dark", label: "Shadows", kind: "color", hint: "400060", when: onlyFor("duotone") },
  { name: "light", label: "Highlights", kind: "color", hint: "ffd0a0", when: onlyFor("duotone") },
  whole("percent", "Amount, %", { maximum: 100, hint: "100", when: onlyFor("sepia", "duotone") }),
]
/** @param {Values} values */
const effectFields = (values) => RECOLOR_FIELDS.filter(({ when }) => !when || when(values))

/** @type {Form} */
const RECOLOR = {
  fields: RECOLOR_FIELDS,
  read: (text) => inOrder(effectFields({ effect: nameOf(text) })).read(text.toLowerCase()),
  // Only the percentage may be left out.
  write: (values) => joined(...effectFields(values).map(({ name, hint }) => values[name] || (name !== "percent" && hint))),
}

const AREA_FIELDS = [whole("width", "Width"), whole("height", "Height"), whole("x", "From the left"), whole("y", "From the top")]
/** @param {Values} values */
const isArea = ({ faces }) => !faces
/** @type {Field} */
const MISSED_FACES = { name: "note", label: "Some faces are missed. Check the result before you share it.", kind: "note", when: ({ faces }) => faces }

/** @type {Form} */
const REDACT = {
  fields: [
    choice("faces", "What", [], { choices: [["faces", "Faces"], ["", "An area"]] }),
    choice("style", "Style", [], { choices: [["", "Blur"], ["pixelate", "Pixelate"], ["color", "Colour"]] }),
    { name: "color", label: "Colour", kind: "color", hint: "000000", when: ({ style }) => style === "color" },
    MISSED_FACES,
    { name: "area", label: "Draw the area", kind: "area", when: isArea },
    ...AREA_FIELDS.map((each) => ({ ...each, when: isArea })),
    { name: "reach", label: "This changes only this picture: for all others, see “Hide an area everywhere” in the manual.", kind: "note" },
  ],
  read(text) {
    const values = matching(/^((?<faces>faces?)|(?<width>\d*)x(?<height>\d*)\+(?<x>\d+)\+(?<y>\d+))(:blur|:(?<style>pixelate)|:#?(?<color>[\da-f]{6}))?$/)(text)
    return values && { ...values, ...(values.faces && { faces: "faces", width: "200", height: "200" }), style: values.color ? "color" : values.style }
  },
  write: (values) => joined(values.faces || FORMS.crop.write(values), values.style === "color" ? values.color || "000000" : values.style),
}

/** @param {Values} values */
const isGradient = ({ direction }) => direction

/** @type {Form} */
const OVERLAY = {
  fields: [
    { name: "color", label: "Colour", kind: "color", hint: "000000" },
    opacity("colorOpacity", "Opacity, %"),
    choice("direction", "Gradient", [], { choices: [["", "None"], ...(choice("", "", ["down", "up", "left", "right"]).choices ?? [])] }),
    { name: "start", label: "Starts at", kind: "number", minimum: 0, maximum: 1, hint: "0", when: isGradient },
    { name: "stop", label: "Ends at", kind: "number", minimum: 0, maximum: 1, hint: "1", when: isGradient },
    choice("blend", "Covers", [], { choices: [["", "Everything"], ["keep-alpha", "Only opaque parts"], ["under", "Only transparent parts"]] }),
  ],
  read(text) {
    const values = matching(/^#?(?<color>[\da-f]{6}([\da-f]{2})?)(:(?<direction>down|up|left|right)(:(?<start>[\d.]+)(:(?<stop>[\d.]+))?)?)?(:(?<blend>keep-alpha|under))?$/)(text)
    return values && { ...values, ...splitColor("color", values.color) }
  },
  write: ({ color, colorOpacity, direction, start, stop, blend }) =>
    joined(joinColor(color || "000000", "", colorOpacity), direction && joined(direction, start || (stop && "0"), stop), blend),
}

/** @type {Record<string, Form>} */
const FORMS = {
  overlay: OVERLAY,
  redact: REDACT,
  recolor: RECOLOR,
  quality: {
    fields: [
      { name: "lossless", label: "Lossless", kind: "switch" },
      whole("quality", "Quality", { minimum: 1, maximum: 100, hint: "85", when: ({ lossless }) => !lossless }),
    ],
    read: matching(/^((?<lossless>lossless)|(?<quality>\d*))$/),
    write: ({ lossless, quality }) => (lossless ? "lossless" : quality || "85"),
  },
  resize: RESIZE,
  text: TEXT,
  crop: {
    fields: AREA_FIELDS,
    read: matching(/^(?<width>\d*)x(?<height>\d*)\+(?<x>\d+)\+(?<y>\d+)$/),
    write: ({ width, height, x, y }) => `${width}x${height}+${x || 0}+${y || 0}`,
  },
  pad: {
    fields: [whole("width", "Width"), whole("height", "Height"), choice("place", "Position", PLACES, { hint: "center" })],
    read: matching(/^(?<width>\d*)x(?<height>\d*)(:(?<place>[\w.-]+))?$/),
    write: ({ width, height, place }) => joined(`${width}x${height}`, place),
  },
  margin: around(["Top", "Right", "Bottom", "Left"]),
  corners: around(["Top left", "Top right", "Bottom right", "Bottom left"]),
  trim: {
    fields: [
      whole("tolerance", "Tolerance", { maximum: 255, hint: "10" }),
      { name: "color", label: "Colour", kind: "color", hint: "corner's" },
      { name: "x", label: "Left and right alike", kind: "switch" },
      { name: "y", label: "Top and bottom alike", kind: "switch" },
    ],
    read: matching(/^(?<tolerance>\d*)(:#?(?<color>[\da-f]{6}))?(?<x>:equal-x)?(?<y>:equal-y)?$/),
    write: ({ tolerance, color, x, y }) => joined(tolerance || ((color || x || y) && "10"), color, x && "equal-x", y && "equal-y"),
  },
}

/**
 * Returns the form for one number of pixels, or one for each side or corner. As in CSS, one that is left out equals its opposite.
 * @param {string[]} labels
 * @returns {Form}
 */
function around(labels) {
  const form = inOrder(labels.map((label, index) => whole("abcd"[index], index ? label : `${label}, or all`, { hint: "same" })))
  return { ...form, write: ({ a, b, c, d }) => (b || c || d ? joined(a || "0", b || a || "0", c || a || "0", d || b || a || "0") : a) }
}

/** @type {(values: Values, factor: number) => Values} */
function scaled(values, factor) {
  /** @param {string} value */
  const times = (value) => (Number(value) ? String(Number((Number(value) * factor).toFixed(6))) : value)
  return { ...values, scale: times(values.scale), opacity: times(values.opacity) }
}

/**
 * The step has fractions, and its controls have percentages.
 * @type {(marks: Mark[]) => Form}
 */
function watermark(marks) {
  const fields = [
    choice("mark", "Logo", [], { choices: marks.map(({ id, filename }) => [id, filename]) }),
    choice("place", "Position", PLACES, { hint: "bottom-right" }),
    whole("scale", "Size, %", { minimum: 1, maximum: 100, hint: "20" }),
    opacity("opacity", "Opacity, %"),
  ]
  const form = inOrder(fields.map((each) => (each.name === "scale" ? { ...each, hint: "0.2" } : each)))
  return {
    fields: [...fields, { name: "faces", label: "Hide faces in the logo", kind: "switch" }, MISSED_FACES],
    read(text) {
      const rest = text.replace(/:\s*redact\s*$/i, "")
      const values = form.read(rest)
      return values && { ...scaled(values, 100), faces: rest === text ? "" : "on" }
    },
    write: (values) => joined(form.write(scaled(values, 0.01)), values.faces && "redact"),
  }
}

/** @type {Form} */
const AS_TEXT = { fields: [{ name: "text", label: "Arguments", kind: "line" }], read: (text) => ({ text }), write: ({ text }) => text }

/** @type {(step: string, argument: Argument) => Field} */
const fieldOf = (step, { name, kind, minimum, maximum, choices, default: usual }) => ({
  ...choice(name, labelOf(step, name), (choices ?? []).map(String)),
  ...{ kind, minimum, maximum, hint: usual === null || usual === undefined ? undefined : String(usual) },
})

/**
 * Returns the controls of a step, and their values. Arguments that no control can express get a field for their text.
 * @param {string} step as in `resize:800`
 * @param {Step | undefined} known what the service says about it
 * @param {Mark[]} marks
 * @returns {{ form: Form, values: Values }}
 */
export function formOf(step, known, marks) {
  const [name, text] = [nameOf(step), step.replace(/^[^:]*:?/, "")]
  const own = name === "watermark" ? watermark(marks) : known && FORMS[name]
  const form = own ?? (known?.arguments ? inOrder(known.arguments.map((each) => fieldOf(name, each))) : AS_TEXT)
  const values = form.read(text)
  return values ? { form, values } : { form: AS_TEXT, values: { text } }
}
