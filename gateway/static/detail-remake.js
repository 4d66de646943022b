// Making a size of the opened picture again. Its old picture stays until the new one is stored.

import { mayChange } from "./accounts.js"
import { service } from "./api.js"
import { refresh, storedImage } from "./detail-state.js"
import { icon, make, say, settled } from "./dom.js"
import { user } from "./session.js"

/** @typedef {import("./client/index.js").Image} Image */

const POLL_MILLISECONDS = 2000
const FACES_ANEW = "Faces are searched anew, and one that is hidden now may be missed. Check the new picture."

// The remakes that this page waits for, as `id/name`.
const awaited = new Set()

// No event tells of a remake that fails or gives the same bytes, so the page asks about those that began elsewhere.
const pollSoon = settled(() => storedImage() && refresh(storedImage().id).catch(showRemakes), POLL_MILLISECONDS)

/**
 * @param {Image} image
 * @param {string} name
 */
async function remake(image, name) {
  const { id, filename, renditions } = image
  const warning = renditions[name].hides.includes("faces") ? FACES_ANEW : ""
  if (!(await mayChange([image], { question: `Make “${name}” again?`, answer: "Make again", warning }))) return
  awaited.add(`${id}/${name}`)
  showRemakes()
  const outcome = await service.remake(id, name).then(
    () => `The size “${name}” of ${filename} is made again.`,
    (error) => `The size “${name}” of ${filename} isn't made again. ${error.message}`,
  )
  await refresh(id).catch(pollSoon)
  awaited.delete(`${id}/${name}`)
  showRemakes()
  say(outcome)
}

/**
 * Returns the button that makes this size again, if the user may.
 * @param {string} name
 */
export function remakeButton(name) {
  const { renditions, trashed, original_deleted_at } = storedImage()
  if (!renditions[name].result || trashed || original_deleted_at || user().isReader) return false
  const properties = { type: "button", className: "plain remake", value: name, title: "Make again", ariaLabel: `Make again: ${name}` }
  const control = make("button", properties, icon("again"))
  control.onclick = () => control.ariaDisabled === "true" || remake(storedImage(), name)
  return control
}

// Says in each size's line that it is being made again, or why that failed.
export function showRemakes() {
  /** @type {Image | null} */
  const image = storedImage()
  for (const line of document.querySelectorAll("#renditions li:has(.remake)")) {
    const [control, note] = [/** @type {HTMLButtonElement} */ (line.querySelector(".remake")), line.querySelector("small")]
    const size = image?.renditions[control.value]
    if (!size || !note) continue
    const isAwaited = awaited.has(`${image.id}/${control.value}`)
    const isBusy = isAwaited || Boolean(size.remaking)
    control.ariaDisabled = String(isBusy)
    note.textContent = isBusy ? "Making it again …" : size.remake_error ? `Not made again. ${size.remake_error.detail}` : ""
    note.classList.toggle("bad", !isBusy)
    if (isBusy && !isAwaited) pollSoon()
  }
}
