// Shapes, crops, and what a processing does to them.

export const SHAPES = { "1:1": 1, "4:3": 4 / 3, "16:9": 16 / 9, "3:4": 3 / 4, "9:16": 9 / 16 }
export const MIDDLE = [0.5, 0.5]
// Of a picture that is copied without a size.
export const USUAL_WIDTH = 1600
// Made of an upload, unless the operator has presets.
export const USUAL_SIZES = { large: "resize:1600:down|format:webp", medium: "resize:800:down|format:webp", thumb: "resize:200x200:fill:focus|format:webp" }

export const within = (value, most) => Math.max(0, Math.min(most, value))

export const isSameShape = (a, b) => Math.abs(a.width / a.height - b.width / b.height) < 0.02 * (a.width / a.height)

// The part of the picture that a crop to this ratio keeps, in fractions. As in the service, the point is as near its middle as it can be.
export function cropOf(image, ratio, point) {
  const own = image.width / image.height
  const [width, height] = [Math.min(1, ratio / own), Math.min(1, own / ratio)]
  const [x, y] = point ?? MIDDLE
  return { width, height, left: within(x - width / 2, 1 - width), top: within(y - height / 2, 1 - height) }
}

// What a processing changes other than size and format. Of a crop, that is the part that it keeps.
export function effects({ processing }) {
  const steps = processing.split("|").map((step) => step.trim().replace(/^resize:[\dx]+(:fit)?|:down$/g, ""))
  return steps.filter((step) => step && !/^(format|quality|gamut|effort|max-bytes):/.test(step)).join()
}

// Whether it shows the whole picture as it is.
export const isWhole = (size) => !effects(size)

// The presets that show the whole picture in a format for browsers, the largest first.
export function wholePresets(presets) {
  const side = ({ processing }) => Number(processing.match(/resize:x?(\d+)/)?.[1] ?? Number.MAX_SAFE_INTEGER)
  return presets.filter((each) => isWhole(each) && !each.processing.includes("format:tif")).sort((a, b) => side(b) - side(a))
}

// Lets a leading crop that names no position follow the focus. The service refuses that before a hidden area.
export const atFocus = (processing) => processing.replace(/^(resize:\d+x\d+:fill)(?=:down|\||$)/, "$1:focus")
