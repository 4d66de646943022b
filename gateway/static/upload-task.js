// One file on its way into the library: it is checked, sent and processed, or it is skipped, cancelled or fails.

import { askAbout, hashOf, numbered, placeFor, twinOf } from "./clashes.js"
import { folderOf, rereadFolders } from "./folders.js"
import { dropUpload, filterUpload, receive } from "./list.js"
import { limited } from "./pacing.js"
import { user } from "./session.js"
import { chosenSizes } from "./sizes.js"
import { checkSize, hasStalled, untilAnswered, uploadAnyLength } from "./uploads.js"
import { followRenames } from "./whereabouts.js"
import { needsToken, windowInWords } from "./window.js"
import { chosenWindow, chosenWithin } from "./window-uploads.js"
import { isFinal } from "./words.js"

// One check at a time keeps the order, and lets each see the names and bytes that earlier files have taken.
const checking = limited(1)
const asking = limited(1)
const sending = limited(3)
// The tasks that have passed the check, and of which the service doesn't know yet.
const underWay = new Set()
// Sending the same file again can't help after these, unless it has stalled.
const HOPELESS = [400, 413, 415, 422]

class Skipped extends Error {}

export class UploadTask {
  // "sending", "processing", "completed", "failed", "skipped" or "cancelled".
  state = "sending"
  // How much of the file is sent, from 0 to 1.
  part = 0
  reason = ""
  image = null
  // Once it is checked. It differs from the name if a picture that was renamed has that key.
  key = null
  // What the user can do about a file that failed or was skipped, as [label, function].
  remedy = null
  #stopping
  #isTwinWanted = false
  // True once the user has agreed that this file may show what the picture of its name hides.
  #mayUncover
  // Resolves when it is no longer under way.
  #arrival = null
  #chosenFolder
  #follow = followRenames()
  #window = chosenWindow()

  // `ifTaken`: what to do without asking if another picture has the name. `batch`: see batch.js.
  constructor({ file, name, folder, ifTaken }, row, batch) {
    Object.assign(this, { file, name, folder, ifTaken, row, batch, sizes: chosenSizes() })
    this.#chosenFolder = folder
  }

  get filename() {
    return this.name
  }

  async run() {
    const { signal } = (this.#stopping = new AbortController())
    // "Add anyway" and "Try again" may come after the folder was renamed.
    this.folder = this.#follow(user().id, this.#chosenFolder)
    this.#become("sending")
    this.#tell("Waiting to be sent …")
    try {
      checkSize(this.file)
      while (!(await this.#attempt(signal))) signal.throwIfAborted()
    } catch (error) {
      if (!signal.aborted) this.#giveUp(error)
    }
  }

  // Returns false if somebody else took the name after the check.
  async #attempt(signal) {
    const options = untilAnswered((text) => this.#tell(text), signal)
    let answer
    try {
      const holder = await this.#checkInTurn(options)
      answer = holder && (await this.#answer(holder, signal))
      if (answer === "skip") throw new Skipped("Another picture has this name.")
      if (answer === "keep") await this.#checkInTurn(options, true)
      const { filename, key } = this
      const replaced = answer === "replace" ? holder : {}
      // The choice may change while the file waits for its turn.
      const terms = () => ({ filename, key, ...chosenWithin(this.#window, replaced), ...(answer === "replace" && { replace: true, uncover: this.#mayUncover }) })
      const send = () => receive(this.row, filename, uploadAnyLength(this.file, this.sizes, (part) => this.#tell(part), signal, terms()))
      this.take(await sending(send))
      rereadFolders()
      return true
    } catch (error) {
      // The service refuses a replacement only for its steps, so another attempt would fail too.
      if (error.slug !== "key-taken" || answer === "replace") throw error
      return false
    } finally {
      this.#leave()
    }
  }

  #leave() {
    underWay.delete(this)
    this.#arrival?.resolve()
  }

  // An equal file that is under way may yet be cancelled or fail. So this waits for it, and then asks the service.
  async #checkInTurn(options, isRenamed = false) {
    while (true) {
      const { equal, holder } = await checking(async () => {
        options.signal.throwIfAborted()
        this.#leave()
        this.sha256 ??= await hashOf(this.file)
        const equal = [...underWay].find((other) => this.#isSame(other))
        return equal ? { equal } : { holder: await this.#check(options, isRenamed) }
      })
      if (!equal) return holder
      await equal.#arrival.promise
    }
  }

  #isSame(other) {
    return this.sha256 && other.sha256 === this.sha256
  }

  // Returns the other picture that has the name, if the user has to decide. `isRenamed`: takes the next free name instead.
  async #check(options, isRenamed) {
    const others = [...underWay]
    const place = () => placeFor(this.folder, this.name, others, options)
    let [{ holder, key }, twin] = await Promise.all([place(), twinOf(this.sha256, options)])
    if (holder && this.#isSame(holder)) throw holder.error ? new Error(holder.error.detail) : new Skipped(`It is here already.${this.#whatStays(holder)}`)
    // Of two files with one name, neither replaces the other.
    const mustAsk = holder && !isRenamed && !others.includes(holder)
    if (twin && !mustAsk && !this.#isTwinWanted) throw Object.assign(new Skipped(`You have it already, as ${folderOf(twin.key ?? "")}${twin.filename}.${this.#whatStays(twin)}`), { twin })
    for (let number = 2, { name } = this; holder && !mustAsk; number++) {
      this.name = numbered(name, number)
      ;({ holder, key } = await place())
    }
    this.key = key
    this.#arrival = Promise.withResolvers()
    underWay.add(this)
    return holder
  }

  // Whoever has chosen a window must not think that it holds for a picture that was there before.
  #whatStays(picture) {
    const stays = windowInWords(picture)
    return needsToken(this.#window) && stays !== windowInWords(this.#window) ? ` It keeps its own setting: public ${stays}.` : ""
  }

  #answer(holder, signal) {
    const { batch } = this
    if (this.ifTaken) return this.ifTaken
    this.#tell("Its name is taken …")
    return asking(async () => {
      signal.throwIfAborted()
      if (batch.ifTaken) return batch.ifTaken
      const { answer, isForAll } = await askAbout(this.file, holder, batch.unsent().length > 1, signal)
      if (isForAll) batch.ifTaken = answer
      return answer
    }).finally(() => this.#tell("Waiting to be sent …"))
  }

  #giveUp(error) {
    const state = error instanceof Skipped ? "skipped" : "failed"
    const addAnyway = () => {
      this.#isTwinWanted = true
      this.run()
    }
    const replaceAnyway = () => {
      this.#mayUncover = true
      this.ifTaken = "replace"
      this.run()
    }
    const mayRetry = state === "failed" && (hasStalled(error) || !HOPELESS.includes(error.status))
    if (error.slug === "would-uncover") this.#become(state, error.message, ["Replace anyway", replaceAnyway])
    else this.#become(state, error.message, error.twin ? ["Add anyway", addAnyway] : mayRetry && ["Try again", () => this.run()])
    this.row.unsent(state, this.reason, [this.remedy || ["Remove", () => dropUpload(this.row)]])
    filterUpload(this.row)
  }

  // Takes up what the service says of the image.
  take(image) {
    this.image = image
    this.#become(isFinal(image) ? image.status : "processing", image.error?.detail)
  }

  // An image that the service has accepted stays.
  cancel() {
    if (this.state !== "sending") return
    this.#stopping.abort()
    this.#leave()
    dropUpload(this.row)
    this.#become("cancelled")
  }

  #tell(part) {
    if (this.state !== "sending") return
    if (typeof part === "number") this.part = part
    this.row.sending(part, () => this.cancel())
    this.batch.changed(this)
  }

  #become(state, reason = "", remedy = null) {
    Object.assign(this, { state, reason, remedy, part: state === "sending" ? 0 : 1 })
    this.batch.changed(this)
  }
}
