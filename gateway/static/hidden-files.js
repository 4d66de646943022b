// The files that an account refuses, after `hide` or a takedown. Each can be lifted.

import { mayChange } from "./accounts.js"
import { service } from "./api.js"
import { button, find, make } from "./dom.js"
import { chosenAccount } from "./folders.js"
import { nameTag } from "./names.js"
import { user } from "./session.js"
import { when } from "./words.js"

/** @typedef {import("./client/index.js").HiddenFile} HiddenFile */

const PAGE = 50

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
  cursor = null
  list.replaceChildren()
  more.hidden = true
  status.textContent = "Reading the list …"
  if (!dialog.open) dialog.showModal()
  readPage()
}

/** Returns the first line that it has added. */
async function readPage() {
  reading.abort()
  reading = new AbortController()
  const { signal } = reading
  problem.textContent = ""
  try {
    const query = { limit: PAGE, cursor, owner: user().isAdmin ? chosenAccount() || "*" : null }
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

const nameOf = (/** @type {HiddenFile} */ { key, image_id }) => key ?? `Picture ${image_id}`

/**
 * @param {HiddenFile} file
 * @returns {HTMLElement}
 */
function line(file) {
  const { reason, created_at, owner, binds_all } = file
  const facts = [
    created_at && make("time", { dateTime: created_at }, when({ created_at })),
    user().isAdmin && (owner ? make("span", {}, "Account ", nameTag(owner)) : make("span", {}, "An erased account")),
    binds_all && make("span", {}, "Taken down by an admin"),
  ]
  const words = make("div", {}, make("strong", {}, make("bdi", {}, nameOf(file))), reason && make("p", { dir: "auto" }, reason), make("small", {}, ...facts))
  const lifter = button("Lift", () => lift(file, item), { className: "changes", ariaLabel: `Lift: ${nameOf(file)}` })
  const item = make("li", { tabIndex: -1 }, words, lifter)
  return item
}

/**
 * @param {HiddenFile} file
 * @param {HTMLElement} item
 */
async function lift(file, item) {
  const question = `Allow the file of “${nameOf(file)}” again?`
  const warning = "It can then be uploaded or restored, and a source that has it shows it again."
  if (!(await mayChange([file], { question, answer: "Lift", warning }))) return
  problem.textContent = status.textContent = ""
  try {
    await service.allowFile(file.image_id)
  } catch (/** @type {any} */ error) {
    // With 404, somebody else has lifted it.
    if (error.status !== 404) {
      problem.textContent = `Not lifted: ${error.message}`
      return
    }
  }
  item.remove()
  status.textContent = `The file of “${nameOf(file)}” is allowed again. A picture in the trash stays there until you restore it.`
  status.focus()
}
