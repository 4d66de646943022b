// Keeps the playground's picture among the sizes of its image.

import { service } from "./api.js"
import { mayChangeOpened, refresh, storedImage } from "./detail-state.js"
import { find } from "./dom.js"
import { format } from "./words.js"

/** @typedef {import("./playground-copy.js").Preview} Preview */

const name = /** @type {HTMLInputElement} */ (find("size-name"))
const [form, kept] = ["keep-size", "kept"].map((id) => /** @type {HTMLElement} */ (find(id)))

/** @type {(type: string, width?: number, height?: number) => void} */
export function suggestName(type, width, height) {
  name.placeholder = [format(type).toLowerCase(), width && `${width}x${height}`].filter(Boolean).join("-")
}

/** @param {Preview} preview */
async function keep({ image, chosen }) {
  const called = name.value.trim().toLowerCase() || name.placeholder
  if (Object.hasOwn(storedImage().renditions, called)) throw new Error(`This picture has a size named “${called}”. Choose another name, or delete that size first.`)
  if (!(await mayChangeOpened())) return ""
  await service.addRendition(image.id, called, chosen)
  await refresh(image.id)
  name.value = ""
  Object.assign(find("made") ?? {}, { open: true })
  return `Kept as “${called}”. It is under Details, with the other sizes.`
}

/** @param {() => Promise<Preview>} shownPreview */
export function watchKeeping(shownPreview) {
  form.onsubmit = async (event) => {
    event.preventDefault()
    Object.assign(kept, await shownPreview().then(keep).then((textContent) => ({ textContent, className: "" }), ({ message }) => ({ textContent: message, className: "bad" })))
  }
}
