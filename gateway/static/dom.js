// Makes elements, and says things to the user.

// Properties are the element's own, as in `{ className: "row", onclick }`. Those with a dash are attributes.
export function make(name, properties = {}, ...children) {
  const element = document.createElement(name)
  for (const [key, value] of Object.entries(properties)) {
    if (key.includes("-")) element.setAttribute(key, value)
    else element[key] = value
  }
  element.append(...children.filter(Boolean))
  return element
}

export const find = (id) => document.getElementById(id)

export const button = (text, onclick, properties) => make("button", { type: "button", textContent: text, onclick, ...properties })

export const field = (text, control) => make("label", {}, text, control)

export const menu = (label, choices) =>
  make("select", { "aria-label": label }, ...Object.entries(choices).map(([text, value]) => make("option", { value }, text)))

// An open dialog lies above all that is outside it. Of several, the uppermost has the focus.
function liftSaid() {
  const said = find("said")
  const place = document.activeElement?.closest("dialog[open]") ?? [...document.querySelectorAll("dialog[open]")].at(-1) ?? document.body
  if (said.parentNode !== place) place.append(said)
}

// What is said stays in sight when a dialog opens or closes.
addEventListener("toggle", ({ target }) => target.matches("dialog") && liftSaid(), { capture: true })

let fading
export function say(text) {
  const said = find("said")
  liftSaid()
  said.textContent = text
  clearTimeout(fading)
  fading = setTimeout(() => (said.textContent = ""), 6000)
}

export const sayError = (error) => say(error.message)

// Where the browser doesn't let pages write to the clipboard, the text is shown to be copied by hand.
export async function copy(text, what, warning = "") {
  try {
    await navigator.clipboard.writeText(text)
    say(`${what} copied. ${warning}`.trim())
  } catch {
    prompt(`${warning} Copy this:`.trim(), text)
  }
}

let lastQuestion = Promise.resolve()

// Asks before something can't be undone. Questions share a dialog, so each waits for its turn, and no answer counts for two.
export function confirmed(question, action, refusal = "Cancel") {
  const ask = async () => {
    const dialog = find("question")
    dialog.querySelector("p").textContent = question
    dialog.querySelector("[value=yes]").textContent = action
    dialog.querySelector("[value=no]").textContent = refusal
    return (await answerOf(dialog)) === "yes"
  }
  const answer = lastQuestion.then(ask, ask)
  lastQuestion = answer
  return answer
}

// Calls the function once nothing has happened for a moment, as when somebody stops typing.
export function settled(callback, milliseconds = 250) {
  let timer = null
  // Makes the call that is waiting, if there is one.
  const flush = () => {
    if (timer === null) return
    clearTimeout(timer)
    timer = null
    callback()
  }
  const postpone = () => {
    clearTimeout(timer)
    timer = setTimeout(flush, milliseconds)
  }
  return Object.assign(postpone, { flush })
}

// One of the drawings at the end of index.html.
export function icon(name) {
  const [svg, use] = ["svg", "use"].map((each) => document.createElementNS("http://www.w3.org/2000/svg", each))
  svg.setAttribute("class", "icon")
  svg.ariaHidden = true
  use.setAttribute("href", `#icon-${name}`)
  svg.append(use)
  return svg
}

// Opens a dialog with a form, and returns the value of the button that closed it. Escape gives "".
export function answerOf(dialog) {
  dialog.returnValue = ""
  dialog.showModal()
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(dialog.returnValue), { once: true }))
}

// Replaces the children if they differ. The focus goes to the new child with the same `data-name`.
export function refill(parent, children) {
  const html = (elements) => [...elements].map(({ outerHTML }) => outerHTML).join("")
  if (html(parent.children) === html(children)) return
  const focused = parent.querySelector(":focus")?.dataset.name
  parent.replaceChildren(...children)
  if (focused !== undefined) children.find(({ dataset }) => dataset.name === focused)?.focus()
}

// A `blob:` address has the page's origin. With this type, no file opens there as a document, and <img> still shows all but SVG.
export const blobAddress = (blob) => URL.createObjectURL(new Blob([blob], { type: "application/octet-stream" }))
