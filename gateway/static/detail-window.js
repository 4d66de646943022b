// Whether and when the opened picture is public. Typed times are part of its draft, so closing the picture saves them.

import { service } from "./api.js"
import { discard, draftOf, edit, mayChangeOpened, onShow, problemOf, refresh, save, show, storedImage } from "./detail-state.js"
import { button, confirmed, find, make, say } from "./dom.js"
import { recount } from "./filter.js"
import { user } from "./session.js"
import { isEarlier } from "./versions.js"
import { atNextEdge, hasWindow, needsToken, windowInWords } from "./window.js"
import { mayPublish } from "./window-draft.js"
import { onLocalClock, ZONE } from "./window-fields.js"

/** @typedef {import("./client/index.js").Image} Image */
/** @typedef {import("./window-fields.js").Edge} Edge */

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (find(id))
const form = /** @type {HTMLFormElement} */ (find("window-form"))
/** @type {[Edge, HTMLInputElement][]} */
const fields = [
  ["public_from", /** @type {HTMLInputElement} */ (find("public-from"))],
  ["public_until", /** @type {HTMLInputElement} */ (find("public-until"))],
]
/** @type {ReturnType<typeof atNextEdge>} */
let timer
// Why the last click on one of the two buttons changed nothing.
let refusal = ""

/** @type {(id: string) => import("./window-draft.js").Typed | undefined} */
const typedFor = (id) => draftOf(id)?.window

/** @param {string} id */
function showProblem(id) {
  const box = part("window-problem")
  const ofTimes = problemOf(id, ["window"])
  const problem = refusal || ofTimes || ""
  if (box.dataset.shown === id + problem) return
  box.dataset.shown = id + problem
  box.replaceChildren()
  if (!problem) return
  box.append(make("p", {}, `Not saved: ${problem}`))
  if (ofTimes) box.append(button("Discard the times", () => discard(id, ["window"])))
  part("window").setAttribute("open", "")
  box.scrollIntoView({ block: "nearest" })
}

/**
 * @param {import("./window.js").Edges} changes
 * @param {() => Promise<boolean>} isWanted
 */
async function change(changes, isWanted) {
  const { id } = storedImage()
  if (!(await isWanted()) || storedImage()?.id !== id || !(await mayChangeOpened())) return
  refusal = ""
  try {
    await service.update(id, changes)
    if ("public_from" in changes) discard(id, ["window"])
    recount()
    await refresh(id)
  } catch (/** @type {any} */ error) {
    if (storedImage()?.id !== id) return say(`A change isn't saved: ${error.message}`)
    refusal = error.message
    showProblem(id)
  }
}

/** @param {Image} image */
function noteOn(image) {
  if (image.private) return `If you end its privacy, it is public ${windowInWords({ ...image, private: false })}. Earlier versions stay private.`
  if (isEarlier(image)) return "An earlier version is public when the current picture is."
  return `Outside these times, only private links show the picture. The time zone is ${ZONE}.`
}

/**
 * @param {Image} image
 * @param {boolean} isNew
 */
function showWindow(image, isNew) {
  const typed = typedFor(image.id)
  part("window-times").textContent = typed ? "not saved yet" : windowInWords(image)
  form.hidden = user().isReader || isEarlier(image) || image.private
  part("switch-private").textContent = image.private ? "End its privacy" : "Make it private"
  part("window-note").textContent = noteOn(image)
  part("clear-window").hidden = !hasWindow(image)
  for (const [edge, input] of fields) {
    // Setting a field that is being typed in would empty it, if it is only half filled in.
    if (isNew || typed?.[edge] === undefined) input.value = typed?.[edge] ?? onLocalClock(image[edge])
  }
}

onShow((/** @type {Image} */ image, /** @type {boolean} */ isNew) => {
  if (isNew) {
    refusal = ""
    if (needsToken(image)) part("window").setAttribute("open", "")
  }
  showWindow(image, isNew)
  showProblem(image.id)
  clearTimeout(timer)
  timer = atNextEdge(image, () => show(storedImage()))
})

for (const [edge, input] of fields) {
  const note = () => edit({ window: { ...typedFor(storedImage().id), [edge]: input.validity.badInput ? null : input.value } })
  input.oninput = note
  // A field tells of no input while it has no value, as when it has a day but no hour.
  input.onkeyup = () => {
    const opened = storedImage()
    if (opened && input.validity.badInput !== (typedFor(opened.id)?.[edge] === null)) note()
  }
}

form.onsubmit = (event) => {
  event.preventDefault()
  refusal = ""
  save(storedImage().id, ["window"])
}

part("switch-private").onclick = async ({ detail }) => {
  const opened = storedImage()
  const changes = { private: !opened.private }
  // The second click of a double click would undo the first.
  if (detail < 2) await change(changes, () => mayPublish(opened, changes))
}

part("clear-window").onclick = () => {
  const opened = storedImage()
  const question = `Make “${opened.filename}” public from now on, without an end? So far it is public only ${windowInWords(opened)}.`
  // This button disappears.
  part("window").querySelector("summary")?.focus()
  change({ public_from: null, public_until: null }, () => confirmed(question, "Make it public"))
}
