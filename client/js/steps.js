// Writes the step whose arguments are hard to remember. The others are plain text, as in resize:400x400:fill:auto|effort:high.

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i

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

export function watermark(image, { position = "bottom-right", scale = 0.2, opacity = 1 } = {}) {
  if (!(scale >= 0.001 && scale <= 1 && opacity >= 0 && opacity <= 1)) {
    throw new TypeError("The scale and the opacity are fractions up to 1, as in scale: 0.2.")
  }
  return ["watermark", checkedId(image), positionText(position), rounded(scale), rounded(opacity)].join(":")
}
