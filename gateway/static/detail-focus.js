// Clicks and keys on the large picture. They set its focus.

import { allowed } from "./api.js"
import { edit, image, mayChangeOpened, onShow, save, storedImage } from "./detail-state.js"
import { find, make, say, settled } from "./dom.js"
import { handOverCrops } from "./fixed-crops.js"
import { MIDDLE, SHAPES, cropOf, within } from "./shapes.js"

const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }
const STEP = 0.05

const large = find("large")
const percent = (part) => `${part * 100}%`
// The ids of the pictures whose focus isn't saved yet.
const unsaved = new Set()
const saveSoon = settled(() => {
  for (const id of unsaved) save(id, ["focus"])
  unsaved.clear()
}, 400)
// The focus that the picture had before the user changed it. Undefined until then.
let before
let hasFixedPresets = false

const previews = Object.entries(SHAPES).map(([shape, ratio]) => {
  const picture = make("img", { alt: "", draggable: false })
  const figure = make("figure", {}, picture, make("figcaption", {}, shape))
  figure.style.setProperty("--shape", ratio)
  find("shapes").append(figure)
  return { ratio, picture }
})

async function setFocus(focus) {
  const words = { question: `Change the focus of “${image.filename}”?`, answer: "Change the focus", effect: "That moves its crops." }
  if (!(await mayChangeOpened(words))) return
  if (before === undefined) {
    before = image.focus ?? null
    handOverCrops(storedImage()).catch((error) => say(`A size doesn't follow the new focus. ${error.message}`))
  }
  unsaved.add(image.id)
  edit({ focus })
  saveSoon()
}

const place = (point) => setFocus(point.map((value) => Number(within(value, 1).toFixed(2))))

const current = () => image.focus ?? MIDDLE

large.onclick = ({ detail, clientX, clientY }) => {
  // Enter and Space click at no position.
  if (!detail) return place(current())
  const { left, top, width, height } = large.getBoundingClientRect()
  place([(clientX - left) / width, (clientY - top) / height])
  // After a click, the arrow keys still go to the next picture.
  find("stage").focus({ preventScroll: true })
}

large.onkeydown = (event) => {
  if (ARROWS[event.key] && !event.altKey) place(ARROWS[event.key].map((step, axis) => current()[axis] + step * STEP))
  else if (["Delete", "Backspace"].includes(event.key)) setFocus(null)
  else return
  event.preventDefault()
}

// These buttons disappear when they have done their work.
for (const [id, focus] of Object.entries({ "clear-focus": () => null, "undo-focus": () => before })) {
  find(id).onclick = () => {
    setFocus(focus())
    find("stage").focus({ preventScroll: true })
  }
}

onShow(async (_, isNew) => {
  if (isNew) before = undefined
  draw()
  if (!isNew) return
  const { presetsOnly, presets } = await allowed().catch(() => ({ presetsOnly: false }))
  hasFixedPresets = presetsOnly && !presets.some(({ processing }) => processing.includes(":fill:focus"))
  if (image) draw()
})

function draw() {
  const { focus } = image
  find("point").hidden = !focus
  if (focus) Object.assign(find("point").style, { left: percent(focus[0]), top: percent(focus[1]) })
  find("clear-focus").hidden = !focus
  find("undo-focus").hidden = !before || String(before) === String(focus)
  const [x, y] = (focus ?? MIDDLE).map((part) => Math.round(part * 100))
  const note = focus ? `Crops keep the point ${x} % from the left and ${y} % from the top.` : "Click the picture on what every crop must keep. Until then, crops keep the middle."
  const text = hasFixedPresets ? `${note} This service's presets don't follow it.` : note
  if (find("focus-note").textContent !== text) find("focus-note").textContent = text
  for (const { ratio, picture } of previews) {
    const { left, top, width, height } = cropOf(image, ratio, focus)
    picture.style.objectPosition = `${percent(left / (1 - width) || 0)} ${percent(top / (1 - height) || 0)}`
  }
}
