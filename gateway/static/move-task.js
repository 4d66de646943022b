// Gives pictures their new keys, a few at a time, and reports what happened. No picture ever overwrites another.

import { service } from "./api.js"
import { withoutUploads } from "./batch.js"
import { numbered } from "./clashes.js"
import { change, changeUnless } from "./conditional-changes.js"
import { refresh, storedImage } from "./detail-state.js"
import { find, say } from "./dom.js"
import { filter } from "./filter.js"
import { folderOf, rereadFolders } from "./folders.js"
import { holdChanges, showOrHold } from "./held-changes.js"
import { forget, update } from "./list.js"
import { Unconfirmed, outcomeOf } from "./lost-responses.js"
import { limited } from "./pacing.js"
import { Report } from "./report.js"
import { matches } from "./search.js"
import { list } from "./tiles.js"
import { rememberUndo, undo } from "./undo.js"
import { isEarlier, isReplacing } from "./versions.js"
import { followRenames, forgetRename, rememberRename, theFolder } from "./whereabouts.js"
import { outOf, plural } from "./words.js"

/**
 * @typedef {import("./client/index.js").Image} Image
 * @typedef {{ image: Image, key: string, filename: string }} Move A picture, and the key and name that it shall have.
 * @typedef {Error & { status?: number, slug?: string, now?: Image }} Failure
 */

/**
 * @typedef {object} Options
 * @property {string} where For the report: "to kitchen", say.
 * @property {{ from: string, to: string }} [renamed] The key prefixes of a folder that is renamed as a whole.
 * @property {import("./undo.js").Step} [undoes] The step that this task takes back.
 * @property {() => void} [onMoved] Called if every picture has moved.
 * @property {() => void} [onUndone] Called if every picture that can has moved back.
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
  if (now.trashed && !image.trashed) return "It is in the trash. Restore it, and try again."
  // It is back already if only the response to an earlier attempt was lost.
  return keyOf(now) !== keyOf(image) && keyOf(now) !== key && "It was moved or replaced meanwhile."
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
  /**
   * The moves that may have happened, each with its picture as it would be then.
   * @type {Map<Move, Image>}
   */
  #unconfirmed = new Map()
  /**
   * The failed moves for which another attempt would fail too.
   * @type {Set<Move>}
   */
  #hopeless = new Set()
  /** @type {import("./whereabouts.js").Follow | undefined} */
  #follow
  #isStopped = false
  #rename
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
    this.#rename = options.renamed && moves[0] && { owner: moves[0].image.owner, ...options.renamed }
    this.#wanted = new Set(moves.map(({ image, key }) => placeOf(image, key)))
  }

  // Moves those that haven't moved yet. The report and Undo cover all runs.
  async run() {
    if (isBusy()) return
    // Files that are on their way into a renamed folder would bring it back.
    await (this.#rename ? withoutUploads(this.#rename.from, () => this.#runOnce()) : this.#runOnce())
  }

  async #runOnce() {
    isRunning = true
    this.#isStopped = false
    this.#failed.clear()
    const isUndo = Boolean(this.#options.undoes)
    if (!isUndo) this.#remember()
    const images = this.#moves.map(({ image }) => image)
    let whatStays = ""
    try {
      await holdChanges(images, () => this.#moveRest())
      if (isUndo && !this.#left().length) whatStays = await this.#whatStays()
    } finally {
      isRunning = false
    }
    if (this.#rename && !this.#moved.size) forgetRename(this.#rename)
    rereadFolders()
    this.#showEnd(whatStays)
  }

  #remember() {
    rememberUndo(this.#takeBack)
    if (this.#rename) rememberRename(this.#rename)
    // Only now, so that the way back doesn't follow this task's own rename.
    this.#follow ??= followRenames()
  }

  #toTakeBack() {
    return new Map([...this.#moved, ...this.#unconfirmed])
  }

  #takeBack = async () => {
    if (isBusy()) return false
    if (!this.#toTakeBack().size) {
      say("No picture was moved.")
      return true
    }
    const { renamed, onUndone } = this.#options
    const waysBack = new Map([...this.#toTakeBack()].map(([move, now]) => [move, this.#wayBack(move.image, now)]))
    const reversed = renamed && { from: renamed.to, to: renamed.from }
    const back = new MoveTask([...waysBack.values()], { where: "back", undoes: this.#takeBack, renamed: reversed })
    await back.run()

    for (const [move, wayBack] of waysBack) {
      if (!back.#moved.has(wayBack) && !back.#hopeless.has(wayBack)) continue
      this.#moved.delete(move)
      this.#unconfirmed.delete(move)
    }
    if (this.#toTakeBack().size) return false
    if (this.#rename) forgetRename(this.#rename)
    if (back.#moved.size) onUndone?.()
    return true
  }

  /**
   * @param {Image} old
   * @param {Image} now
   * @returns {Move}
   */
  #wayBack({ owner, key, filename }, now) {
    return { image: now, key: key && this.#follow ? this.#follow(owner, key) : filename, filename }
  }

  // Undoing a rename takes back only its own pictures, and not those that were in the new folder or came later.
  async #whatStays() {
    if (!this.#rename) return ""
    const { owner, from, to } = this.#rename
    // Such a folder stays anyway.
    if (to.startsWith(from)) return ""
    try {
      const { done } = await service.images({ keyPrefix: from, owner }).next()
      return done ? "" : `Other pictures are still in ${theFolder(from)}.`
    } catch {
      return `Other pictures may still be in ${theFolder(from)}.`
    }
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
    const direction = this.#options.undoes ? -1 : 1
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
    if (reason) {
      this.#failed.set(move, reason)
      this.#hopeless.add(move)
      return
    }
    try {
      const image = await this.#send(move)
      this.#moved.set(move, image)
      this.#unconfirmed.delete(move)
      show(image)
    } catch (error) {
      const { status, message, now } = /** @type {Failure} */ (error)
      this.#failed.set(move, message)
      const isMovedOn = now && !now.trashed
      if (status === 404 || status === 412 || isMovedOn) this.#hopeless.add(move)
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
        const changing = this.#change(move, wanted.filename === image.filename ? { key: wanted.key } : wanted)
        return await outcomeOf(changing, () => service.get(image), (now) => keyOf(now) === wanted.key)
      } catch (error) {
        if (error instanceof Unconfirmed) this.#unconfirmed.set(move, { ...image, ...wanted })
        if (/** @type {Failure} */ (error).slug !== "key-taken") throw error
      }
      while (this.#wanted.has(placeOf(image, folder + numbered(name, number)))) number += 1
      // A name that somebody has chosen stays.
      wanted = { key: folder + numbered(name, number), filename: filename === name ? numbered(name, number) : filename }
      this.#wanted.add(placeOf(image, wanted.key))
    }
  }

  /**
   * Somebody may have replaced the picture since it was listed. Undo may come much later, after any change.
   * @param {Move} move
   * @param {{ key: string, filename?: string }} changes
   */
  #change(move, changes) {
    if (!this.#options.undoes) return change(move.image, changes, { query: { current: true } })
    return changeUnless(move.image, changes, (now) => whyNotMovedBack(move, now))
  }

  /** @param {string} whatStays */
  #showEnd(whatStays) {
    const { where, undoes, onMoved } = this.#options
    const left = this.#left()
    const trashed = [...this.#moved.values()].filter((image) => image.trashed)
    const arrived = this.#moved.size - trashed.length
    const renamed = [...this.#moved].filter(([{ key }, image]) => key !== keyOf(image))
    const failed = [...this.#failed].filter(([move]) => !this.#unconfirmed.has(move))
    const unconfirmed = [...this.#failed].filter(([move]) => this.#unconfirmed.has(move))
    const lineOf = (/** @type {[Move, string]} */ [{ image }, reason]) => [folderOf(image.key ?? "") + image.filename, reason]
    const untried = left.length - this.#failed.size
    const title = `${arrived < this.#moves.length ? outOf(arrived, this.#moves.length) : plural(arrived, "picture")} moved ${where}`
    const counts = [
      failed.length && `${failed.length} failed.`,
      unconfirmed.length && `${unconfirmed.length} not confirmed.`,
      untried && `${untried} not tried.`,
      trashed.length && `${trashed.length} in the trash.`,
      whatStays,
      arrived && PATHS_CHANGED,
    ]
    const lists = [
      { title: "Failed", lines: failed.map(lineOf) },
      { title: "Not confirmed", lines: unconfirmed.map(lineOf) },
      { title: "In the trash", lines: trashed.map((image) => [image.filename, `Somebody has deleted it. If it is restored, its path is ${keyOf(image)}`]) },
      { title: "Name taken, both kept", lines: renamed.map(([{ filename }, image]) => [filename, `Its path is now ${keyOf(image)}`]) },
    ]
    const actions = [
      left.some((move) => !this.#hopeless.has(move)) && ["Try again", () => (undoes ? undo(undoes) : this.run())],
      this.#toTakeBack().size > 0 && !undoes && ["Undo", () => undo(this.#takeBack)],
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
