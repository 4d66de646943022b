// Takes pictures down: one question before, and afterwards what has ended and what remains.

import { whoseAre } from "./accounts.js"
import { patient } from "./api.js"
import { each } from "./bulk.js"
import { named } from "./deleting.js"
import { answerOf, button, find, make, say, sayError } from "./dom.js"
import { recount } from "./filter.js"
import { rereadFolders } from "./folders.js"
import { forget } from "./list.js"
import { nameTag } from "./names.js"
import { limited } from "./pacing.js"
import { user } from "./session.js"
import { focusTiles, keepPlace } from "./tiles.js"
import { rememberUndo } from "./undo.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */
/** @typedef {import("./client/index.js").Takedown} Takedown */
/** @typedef {Takedown["remaining"][number]} Use */

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (find(id))
const reasonField = /** @type {HTMLInputElement} */ (find("takedown-reason"))

const typedReason = () => reasonField.value.trim() || undefined

const refuseUndo = () => say("To undo a takedown, lift it in Hidden files. Then restore the picture from the trash.")

/**
 * Asks, and returns whether all were taken down.
 * @param {Image[]} images
 * @param {() => void} [onAgreed] runs before the first request
 */
export async function takeDown(images, onAgreed) {
  if (!(await isAgreed(images))) return false
  onAgreed?.()
  const reason = typedReason()
  /** @type {Takedown[]} */
  const takedowns = []
  const hasEnded = (/** @type {Image} */ image) => takedowns.some(({ ended }) => ended.some(({ id }) => id === image.id))
  // One takedown may delete another of these pictures, which has the same file.
  const inTurn = limited(1)
  const takeOne = async (/** @type {Image} */ image) => {
    try {
      const takedown = await patient.takeDown(image, { reason })
      takedowns.push(takedown)
      for (const { id } of [image, ...takedown.ended]) forget(id)
    } catch (/** @type {any} */ error) {
      if (error.status !== 404 || !hasEnded(image)) throw error
    }
  }
  keepPlace(images)
  const done = await each(images, "Taking down", "taken down", (image) => inTurn(() => takeOne(image)))
  if (!done.length) return false
  rememberUndo(refuseUndo)
  recount()
  rereadFolders()
  await showOutcome(done, takedowns)
  focusTiles({ onlyIfLost: true })
  return done.length === images.length
}

/** @param {Image[]} images */
async function isAgreed(images, reason = "") {
  const notes = [
    images.some(({ is_copy }) => is_copy) && "A source's copy can't just be deleted, because it would be fetched again. The file at the origin stays.",
    await whoseAre(images),
    user().isAdmin && "An admin's takedown binds the sources of all accounts, and only an admin can lift it.",
  ]
  part("takedown-title").textContent = `Take ${named(images)} down?`
  part("takedown-note").textContent = notes.filter(Boolean).join(" ")
  reasonField.value = reason
  return (await answerOf(part("takedown-dialog"))) === "yes"
}

/**
 * Returns when the user has closed it.
 * @param {Image[]} images
 * @param {Takedown[]} takedowns
 */
function showOutcome(images, takedowns) {
  writeOutcome(images, takedowns)
  return answerOf(part("taken-dialog"))
}

/** @type {(images: Image[], takedowns: Takedown[]) => void} */
function writeOutcome(images, takedowns) {
  const takeDownToo = async (/** @type {string} */ id) => {
    const image = await patient.get(id)
    if (!(await isAgreed([image], reasonField.value))) return
    const takedown = await patient.takeDown(image, { reason: typedReason() })
    writeOutcome([...images, image], [...takedowns, takedown])
    part("taken-title").focus()
  }
  const isLeft = (/** @type {Use} */ use) => !images.some(({ id }) => id === use.image_id)
  const ended = new Map(takedowns.flatMap((takedown) => takedown.ended).map((image) => [image.id, image]))
  const remaining = new Map(takedowns.flatMap((takedown) => takedown.remaining.filter(isLeft)).map((use) => [JSON.stringify(use), use]))
  const tags = new Set(takedowns.flatMap((takedown) => takedown.tags))
  const seconds = takedowns.reduce((longest, { effective_in }) => Math.max(longest, effective_in), 0)
  part("taken-title").textContent = `${named(images)} ${images.length === 1 ? "is" : "are"} taken down`
  part("taken-time").textContent = `The service stops showing the file ${seconds ? `within ${plural(seconds, "second")}` : "at once"}.`
  part("taken-ended").replaceChildren(...[...ended.values()].map(endedLine))
  part("taken-remaining").replaceChildren(...[...remaining.values()].map((use) => remainingLine(use, takeDownToo)))
  part("taken-tags").textContent = [...tags].join(" ")
  part("taken-cdn").hidden = !tags.size
}

/** @param {Takedown["ended"][number]} image */
function endedLine({ owner, key, filename, is_deleted }) {
  const path = key && key !== filename && make("span", {}, " at ", make("bdi", {}, key))
  const account = owner !== user().id && make("span", {}, " of ", nameTag(owner))
  return make("li", {}, make("bdi", {}, filename), path, account, is_deleted ? " was a source's copy, and is deleted." : " is in the trash.")
}

/** @type {(use: Use, takeDownToo: (id: string) => Promise<void>) => HTMLElement} */
function remainingLine({ kind, detail, image_id, filename }, takeDownToo) {
  if (kind === "other-file" && image_id) {
    const words = " is another version, and is in the trash. Its file is still allowed. "
    const taker = button("Take it down too", () => takeDownToo(image_id).catch(sayError), { ariaLabel: `Take it down too: ${filename}` })
    return make("li", {}, make("bdi", {}, filename), words, taker)
  }
  // In another tab, so that this list stays.
  const link = image_id && make("a", { href: `./#${image_id}`, target: "_blank" }, "Open that picture")
  return make("li", {}, `${detail} `, link)
}
