// The files that an account refuses, after `hide` or a takedown. Each can be lifted.

import { mayChange } from "./accounts.js"
import { service } from "./api.js"
import { button, find, make } from "./dom.js"
import { chosenAccount } from "./folders.js"
import { nameTag } from "./names.js"
import { user } from "./session.js"
import { shortId, when } from "./words.js"

/** @typedef {import("./client/index.js").HiddenFile} HiddenFile */

const PAGE = 50
const ALLOWED = "is allowed again. A picture in the trash stays there until you restore it."
const STILL_REFUSED = {
  account: "is still refused, because an admin has taken it down too. Only an admin can lift that.",
  sources: "can be uploaded or restored again. Sources still don't show it, because an admin has taken it down too.",
}

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (find(id))
const dialog = /** @type {HTMLDialogElement} */ (find("hidden-files"))
const [list, status, problem, more] = ["hidden-list", "hidden-status", "hidden-problem", "more-hidden"].map(part)

/** @type {string | null} */
let cursor = null
let reading = new AbortController()

export function watchHiddenFiles() {
  for (const opener of document.querySelectorAll("[data-does=hidden-files]")) opener.addEventListener("click", openHiddenFiles)
  more.onclick = async () => {
    const first = await readPage()
    // The button may be gone.
    first?.focus()
  }
}

export function openHiddenFiles() {
  if (!dialog.open) dialog.showModal()
  readAnew()
}

function readAnew() {
  cursor = null
  list.replaceChildren()
  more.hidden = true
  status.textContent = "Reading the list …"
  return readPage()
}

/** Returns the first line that it has added. */
async function readPage() {
  reading.abort()
  reading = new AbortController()
  const { signal } = reading
  problem.textContent = ""
  try {
    const query = { limit: PAGE, cursor, owner: (user().isAdmin && chosenAccount()) || "*" }
    const page = /** @type {{ items: HiddenFile[], next_cursor: string | null }} */ (await service.read("api/v1/hidden-files", { query, signal }))
    const lines = page.items.map(line)
    list.append(...lines)
    cursor = page.next_cursor
    Object.assign(more, { hidden: !cursor, textContent: "Show more" })
    status.textContent = list.childElementCount ? "" : "No file is hidden."
    return lines[0]
  } catch (/** @type {any} */ error) {
    if (signal.aborted) return undefined
    status.textContent = ""
    problem.textContent = `The files can't be listed. ${error.message}`
    Object.assign(more, { hidden: false, textContent: "Try again" })
    return undefined
  }
}

const nameOf = (/** @type {HiddenFile} */ { filename, key }) => filename ?? key ?? "A deleted picture"

/**
 * @param {HiddenFile} file
 * @returns {HTMLElement}
 */
function line(file) {
  const { image_id, key, reason, created_at, owner, binds_all, may_lift } = file
  const facts = [
    key && key !== nameOf(file) && make("span", {}, "Path ", make("bdi", {}, key)),
    created_at && make("time", { dateTime: created_at }, when({ created_at })),
    (user().isAdmin || owner !== user().id) && (owner ? make("span", {}, "Account ", nameTag(owner)) : make("span", {}, "An erased account")),
    binds_all && make("span", {}, may_lift ? "Taken down by an admin" : "Taken down by an admin, so only an admin can lift it"),
    make("span", { title: image_id }, `Picture ${shortId(image_id)}`),
  ]
  const words = make("div", {}, make("strong", {}, make("bdi", {}, nameOf(file))), reason && make("p", { dir: "auto" }, reason), make("small", {}, ...facts))
  const lifter = may_lift && button("Lift", () => lift(file), { className: "changes", ariaLabel: `Lift: ${nameOf(file)}` })
  return make("li", { tabIndex: -1 }, words, lifter)
}

/** @param {HiddenFile} file */
async function lift(file) {
  const question = `Allow the file of “${nameOf(file)}” again?`
  const warning = "It can then be uploaded or restored, and a source that has it shows it again."
  if (!(await mayChange([file], { question, answer: "Lift", warning }))) return
  problem.textContent = status.textContent = ""
  let outcome = "Somebody has lifted this already."
  try {
    const { still_refused_by } = /** @type {HiddenFile} */ (await service.read(`api/v1/hidden-files/${file.image_id}`, { method: "DELETE" }))
    outcome = `The file of “${nameOf(file)}” ${still_refused_by ? STILL_REFUSED[still_refused_by] : ALLOWED}`
  } catch (/** @type {any} */ error) {
    if (error.status !== 404) {
      problem.textContent = `Not lifted: ${error.message}`
      return
    }
  }
  // The account's other lines of the same file have gone with it.
  await readAnew()
  status.textContent = outcome
  status.focus()
}
