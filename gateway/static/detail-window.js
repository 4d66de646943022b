// Whether and when the opened picture is public. Both times are shown and typed in the browser's time zone.

import { service } from "./api.js"
import { mayChangeOpened, onShow, refresh, show, storedImage } from "./detail-state.js"
import { find } from "./dom.js"
import { recount } from "./filter.js"
import { user } from "./session.js"
import { isEarlier } from "./versions.js"
import { atNextEdge, hasWindow, needsToken, windowInWords } from "./window.js"

/** @typedef {import("./client/index.js").Image} Image */
/** @typedef {"public_from" | "public_until"} Edge */

const MINUTE_MILLISECONDS = 60_000
const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (find(id))
const form = /** @type {HTMLFormElement} */ (find("window-form"))
/** @type {[Edge, HTMLInputElement][]} */
const fields = [
  ["public_from", /** @type {HTMLInputElement} */ (find("public-from"))],
  ["public_until", /** @type {HTMLInputElement} */ (find("public-until"))],
]
// The fields that the user has changed and not saved.
/** @type {Set<Edge>} */
const edited = new Set()
/** @type {ReturnType<typeof atNextEdge>} */
let timer

/**
 * Returns the time as this browser's clock shows it, such as "2027-01-06T18:00:00".
 * @param {Date} time
 */
const onLocalClock = (time) => new Date(time.getTime() - time.getTimezoneOffset() * MINUTE_MILLISECONDS).toISOString().slice(0, 19)

/** @param {string} problem */
function showProblem(problem) {
  part("window-problem").textContent = problem
}

/** @param {import("./client/index.js").Changes} changes */
async function saveWindow(changes) {
  const { id } = storedImage()
  if (!(await mayChangeOpened())) return
  try {
    await service.update(id, changes)
    if (storedImage()?.id === id) {
      edited.clear()
      showProblem("")
    }
    recount()
    await refresh(id)
  } catch (/** @type {any} */ error) {
    if (storedImage()?.id === id) showProblem(`Not saved: ${error.message}`)
  }
}

/** @param {Image} image */
function noteOn(image) {
  if (image.private) return `If you end its privacy, it is public ${windowInWords({ ...image, private: false })}. Earlier versions stay private.`
  if (isEarlier(image)) return "An earlier version is public when the current picture is."
  return `Outside these times, only private links show the picture. The time zone is ${ZONE}.`
}

/** @param {Image} image */
function showWindow(image) {
  part("window-times").textContent = edited.size ? "not saved yet" : windowInWords(image)
  form.hidden = user().isReader || isEarlier(image) || image.private
  part("switch-private").textContent = image.private ? "End its privacy" : "Make it private"
  part("window-note").textContent = noteOn(image)
  part("clear-window").hidden = !hasWindow(image)
  for (const [edge, input] of fields.filter(([each]) => !edited.has(each))) {
    const time = image[edge]
    input.value = time ? onLocalClock(new Date(time)) : ""
  }
}

onShow((/** @type {Image} */ image, /** @type {boolean} */ isNew) => {
  if (isNew) {
    edited.clear()
    showProblem("")
    if (needsToken(image)) part("window").setAttribute("open", "")
  }
  showWindow(image)
  clearTimeout(timer)
  timer = atNextEdge(image, () => show(storedImage()))
})

for (const [edge, input] of fields) {
  input.oninput = () => {
    edited.add(edge)
    showWindow(storedImage())
  }
}

// The browser refuses to submit a half-typed time, which would otherwise count as none.
form.onsubmit = (event) => {
  event.preventDefault()
  const changed = fields.filter(([edge]) => edited.has(edge))
  if (changed.length) saveWindow(Object.fromEntries(changed.map(([edge, { value }]) => [edge, value ? new Date(value).toISOString() : null])))
}

part("switch-private").onclick = ({ detail }) => {
  // The second click of a double click would undo the first.
  if (detail < 2) saveWindow({ private: !storedImage().private })
}

part("clear-window").onclick = () => {
  // This button disappears.
  part("window").querySelector("summary")?.focus()
  saveWindow({ public_from: null, public_until: null })
}
