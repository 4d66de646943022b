// What the opened picture's file says about itself. A keyword, a name, the credit or the day lists the pictures that share it.

import { edit, image, onShow, save } from "./detail-state.js"
import { button, find, make, refill } from "./dom.js"
import { factsOf } from "./facts.js"
import { searchAll } from "./filter.js"
import { user } from "./session.js"
import { altOf } from "./snippets.js"
import { dayOf, timeInWords } from "./taken.js"

/** @typedef {import("./client/index.js").Image} Image */

const dialog = /** @type {HTMLDialogElement} */ (find("detail"))
const section = /** @type {HTMLElement} */ (find("embedded"))
const alt = /** @type {HTMLTextAreaElement} */ (find("detail-alt"))
const useCaption = /** @type {HTMLElement} */ (find("use-caption"))

/** @type {(text: string, choices: Partial<import("./address.js").Choices>) => HTMLElement} */
function searchButton(text, choices) {
  const search = () => {
    dialog.close()
    searchAll(choices)
  }
  return button(text, search, { dir: "auto", title: "List all such pictures" })
}

/** @type {(time: string) => HTMLElement} */
const dayButton = (time) => searchButton(timeInWords(time), { taken: { from: dayOf(time), until: dayOf(time) } })

/** @type {(degrees: number, positive: string, negative: string) => string} */
const inDegrees = (degrees, positive, negative) => `${Math.abs(degrees).toFixed(5)}° ${degrees < 0 ? negative : positive}`

/** @type {(embedded: import("./client/index.js").Embedded) => HTMLElement[]} */
function rowsOf(embedded) {
  const { title, headline, caption, copyright, place, position, camera, taken_at: time } = embedded
  /** @type {(name: import("./facts.js").Fact) => HTMLElement[]} */
  const buttons = (name) => factsOf(embedded)[name].map((text) => searchButton(text, { facts: { [name]: text } }))
  const parts = {
    Title: [title],
    Headline: headline === title ? [] : [headline],
    Caption: [caption],
    By: buttons("creator"),
    Credit: buttons("credit"),
    Copyright: [copyright],
    Taken: [time && dayButton(time)],
    Place: [place],
    Position: [position && `${inDegrees(position.latitude, "N", "S")}, ${inDegrees(position.longitude, "E", "W")}`],
    Camera: [camera],
    Keywords: buttons("keyword"),
  }
  const known = Object.entries(parts).filter(([, values]) => values.some(Boolean))
  return known.flatMap(([name, values]) => [make("dt", {}, name), make("dd", { dir: "auto" }, ...values)])
}

onShow((/** @type {Image} */ shown) => {
  const rows = rowsOf(shown.embedded ?? {})
  section.hidden = !rows.length
  refill(section.querySelector("dl"), rows)
  useCaption.hidden = !shown.embedded?.caption || Boolean(altOf(shown)) || user().isReader
})

useCaption.onclick = () => {
  const { id, embedded } = /** @type {Image} */ (/** @type {unknown} */ (image))
  const caption = (embedded?.caption ?? "").replace(/\s+/g, " ")
  edit({ alt: caption.slice(0, alt.maxLength).toWellFormed() })
  // The button goes, so the keyboard needs another place.
  alt.focus()
  save(id, ["alt"])
}
