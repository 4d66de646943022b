// Lets the user drag a rectangle over the upright original, which covers the playground's preview meanwhile.

import { IMAGES, service } from "./api.js"
import { loaded } from "./detail-picture.js"
import { blobAddress, button, find, make } from "./dom.js"
import { within } from "./shapes.js"

export const stopDrawing = () => find("drawing")?.remove()

// Esc ends only the drawing, wherever the keyboard's focus is, and leaves the picture open.
addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || !find("drawing") || document.querySelector("dialog[open]:not(#detail)")) return
  event.preventDefault()
  find("drawing")?.querySelector("button")?.click()
})

/**
 * Calls `onDrawn` with the area in pixels of the original, unless the user cancels. Throws if the picture can't be loaded.
 * @param {{ id: string, width: number, height: number }} image
 * @param {{ page: string | undefined, second: string | undefined }} part the steps that choose a PDF's page and a video's frame
 * @param {(area: Record<string, string>) => void} onDrawn
 */
export async function drawArea(image, { page, second }, onDrawn) {
  stopDrawing()
  const hint = make("span", { role: "status" }, "One moment …")
  const opener = /** @type {HTMLElement | null} */ (document.activeElement)
  const cancel = () => {
    stopDrawing()
    opener?.focus()
  }
  const sheet = make("div", { id: "drawing" }, make("p", {}, hint, button("Cancel", cancel)))
  find("preview")?.after(sheet)
  // Each page has its own size, which only the unscaled picture tells.
  const query = { processing: `${second ? `${second}|` : ""}${page ?? "resize:2000x2000:down"}|frame:1|format:jpeg` }
  const src = blobAddress(await (await service.request(`${IMAGES}/${image.id}/preview`, { query })).blob())
  const picture = await loaded(src).finally(() => URL.revokeObjectURL(src))
  const size = page ? [picture.naturalWidth, picture.naturalHeight] : [image.width, image.height]
  const frame = make("span", { hidden: true })
  const surface = make("div", {}, Object.assign(picture, { alt: "The original", draggable: false }), frame)
  surface.style.setProperty("--ratio", size[0] / size[1])
  sheet.prepend(surface)
  hint.textContent = "Drag over what to hide."

  /** @param {PointerEvent} event */
  function pixelAt({ clientX, clientY }) {
    const { left, top, width, height } = surface.getBoundingClientRect()
    return [(clientX - left) / width, (clientY - top) / height].map((part, axis) => within(part, 1) * size[axis])
  }

  surface.onpointerdown = (/** @type {PointerEvent} */ down) => {
    if (down.button || !down.isPrimary) return
    const start = pixelAt(down)
    surface.setPointerCapture(down.pointerId)
    surface.onpointermove = surface.onpointerup = surface.onpointercancel = (/** @type {PointerEvent} */ event) => {
      if (event.pointerId !== down.pointerId) return
      const end = pixelAt(event)
      const [x, y] = start.map((each, axis) => Math.floor(Math.min(each, end[axis])))
      const [width, height] = [x, y].map((each, axis) => Math.ceil(Math.max(start[axis], end[axis])) - each)
      for (const [at, [name, pixels]] of Object.entries({ left: x, top: y, width, height }).entries()) frame.style[name] = `${(100 * pixels) / size[at % 2]}%`
      frame.hidden = event.type !== "pointermove"
      if (frame.hidden) surface.onpointermove = surface.onpointerup = surface.onpointercancel = null
      // A click must not replace the area with one that hides nothing.
      if (event.type === "pointerup" && width > 1 && height > 1) onDrawn({ x: `${x}`, y: `${y}`, width: `${width}`, height: `${height}` })
    }
  }
}
