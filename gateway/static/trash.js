// Puts pictures into the trash, and gets them back. That isn't final, so only an admin is asked.

import { mayChange, mayTrash } from "./accounts.js"
import { patient, service, undoable } from "./api.js"
import { each } from "./bulk.js"
import { numbered } from "./clashes.js"
import { changeUnless } from "./conditional-changes.js"
import { named } from "./deleting.js"
import { find, say } from "./dom.js"
import { recount } from "./filter.js"
import { folderOf, rereadFolders } from "./folders.js"
import { openHiddenFiles } from "./hidden-files.js"
import { forget, rowOf, update } from "./list.js"
import { Unconfirmed, outcomeOf } from "./lost-responses.js"
import { notify } from "./notice.js"
import { recheckList } from "./recheck.js"
import { takeDown } from "./takedown.js"
import { focusTiles, keepPlace } from "./tiles.js"
import { forgetUndo, rememberUndo, undo } from "./undo.js"
import { followRenames, whereAre } from "./whereabouts.js"

/**
 * @typedef {import("./client/index.js").Image} Image
 * @typedef {import("./client/index.js").Client} Client
 * @typedef {import("./whereabouts.js").Follow} Follow
 */

/**
 * What a restore has done.
 * @typedef {object} Outcome
 * @property {Map<Image, Image>} restored Each picture as it was asked for, and as it is now.
 * @property {Image[]} renamed Those that got a number, as they are now.
 * @property {Image[]} hidden
 * @property {Image[]} gone
 */

const MAX_NUMBER = 100
const FILE_IS_HIDDEN = "Its file was taken down or hidden. Lift that in Hidden files, and then restore it."
const IS_RESTORED = "Somebody has restored this version meanwhile."

const are = (/** @type {Image[]} */ images) => `${named(images)} ${images.length === 1 ? "is" : "are"}`

/**
 * Returns whether all are gone from the library. A source's copy would be fetched again, so the user is asked to take those down.
 * @param {Image[]} images
 * @param {string} [warning] With one, the user is always asked first.
 */
export async function moveToTrash(images, warning = "") {
  const [uploads, copies] = [images.filter(({ is_copy }) => !is_copy), images.filter(({ is_copy }) => is_copy)]
  if (!(await mayTrash(uploads, warning))) return false
  keepPlace(images)
  const deletion = new Deletion(trashAll(uploads))
  const trashed = await deletion.announce()
  const isDone = !deletion.isWithdrawn && trashed.length === uploads.length && (!copies.length || (await takeDown(copies)))
  finish(trashed)
  return isDone
}

/**
 * For an opened picture, whose dialog covers the page's reports. Returns what its Undo calls, or null if the user cancels.
 * Throws if the picture isn't trashed.
 * @param {Image} image
 * @param {() => void} onUndone
 */
export async function trashReplaced(image, onUndone) {
  if (!(await mayTrash([image]))) return null
  await trashOne(image)
  const deletion = new Deletion(Promise.resolve({ trashed: [image], unconfirmed: [] }), onUndone)
  finish(await deletion.announce())
  return deletion.undo
}

/** @param {Image[]} images */
async function trashAll(images) {
  /** @type {Image[]} */
  const unconfirmed = []
  const trashed = await each(images, "Moving to the trash:", "moved to the trash", (image) =>
    trashOne(image).catch((error) => {
      if (error instanceof Unconfirmed) unconfirmed.push(image)
      throw error
    }),
  )
  return { trashed, unconfirmed }
}

/** @param {Image} image */
async function trashOne(image) {
  // Once it is restored, an earlier version is the current picture, and would take all versions along.
  const whyNot = (/** @type {Image} */ now) => !now.former_key && !now.trashed && IS_RESTORED
  try {
    const trashing = image.former_key ? changeUnless(image, { trashed: true }, whyNot) : undoable.trash(image)
    update(await outcomeOf(trashing, () => service.get(image), (now) => now.trashed))
  } catch (/** @type {any} */ error) {
    if (error.status === 404) forget(image.id)
    throw error
  }
}

// Pictures that go to the trash together, as one step of Undo. It can be undone while it still runs.
class Deletion {
  // Whether the user has asked to undo it.
  isWithdrawn = false
  #follow = followRenames()
  #trashing
  // What Undo has yet to restore. Restoring does no harm to a picture whose deletion never arrived.
  #inTrash
  #onUndone

  /**
   * @param {ReturnType<typeof trashAll>} trashing
   * @param {() => void} [onUndone]
   */
  constructor(trashing, onUndone) {
    this.#trashing = trashing
    this.#inTrash = trashing.then(({ trashed, unconfirmed }) => [...trashed, ...unconfirmed])
    this.#onUndone = onUndone
    rememberUndo(this.#takeBack)
  }

  undo = () => undo(this.#takeBack)

  // Returns the pictures that are trashed, once it has ended.
  async announce() {
    const { trashed, unconfirmed } = await this.#trashing
    const sentences = [trashed.length && `${are(trashed)} in the trash.`, unconfirmed.length && `${named(unconfirmed)} may be in the trash.`]
    const words = sentences.filter(Boolean).join(" ")
    if (!words) forgetUndo(this.#takeBack)
    else if (!this.isWithdrawn) notify(words, ["Undo", this.undo])
    return trashed
  }

  #takeBack = async () => {
    this.isWithdrawn = true
    const images = await this.#inTrash
    if (!images.length) return true
    const outcome = await restoreAll(images, this.#follow, undoable)
    const left = images.filter((image) => !outcome.restored.has(image) && !outcome.gone.includes(image))
    this.#inTrash = Promise.resolve(left)
    const failed = left.filter((image) => !outcome.hidden.includes(image))
    if (failed.length) notify(`${saidOf(outcome)} ${are(failed)} still in the trash.`.trim(), ["Undo", this.undo])
    else tell(outcome)
    finish([...outcome.restored.values()])
    rowOf(images[0].id)?.focus()
    if (outcome.restored.size === images.length) this.#onUndone?.()
    // An opened picture covers the notice and the report.
    else if (find("detail")?.matches("[open]")) say(saidOf(outcome) || `${are(left)} still in the trash.`)
    return !left.length
  }
}

/** @param {Image[]} images */
export async function restore(images) {
  if (!(await mayChange(images, { question: `Restore ${named(images)}?`, answer: "Restore", effect: "Their links work again." }))) return
  const outcome = await restoreAll(images, followRenames(), patient)
  tell(outcome)
  finish([...outcome.restored.values()])
}

/**
 * @param {Image[]} images
 * @param {Follow} follow
 * @param {Client} client
 */
async function restoreAll(images, follow, client) {
  /** @type {Outcome} */
  const outcome = { restored: new Map(), renamed: [], hidden: [], gone: [] }
  keepPlace(images)
  await each(images, "Restoring", "restored", async (image) => {
    try {
      const restoring = restoreOne(image, follow, client).catch(async (error) => {
        if (error.slug !== "key-taken") throw error
        const beside = await restoreBeside(await client.get(image), follow, client)
        outcome.renamed.push(beside)
        return beside
      })
      const restored = await outcomeOf(restoring, () => service.get(image), (now) => !now.trashed)
      outcome.restored.set(image, restored)
      update(restored)
    } catch (/** @type {any} */ error) {
      if (error.status === 404) outcome.gone.push(image)
      if (error.slug !== "hidden-file") throw error
      outcome.hidden.push(image)
      throw new Error(FILE_IS_HIDDEN, { cause: error })
    }
  })
  return outcome
}

/**
 * @param {Image} image as it was before its deletion, or in the trash
 * @param {Follow} follow
 * @param {Client} client
 */
function restoreOne(image, follow, client) {
  const { owner, key } = image
  if (!key || follow(owner, key) === key) return client.restore(image)
  // If somebody else has restored it, it stays where it is.
  return client.update(image, ({ trashed_key }) => ({ trashed: false, ...(trashed_key && { key: follow(owner, trashed_key) }) }))
}

/**
 * Restores a picture whose key another has taken, under the first numbered name that is free.
 * @param {Image} image
 * @param {Follow} follow
 * @param {Client} client
 */
async function restoreBeside(image, follow, client) {
  // Somebody else has restored it.
  if (!image.trashed_key) return image
  const old = follow(image.owner, image.trashed_key)
  const folder = folderOf(old)
  for (let number = 2; ; number++) {
    try {
      const key = folder + numbered(old.slice(folder.length), number)
      return await client.update(image, { trashed: false, key, filename: numbered(image.filename, number) })
    } catch (/** @type {any} */ error) {
      if (error.slug !== "key-taken" || number === MAX_NUMBER) throw error
    }
  }
}

/** @param {Outcome} outcome */
function tell(outcome) {
  const words = saidOf(outcome)
  if (words) notify(words, outcome.hidden.length ? ["Open hidden files", openHiddenFiles] : undefined)
}

/** @param {Outcome} outcome */
function saidOf({ restored, renamed, hidden, gone }) {
  const sentences = [
    restored.size && saidOfRestored([...restored.keys()], renamed),
    whereAre([...restored.values()].map(({ key }) => key ?? "")),
    hidden.length && `${are(hidden)} taken down or hidden, and can't be restored yet.`,
    gone.length && `${are(gone)} deleted for good, and can't be restored.`,
  ]
  return sentences.filter(Boolean).join(" ")
}

/**
 * @param {Image[]} restored
 * @param {Image[]} renamed
 */
function saidOfRestored(restored, renamed) {
  if (!renamed.length) return `${are(restored)} restored.`
  const first = named(renamed.slice(0, 1))
  if (restored.length === 1) return `${are(restored)} restored as ${first}, because another picture has its name now.`
  const which = renamed.length === 1 ? `One name was taken, so that picture is now ${first}` : `${renamed.length} names were taken, so those got a number, as in ${first}`
  return `${are(restored)} restored. ${which}.`
}

/**
 * For a picture that can't be opened, because it is in the trash.
 * @param {Image} image
 * @param {boolean} mayRestore
 */
export function sayTrashed(image, mayRestore) {
  notify(`${are([image])} in the trash.`, mayRestore ? ["Restore", () => restore([image])] : undefined)
}

/** @param {Image[]} changed */
function finish(changed) {
  // Their earlier versions have followed them. If this fails, the next periodic check corrects the list.
  if (changed.some(({ replaces }) => replaces)) recheckList().catch(() => {})
  recount()
  rereadFolders()
  focusTiles({ onlyIfLost: true })
}
