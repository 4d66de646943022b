// The dialog in which one picks a folder, or types a new one.

import { service } from "./api.js"
import { answerOf, find, icon, make, refill } from "./dom.js"
import { chosenAccount, folderOf, nameOf, subfolders, typedFolder } from "./folders.js"

const MAX_LISTED = 200

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {string} start The folder that the field has at first.
 * @property {string} note
 * @property {string} [moved] The folder that is to be renamed or moved, if it isn't pictures that move.
 * @property {string} [owner] Whose folders are listed. By default, those of the tree.
 */

const dialog = /** @type {HTMLDialogElement} */ (find("move-dialog"))
const input = /** @type {HTMLInputElement} */ (find("move-folder"))
const [title, note, problem, choices] = ["title", "note", "problem", "choices"].map((id) => /** @type {HTMLElement} */ (find(`move-${id}`)))

/** @type {Question} */
let question
// The folder that the page itself put into the field. It is taken as it is, because programs make names that nobody may type.
let picked = ""
/** @type {Map<string, Promise<string[]>>} */
const levels = new Map()

/**
 * Returns the folder with its last slash, "" for the top, or null if the user cancels.
 * @param {Question} asked
 */
export async function askForFolder(asked) {
  question = asked
  levels.clear()
  title.textContent = asked.title
  note.textContent = asked.note
  choices.replaceChildren()
  pick(asked.start)
  const answer = answerOf(dialog)
  input.setSelectionRange(asked.moved ? folderOf(input.value).length : input.value.length, input.value.length)
  return (await answer) ? chosen() : null
}

/** @param {string} folder */
const textOf = (folder) => (question.moved ? folder.slice(0, -1) : folder)

/** @param {string} folder */
function pick(folder) {
  picked = folder
  input.value = textOf(folder)
  showChoices()
}

// Throws an error that says why the text can't be used.
function chosen() {
  const { moved } = question
  const folder = input.value === textOf(picked) ? picked : typedFolder(input.value)
  if (moved && folder === moved) throw new Error("Type another name, or pick another folder.")
  if (moved && folder.startsWith(moved)) throw new Error("A folder can't move into itself.")
  return folder
}

input.oninput = showChoices
dialog.onsubmit = (event) => {
  try {
    chosen()
  } catch (error) {
    event.preventDefault()
    problem.textContent = /** @type {Error} */ (error).message
    input.focus()
  }
}

// Lists the folders at the level that the field names. A folder that moves keeps its name when one of them is picked.
async function showChoices() {
  problem.textContent = ""
  const { moved } = question
  const text = input.value
  const level = folderOf(text)
  const name = text.slice(level.length)
  const found = await levelOf(level)
  if (text !== input.value) return
  const fitting = found.filter((each) => (moved ? each !== moved : each.toLowerCase().startsWith(text.toLowerCase())))
  /** @type {(folder: string, drawing: string) => HTMLElement} */
  const choice = (folder, drawing) => {
    const onclick = () => {
      // The button is about to go.
      choices.focus()
      pick(moved ? `${folder}${name || nameOf(moved)}/` : folder)
    }
    const ariaLabel = drawing === "folder" ? null : `Up to ${nameOf(folder)}`
    return make("button", { type: "button", className: "plain", onclick, ariaLabel, "data-name": folder + name }, icon(drawing), make("bdi", {}, nameOf(folder)))
  }
  const up = level ? [choice(folderOf(level.slice(0, -1)), "previous")] : []
  refill(choices, [...up, ...fitting.map((each) => choice(each, "folder"))])
}

/** @param {string} folder */
function levelOf(folder) {
  // Without a list, one can still type.
  const level = levels.get(folder) ?? readLevel(folder).catch(() => [])
  levels.set(folder, level)
  return level
}

/** @param {string} folder */
async function readLevel(folder) {
  const { owner = chosenAccount() } = question
  const found = new Set(owner !== chosenAccount() ? [] : subfolders(folder).filter((each) => folderOf(each.slice(0, -1)) === folder))
  for await (const { key_prefix } of service.folders({ ...(folder && { keyPrefix: folder }), ...(owner && { owner }) })) {
    if (found.add(key_prefix).size >= MAX_LISTED) break
  }
  return [...found].sort(new Intl.Collator(undefined, { numeric: true }).compare)
}
