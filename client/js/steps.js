// Writes a watermark's step and an image's focus. The other steps are plain text, as in resize:400x400:fill:auto|effort:high.

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i
// After one of these steps, the focus is no longer where the image says.
const MOVING = /(?<=^|[|/])\s*(crop|trim|rotate|flip|mirror|pad|margin|resize\s*:[^:|/]*:\s*fill)\b/i
const NO_POSITION = /^\s*(:\s*down\s*)?($|[|/])/i

export function checkedId(image) {
  const id = image.id ?? image
  if (!UUID.test(id)) throw new TypeError(`${id} isn't the id of an image.`)
  return id
}

const rounded = (number) => Math.round(number * 1000) / 1000

export function positionText(position) {
  if (typeof position === "string") return position
  if (position?.length === 2 && position.every((each) => each >= 0 && each <= 1)) return position.map(rounded).join("x")
  throw new TypeError('A position is a name such as "top-left", or two fractions up to 1, as in [0.3, 0.7].')
}

// Gives the image's focus to a fill that names no position.
export function withFocus(processing, { focus }) {
  const first = focus && MOVING.exec(processing)
  if (!first || !/^resize/i.test(first[1])) return processing
  const end = first.index + first[0].length
  const rest = processing.slice(end)
  return NO_POSITION.test(rest) ? `${processing.slice(0, end)}:${positionText(focus)}${rest}` : processing
}

export function watermark(image, { position = "bottom-right", scale = 0.2, opacity = 1 } = {}) {
  if (!(scale >= 0.001 && scale <= 1 && opacity >= 0 && opacity <= 1)) {
    throw new TypeError("The scale and the opacity are fractions up to 1, as in scale: 0.2.")
  }
  return ["watermark", checkedId(image), positionText(position), rounded(scale), rounded(opacity)].join(":")
}
