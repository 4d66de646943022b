// What people paste into pages, texts and terminals to show a picture.

const quoted = (text) => text.replaceAll("&", "&amp;").replaceAll('"', "&quot;").replaceAll("<", "&lt;")

// "beach.heic" and a WebP become "beach-large.webp".
export function fileName(image, result) {
  const ending = result.content_type.replace("image/", "").replace("jpeg", "jpg")
  return `${title(image).replace(/[^\p{L}\p{N}._-]+/gu, "-")}-${result.name}.${ending}`
}

const title = (image) => image.filename.replace(/\.[^.]*$/, "")

export const isSameShape = (a, b) => Math.abs(a.width / a.height - b.width / b.height) < 0.02 * (a.width / a.height)

// The steps that change more than size and format.
const effects = ({ processing }) => processing.split("|").filter((step) => !/^(resize|format|quality|effort):/.test(step)).join()

// `made`: all finished results of the image, each with its name.
export function snippets(image, result, made) {
  const { url, width, height } = result
  const alt = quoted(title(image))
  const size = `width="${width}" height="${height}" alt="${alt}"`
  const alike = made.filter((other) => isSameShape(other, result) && effects(other) === effects(result))
  const widths = new Map(alike.map((other) => [other.width, other.url]))
  const sources = [...widths].sort(([a], [b]) => a - b).map(([each, address]) => `${address} ${each}w`)
  const widest = Math.max(...widths.keys())
  return {
    Link: url,
    "<img>": `<img src="${url}" ${size}>`,
    srcset: `<img src="${url}" srcset="${sources.join(", ")}" sizes="(max-width: ${widest}px) 100vw, ${widest}px" ${size}>`,
    Markdown: `![${title(image).replaceAll(/[[\]\\<`]/g, "\\$&")}](${url})`,
    curl: `curl -o "${fileName(image, result)}" "${url}"`,
  }
}
