// The picture that is opened, and what the user has changed but the service doesn't have yet. Such a draft belongs to its picture,
// and stays until it is saved, whichever picture is opened meanwhile.

import { mayChange } from "./accounts.js"
import { patient, service } from "./api.js"
import { say } from "./dom.js"
import { recount } from "./filter.js"
import { retag, update } from "./list.js"
import { altOf } from "./snippets.js"
import { typedWindow } from "./window-draft.js"
import { typedTags } from "./words.js"

const NO_SLASH = "A name can't contain / or \\."
const ASKED_ONCE = "You are asked only once while it is open."
export const LABELS = ["filename", "alt", "focus", "tag"]
const FIELDS = [...LABELS, "window"]

// By id: `{filename, alt, focus, tag, window}`, of which any may be missing.
const drafts = new Map()
// By id, the picture that a draft belongs to.
const drafted = new Map()
// By id, and then by field, why it isn't saved.
const problems = new Map()
// By id, a promise of whether the picture may be changed. A yes lasts until the picture is opened anew.
const consents = new Map()
const listeners = []
// As the service has it.
let stored = null
let saving = Promise.resolve()
let changes = 0

// With its draft. Null while the dialog is closed.
export let image = null

// `listener` gets the image, and whether it was opened just now.
export const onShow = (listener) => listeners.push(listener)

export const draftOf = (id) => drafts.get(id)

// Why these fields of its draft couldn't be saved.
export const problemOf = (id, names = LABELS) => names.map((name) => problems.get(id)?.[name]).find(Boolean)

export function show(found) {
  const isNew = found?.id !== stored?.id
  if (isNew && stored) save(stored.id)
  stored = image = found
  if (!found) return
  if (isNew) consents.delete(found.id)
  const { filename, alt = altOf(found), focus = found.focus } = drafts.get(found.id) ?? {}
  image = { ...found, filename: filename?.trim() || found.filename, focus, metadata: { ...found.metadata, alt } }
  for (const listener of listeners) listener(image, isNew)
}

export const storedImage = () => stored

async function mayEdit(picture, { question = `Change “${picture.filename}”?`, answer = "Change it", effect = "" } = {}) {
  const { id } = picture
  if (!consents.has(id)) consents.set(id, mayChange([picture], { question, answer, effect: `${effect} ${ASKED_ONCE}`.trim() }))
  const isAgreed = await consents.get(id)
  if (!isAgreed) consents.delete(id)
  return isAgreed
}

/**
 * Returns whether the opened picture may be changed, and is still open. For another account's picture, it asks until the answer is yes.
 * @param {{ question?: string, answer?: string, effect?: string }} [words] As for `mayChange`.
 * @returns {Promise<boolean>}
 */
export async function mayChangeOpened(words) {
  const opened = stored
  return (await mayEdit(opened, words)) && stored?.id === opened.id
}

export async function refresh(id) {
  const before = changes
  const found = await service.get(id)
  // A change, or the response to a later request, may have overtaken this response.
  if (changes !== before) return refresh(id)
  changes += 1
  if (stored?.id === id) show(found)
  update(found)
}

// Finds out whether somebody else has trashed or moved the opened picture, or changed its window.
export async function recheckOpened() {
  if (!stored) return
  const found = await service.get(stored.id)
  if (found.id !== stored?.id) return
  if (["trashed", "key", "public_from", "public_until", "hold", "private"].some((name) => found[name] !== stored[name])) await refresh(found.id)
}

export function edit(fields) {
  drafts.set(stored.id, { ...drafts.get(stored.id), ...fields })
  drafted.set(stored.id, stored)
  show(stored)
}

export function discard(id, names = FIELDS) {
  for (const name of names) {
    delete drafts.get(id)?.[name]
    delete problems.get(id)?.[name]
  }
  if (!Object.keys(drafts.get(id) ?? {}).length) for (const byId of [drafts, drafted, problems]) byId.delete(id)
  if (stored?.id === id) show(stored)
}

// One after the other, so that the last change wins.
function inTurn(action) {
  const done = saving.then(action)
  saving = done.catch(() => {})
  return done
}

function changed(found) {
  changes += 1
  if (stored?.id === found.id) stored = found
}

export const removeTag = (of, tag) =>
  inTurn(async () => {
    if (!(await mayEdit(of))) return
    changed((await retag(of, [tag], false)).image)
    show(stored)
  })

// Saves these fields of the picture's draft, by default all. It never throws: `problemOf` says what went wrong.
// If an admin decides not to change another account's picture, its whole draft is discarded.
export const save = (id, names = FIELDS) =>
  inTurn(async () => {
    if (!drafts.has(id)) return
    const wanted = names.filter((each) => each in drafts.get(id))
    if (wanted.length && !(await mayEdit(drafted.get(id)))) return discard(id)
    let problem
    // One at a time, because a name that is refused must not hold up the alt text.
    for (const name of wanted) {
      const error = await saveField(id, name).then(() => null, (thrown) => thrown)
      problems.set(id, { ...problems.get(id), [name]: error?.message })
      problem = error ?? problem
    }
    if (problem?.status === 404 || !Object.keys(drafts.get(id) ?? {}).length) return discard(id)
    if (stored?.id === id) show(stored)
    else if (problem) say(`A change isn't saved: ${problem.message} It is still there when you open that picture again.`)
  })

async function saveField(id, name) {
  const value = drafts.get(id)?.[name]
  if (value === undefined) return
  const text = typeof value === "string" ? value.trim() : null
  if (name === "filename" && /[/\\]/.test(text)) throw new Error(NO_SLASH)
  const window = name === "window" && (await typedWindow(stored?.id === id ? stored : drafted.get(id), value))
  const patch = { filename: text && { filename: text }, alt: { metadata: { alt: text || null } }, focus: { focus: value }, window }[name]
  if (patch) {
    const found = await patient.update(id, patch)
    changed(found)
    update(found)
    if (window) recount()
  } else if (name === "tag" && text) {
    changed((await retag({ id }, typedTags(text), true)).image)
  }
  // Somebody may have typed on.
  if (drafts.get(id)?.[name] === value) delete drafts.get(id)[name]
}

// A phone may close a page in the background without a word. A tag that is half typed can wait.
document.addEventListener("visibilitychange", () => document.hidden && stored && save(stored.id, ["filename", "alt", "focus"]))
addEventListener("online", () => [...drafts.keys()].forEach((id) => save(id)))
addEventListener("beforeunload", (event) => {
  for (const id of drafts.keys()) {
    save(id)
    event.preventDefault()
  }
})
