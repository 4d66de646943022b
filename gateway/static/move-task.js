// Gives pictures their new keys, a few at a time, and reports what happened. No picture ever overwrites another.

import { numbered } from "./clashes.js"
import { change, changeUnless } from "./conditional-changes.js"
import { refresh, storedImage } from "./detail-state.js"
import { find, say } from "./dom.js"
import { filter } from "./filter.js"
import { folderOf, rereadFolders } from "./folders.js"
import { holdChanges, showOrHold } from "./held-changes.js"
import { forget, update } from "./list.js"
import { limited } from "./pacing.js"
import { Report } from "./report.js"
import { matches } from "./search.js"
import { list } from "./tiles.js"
import { forgetUndo, rememberUndo } from "./undo.js"
import { isEarlier, isReplacing } from "./versions.js"
import { outOf, plural } from "./words.js"

/**
 * @typedef {import("./client/index.js").Image} Image
 * @typedef {{ image: Image, key: string, filename: string }} Move A picture, and the key and name that it shall have.
 * @typedef {Error & { status?: number, slug?: string }} Failure
 */

/**
 * @typedef {object} Options
 * @property {string} where For the report: "to kitchen", say.
 * @property {{ from: string, to: string }} [renamed] The key prefixes of a folder that is renamed as a whole.
 * @property {boolean} [isUndo]
 * @property {() => void} [onMoved] Called if every picture has moved.
 * @property {() => void} [onUndone] Called if every picture has moved back.
 */

// A browser sends no more to one server at once.
const AT_ONCE = 6
const PATHS_CHANGED = "Paths have changed. Links under /i/ keep working."

const report = new Report("Moving")
let isRunning = false

addEventListener("beforeunload", (event) => isRunning && event.preventDefault())

// Says so if pictures are being moved.
export function isBusy() {
  if (isRunning) say("One moment: pictures are still being moved.")
  return isRunning
}

/**
 * The last part of its key. A picture without a key gets its name.
 * @param {Image} image
 */
export const lastPartOf = ({ key, filename }) => key?.slice(folderOf(key).length) || filename

/** @param {Image} image */
function whyNotMoved(image) {
  if (image.is_copy) return "It is a source's copy. Move the file at its origin."
  if (isEarlier(image)) return "It is an earlier version, and follows the picture that replaced it."
  return isReplacing(image) && "It is about to replace another picture."
}

/**
 * Says why Undo must leave a picture where it is now.
 * @param {Move} move
 * @param {Image} now
 */
function whyNotMovedBack({ image, key }, now) {
  if (now.trashed) return "It is in the trash. Restore it, and try again."
  // It is back already if only the response to an earlier attempt was lost.
  return now.key !== image.key && now.key !== key && "It was moved or replaced meanwhile."
}

/**
 * Somebody may have trashed a picture since it was listed. It then gets its new key when it is restored.
 * @param {Image} image
 */
const keyOf = ({ key, trashed_key }) => key ?? trashed_key

/**
 * Each owner has keys of their own.
 * @param {Image} image
 * @param {string | null} key
 */
const placeOf = ({ owner }, key) => JSON.stringify([owner, key])

/**
 * @param {Move[]} moves
 * @param {Options} options
 */
export const moveAll = (moves, options) => new MoveTask(moves, options).run()

class MoveTask {
  /** @type {Map<Move, Image>} */
  #moved = new Map()
  /** @type {Map<Move, string>} */
  #failed = new Map()
  #isStopped = false
  #moves
  #options
  // The places that this task has planned or tried, which a numbered picture must leave alone.
  #wanted

  /**
   * @param {Move[]} moves
   * @param {Options} options
   */
  constructor(moves, options) {
    this.#moves = moves
    this.#options = options
    this.#wanted = new Set(moves.map(({ image, key }) => placeOf(image, key)))
  }

  // Moves those that haven't moved yet. The report and Undo cover all runs.
  async run() {
    if (isBusy()) return
    isRunning = true
    this.#isStopped = false
    this.#failed.clear()
    if (!this.#options.isUndo) rememberUndo(this.#undo)
    const images = this.#moves.map(({ image }) => image)
    await holdChanges(images, () => this.#moveRest()).finally(() => {
      isRunning = false
    })
    rereadFolders()
    this.#showEnd()
  }

  #undo = async () => {
    if (isBusy()) return
    forgetUndo(this.#undo)
    const back = [...this.#moved].map(([{ image: old }, image]) => ({ image, key: old.key ?? old.filename, filename: old.filename }))
    if (back.length) await moveAll(back, { where: "back", isUndo: true, onMoved: this.#options.onUndone })
    else say("No picture was moved.")
  }

  #left() {
    return this.#moves.filter((move) => !this.#moved.has(move))
  }

  async #moveRest() {
    const inTurn = limited(AT_ONCE)
    // When "a/b/" becomes "a/", "a/b/x" must have left before "a/b/b/x" takes its place.
    const leaving = new Map()
    // Of the pictures that want one place, the first gets it, whichever request would be faster.
    const arriving = new Map()
    const direction = this.#options.isUndo ? -1 : 1
    const ordered = this.#left().toSorted((a, b) => direction * (a.key.length - b.key.length))
    const steps = ordered.map((move) => {
      const place = placeOf(move.image, move.key)
      const before = [leaving.get(place), arriving.get(place)]
      const step = inTurn(() => Promise.all(before).then(() => this.#step(move)))
      if (!arriving.has(place)) arriving.set(place, step)
      leaving.set(placeOf(move.image, move.image.key), step)
      return step
    })
    await Promise.all(steps)
  }

  /** @param {Move} move */
  async #step(move) {
    if (this.#isStopped) return
    const [count, total] = [this.#moved.size + this.#failed.size, this.#moves.length]
    report.running(`Moving ${outOf(count + 1, total)}`, this.#failed.size ? `${this.#failed.size} failed` : "", count / total, () => {
      this.#isStopped = true
    })
    const reason = whyNotMoved(move.image)
    if (reason) return void this.#failed.set(move, reason)
    try {
      const image = await this.#send(move)
      this.#moved.set(move, image)
      show(image)
    } catch (error) {
      const { status, message } = /** @type {Failure} */ (error)
      this.#failed.set(move, message)
      // The client has already waited and tried again, so the others would fail too.
      this.#isStopped ||= !status || status === 429 || status >= 500
    }
  }

  /** @param {Move} move */
  async #send(move) {
    const { image, key, filename } = move
    const folder = folderOf(key)
    const name = key.slice(folder.length)
    let wanted = { key, filename }
    for (let number = 2; ; ) {
      try {
        return await this.#change(move, wanted.filename === image.filename ? { key: wanted.key } : wanted)
      } catch (error) {
        if (/** @type {Failure} */ (error).slug !== "key-taken") throw error
      }
      while (this.#wanted.has(placeOf(image, folder + numbered(name, number)))) number += 1
      // A name that somebody has chosen stays.
      wanted = { key: folder + numbered(name, number), filename: filename === name ? numbered(name, number) : filename }
      this.#wanted.add(placeOf(image, wanted.key))
    }
  }

  /**
   * Undo may come much later, when somebody else has changed the picture.
   * @param {Move} move
   * @param {{ key: string, filename?: string }} changes
   */
  #change(move, changes) {
    if (!this.#options.isUndo) return change(move.image, changes)
    return changeUnless(move.image, changes, (now) => whyNotMovedBack(move, now))
  }

  #showEnd() {
    const { where, isUndo, onMoved } = this.#options
    const left = this.#left()
    const renamed = [...this.#moved].filter(([{ key }, image]) => key !== keyOf(image))
    const untried = left.length - this.#failed.size
    const title = `${left.length ? outOf(this.#moved.size, this.#moves.length) : plural(this.#moved.size, "picture")} moved ${where}`
    const counts = [this.#failed.size && `${this.#failed.size} failed.`, untried && `${untried} not tried.`, this.#moved.size && PATHS_CHANGED]
    const lists = [
      { title: "Failed", lines: [...this.#failed].map(([{ image }, reason]) => [folderOf(image.key ?? "") + image.filename, reason]) },
      { title: "Name taken, both kept", lines: renamed.map(([{ filename }, image]) => [filename, `Its path is now ${keyOf(image)}`]) },
    ]
    const actions = [
      left.some(({ image }) => !whyNotMoved(image)) && ["Try again", () => this.run()],
      this.#moved.size > 0 && !isUndo && ["Undo", this.#undo],
    ]
    report.ended(title, counts.filter(Boolean).join(" "), lists)
    report.offer(actions.filter(Boolean))
    // An opened picture covers the report.
    if (find("detail")?.matches("[open]")) say([`${title}.`, ...lists.flatMap(({ lines }) => lines.slice(0, 1).map(([, text]) => text))].join(" "))
    if (!left.length) onMoved?.()
  }
}

/** @param {Image} image */
function show(image) {
  if (storedImage()?.id === image.id) refresh(image.id).catch(() => {})
  showOrHold(image.id, () => showInList(image))
}

/** @param {Image} image */
function showInList(image) {
  if (!matches(image, filter())) return forget(image.id)
  update(image)
  // It leaves the selection, or the next move would take it along.
  list?.dispatchEvent(new CustomEvent("gone", { detail: image.id }))
}
