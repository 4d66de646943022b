// Which pictures are made from an upload: the operator's presets or three usual sizes, and those that the user adds.

import { read } from "./api.js"
import { button, find, make, sayError, settled } from "./dom.js"

const USUAL = { large: "resize:1600:down|format:webp", medium: "resize:800:down|format:webp", thumb: "resize:200x200:fill|format:webp" }
const EXAMPLES = ["resize:1200", "resize:400x400:fill|format:webp", "resize:800|grayscale", "format:avif|quality:60", "trim|pad:1000x1000"]
const NAME = "[a-z][a-z0-9_\\-]{0,31}"
const CHECK = "api/v1/processing"

let available = {}

export async function showSizes() {
  const { presets, presets_only } = await read(CHECK)
  const named = Object.keys(presets).map((name) => [renditionName(name), `@${name}`])
  const offered = named.length || presets_only ? named : Object.entries(USUAL)
  const isAllowed = ([, steps]) => (steps.startsWith("@") ? steps.slice(1) in presets : !presets_only)
  const saved = JSON.parse(localStorage.getItem("sizes"))
  const chosen = Object.fromEntries(saved ? Object.entries(saved).filter(isAllowed) : offered.slice(0, 3))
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
    const form = sizeForm((name, steps) => {
      available[name] = steps
      find("sizes").querySelector(`[value="${name}"]`)?.parentNode.remove()
      find("sizes").append(choice(name, steps, true, presets))
      save()
      form.remove()
      find("add-size").focus()
    })
    find("new-size").replaceChildren(form)
    form.elements.name.focus()
  }
}

// Presets may have capitals and digits in front, which names of renditions may not.
const renditionName = (preset) => preset.toLowerCase().replace(/^[^a-z]/, "p$&").slice(0, 32)

function choice(name, steps, checked, presets) {
  const title = presets[steps.slice(1)] ?? steps
  return make("label", { title }, make("input", { type: "checkbox", value: name, checked, onchange: save }), name)
}

const checkedNames = () => [...find("sizes").querySelectorAll(":checked")].map((input) => input.value)

// Sizes that the user added and doesn't use any more are forgotten.
const save = () => localStorage.setItem("sizes", JSON.stringify(Object.fromEntries(chosenSizes())))

// As [name, steps]. If there are none, the service makes one gray picture.
export const chosenSizes = () => checkedNames().map((name) => [name, available[name]])

// A form for one more size. The service says while one types whether it understands the steps.
export function sizeForm(onAdd, action = "Add") {
  const name = make("input", { name: "name", required: true, pattern: NAME, placeholder: "small", size: 10, autocapitalize: "off" })
  const steps = make("input", { name: "steps", required: true, placeholder: "resize:400|format:webp", size: 28, maxLength: 1000, autocapitalize: "off" })
  steps.setAttribute("list", "examples")
  const verdict = make("output")
  let asked = 0
  const check = async () => {
    const number = ++asked
    let wrong = ""
    try {
      if (steps.value) await read(`${CHECK}?${new URLSearchParams({ processing: steps.value })}`)
    } catch (error) {
      if (error.status === 422) wrong = error.message
    }
    if (number !== asked) return
    steps.setCustomValidity(wrong)
    verdict.className = wrong && "bad"
    verdict.textContent = wrong || (steps.value && "✓")
  }
  steps.oninput = settled(check)
  name.title = "Up to 32 small letters, digits, _ and -, beginning with a letter"
  const onsubmit = async (event) => {
    event.preventDefault()
    await check()
    if (!form.reportValidity()) return
    try {
      await onAdd(name.value, steps.value)
    } catch (error) {
      sayError(error)
    }
  }
  const form = make(
    "form",
    { className: "size", onsubmit, noValidate: true },
    make("label", {}, "Name ", name),
    make("label", {}, "Steps ", steps),
    button(action, null, { type: "submit" }),
    verdict,
  )
  return form
}
