// Which pictures are made from an upload: the operator's presets or three usual sizes, and those that the user adds.

import { service } from "./api.js"
import { find, make } from "./dom.js"
import { following } from "./fixed-crops.js"
import { watchGrayNote } from "./gray-note.js"
import { user } from "./session.js"
import { USUAL_SIZES } from "./shapes.js"
import { SizeForm } from "./size-form.js"

const EXAMPLES = ["resize:1200", "resize:400x400:fill:auto|format:webp", "resize:800|grayscale", "format:avif|quality:60|effort:high", "trim|pad:1000x1000"]
const DEFAULTS = { none: "only the original", "resize:800|grayscale": "one gray picture, 800 pixels wide" }

let available = {}

export async function showSizes() {
  const { presets, presets_only, default_processing } = await service.read("api/v1/processing")
  find("sizes").dataset.default = DEFAULTS[default_processing] ?? default_processing
  watchGrayNote(default_processing)
  const named = Object.keys(presets).map((name) => [renditionName(name), `@${name}`])
  const offered = named.length || presets_only ? named : Object.entries(USUAL_SIZES)
  const isAllowed = ([, steps]) => (steps.startsWith("@") ? steps.slice(1) in presets : !presets_only)
  const saved = savedSizes()
  const chosen = Object.fromEntries(saved ? Object.entries(saved).filter(isAllowed).map(([name, steps]) => [name, following(steps)]) : offered.slice(0, 3))
  available = { ...Object.fromEntries(offered), ...chosen }
  const list = Object.entries(available).map(([name, steps]) => choice(name, steps, chosen[name] === steps, presets))
  find("sizes").replaceChildren(...list)
  find("examples").replaceChildren(...[...Object.keys(presets).map((name) => `@${name}`), ...EXAMPLES].map((value) => make("option", { value })))
  find("add-size").hidden = presets_only
  find("add-size").onclick = () => {
    const open = find("new-size").firstChild
    if (open) {
      open.remove()
      return
    }
    const { element: form } = new SizeForm("Add", (name, steps) => {
      available[name] = steps
      find("sizes").querySelector(`[value="${name}"]`)?.parentNode.remove()
      find("sizes").append(choice(name, steps, true, presets))
      save()
      form.remove()
      find("add-size").focus()
    })
    find("new-size").replaceChildren(form)
    form.querySelector("input").focus()
  }
}

// Presets may have capitals and digits in front, which names of renditions may not.
const renditionName = (preset) => preset.toLowerCase().replace(/^[^a-z]/, "p$&").slice(0, 32)

function choice(name, steps, checked, presets) {
  const title = presets[steps.slice(1)] ?? steps
  return make("label", { title }, make("input", { type: "checkbox", value: name, checked, onchange: save }), name)
}

const checkedNames = () => [...find("sizes").querySelectorAll(":checked")].map((input) => input.value)

const storageKey = () => `sizes:${user().id}`

// An entry without an account goes to the first person who logs in.
function savedSizes() {
  const unowned = localStorage.getItem("sizes")
  if (unowned) localStorage.setItem(storageKey(), unowned)
  localStorage.removeItem("sizes")
  return JSON.parse(localStorage.getItem(storageKey()))
}

// Sizes that the user added and doesn't use any more are forgotten.
const save = () => localStorage.setItem(storageKey(), JSON.stringify(Object.fromEntries(chosenSizes())))

// As [name, steps]. If there are none, the service uses its DEFAULT_PROCESSING.
export const chosenSizes = () => checkedNames().map((name) => [name, available[name]])
