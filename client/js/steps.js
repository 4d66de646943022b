// Writes the steps for a watermark and a text, and an image's focus. The others are written by hand, as in resize:400x400:fill.

const UUID = /^([0-9a-f]{8})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{4})-?([0-9a-f]{12})$/i
// After one of these steps, the focus is no longer where the image says.
const MOVING = /(?<=^|[|/])\s*(crop|trim|rotate|flip|mirror|pad|margin|resize\s*:[^:|/]*:\s*fill)\b/i
const NO_POSITION = /^\s*(:\s*down\s*)?($|[|/])/i
// An area that is hidden after the crop would cover something else if the crop moved.
const HIDDEN_AREA = /[|/]\s*redact\s*:\s*\d/i
const QUOTED = /(:\s*(?:[A-Za-z-]+\s*=\s*)?)"((?:[^"]|"")*)"(?=\s*(?:[:|/]|$))/g
// Matches top-left, 0.3x0.7 and face:0.5. A position ends up in a signed link, so it must not add a step or an argument.
const SAFE_POSITION = /^([\w .×-]*|face:[\d.]+)$/i
const MAX_CHARACTERS = 200
const TEXT_OPTIONS = ["size", "color", "background", "at", "pad", "width", "lines", "align", "font", "weight"]

export function checkedId(image) {
  const id = image.id ?? image
  if (!UUID.test(id)) throw new TypeError(`${id} isn't the id of an image.`)
  return String(id).replace(UUID, "$1-$2-$3-$4-$5")
}

const rounded = (number) => Math.round(number * 1000) / 1000

export function positionText(position) {
  if (typeof position === "string" && SAFE_POSITION.test(position)) return position
  if (typeof position !== "string" && position?.length === 2 && position.every((each) => each >= 0 && each <= 1)) return position.map(rounded).join("x")
  throw new TypeError('A position is a name such as "top-left", or two fractions up to 1, as in [0.3, 0.7].')
}

// Gives the image's focus to a fill that names no position, unless an area is hidden after it.
export function withFocus(processing, { focus }) {
  const first = focus && MOVING.exec(processing)
  if (!first || !/^resize/i.test(first[1])) return processing
  const end = first.index + first[0].length
  const rest = processing.slice(end)
  return NO_POSITION.test(rest) && !HIDDEN_AREA.test(rest) ? `${processing.slice(0, end)}:${positionText(focus)}${rest}` : processing
}

export const toBase64Url = (bytes) => btoa(String.fromCharCode(...new Uint8Array(bytes))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")
const coded = (content) => `~${toBase64Url(new TextEncoder().encode(content))}`

// Writes each quoted text in base64url, so that the processing can be split at | and /.
export const codeQuoted = (processing) => processing.replace(QUOTED, (_, before, content) => before + coded(content.replaceAll('""', '"')))

export function text(content, options = {}) {
  if (typeof content !== "string" || !content.trim() || [...content].length > MAX_CHARACTERS) {
    throw new TypeError(`A text has 1 to ${MAX_CHARACTERS} characters. Shorten it, or leave the step out if it is empty.`)
  }
  const words = Object.entries(options).filter(([, value]) => value != null).map(([name, value]) => {
    if (!TEXT_OPTIONS.includes(name)) throw new TypeError(`A text has no option ${name}. It has ${TEXT_OPTIONS.join(", ")}.`)
    if (name === "font") return `font=${coded(value)}`
    const word = name === "at" && typeof value !== "string" ? positionText(value) : String(typeof value === "number" ? rounded(value) : value).replace(/^#/, "")
    if (!/^[\w.-]+$/.test(word)) throw new TypeError(`${name} takes one number or word, as in size: "6p" or color: "ffffff".`)
    return `${name}=${word}`
  })
  return ["text", coded(content), ...words].join(":")
}

export function watermark(image, { position = "bottom-right", scale = 0.2, opacity = 1 } = {}) {
  if (!(scale >= 0.001 && scale <= 1 && opacity >= 0 && opacity <= 1)) {
    throw new TypeError("The scale and the opacity are fractions up to 1, as in scale: 0.2.")
  }
  return ["watermark", checkedId(image), positionText(position), rounded(scale), rounded(opacity)].join(":")
}
