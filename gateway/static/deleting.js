// Deletes pictures in the trash for good. It asks first.

import { mayChange } from "./accounts.js"
import { IMAGES, patient, service, sleep } from "./api.js"
import { each } from "./bulk.js"
import { say, sayError } from "./dom.js"
import { chosenAccount } from "./folders.js"
import { forget, update } from "./list.js"
import { outcomeOf } from "./lost-responses.js"
import { notify } from "./notice.js"
import { focusTiles, keepPlace } from "./tiles.js"
import { whatStays } from "./versions.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const MAX_ATTEMPTS = 10

let isEmptying = false

/** One picture is named as on its tile. */
export const named = (/** @type {Image[]} */ images) => (images.length === 1 ? `“${images[0].filename}”` : plural(images.length, "picture"))

/** @param {Image[]} images */
export const deleteForGood = (images) => askAndDelete(images, (names) => `Delete ${names} for good?`, "Delete for good")

// The question comes after the reading, so that it counts exactly what is deleted.
export async function emptyTrash() {
  if (isEmptying) return
  isEmptying = true
  try {
    const images = []
    const owner = chosenAccount()
    for await (const image of patient.images({ trashed: true, ...(owner && { owner }) })) images.push(image)
    const trash = owner ? "this account's trash" : "the whole trash"
    if (images.length) await askAndDelete(images, (names) => `Empty ${trash}, and delete ${names} for good?`, "Empty trash")
    else say("The trash is empty.")
  } catch (error) {
    sayError(error)
  }
  isEmptying = false
}

/**
 * Skips the pictures that are on hold.
 * @param {Image[]} chosen
 * @param {(names: string) => string} questionAbout
 * @param {string} action
 */
async function askAndDelete(chosen, questionAbout, action) {
  const held = chosen.filter((image) => image.hold)
  const images = chosen.filter((image) => !image.hold)
  const heldWords = held.length ? `${named(held)} ${held.length === 1 ? "is" : "are"} on hold, and can't be deleted.` : ""
  if (!images.length) return say(heldWords)
  const question = questionAbout(named(images))
  if (!(await mayChange(images, { question, answer: action, warning: `This can't be undone.${whatStays(images)}` }))) return
  const spared = new Set()
  keepPlace(images)
  const handled = await each(images, "Deleting", "deleted", async (image) => (await deleteIfTrashed(image)) || spared.add(image))
  const deleted = handled.filter((image) => !spared.has(image))
  const words = [
    deleted.length && `${named(deleted)} deleted for good.`,
    spared.size && `${plural(spared.size, "picture")} ${spared.size === 1 ? "was" : "were"} restored meanwhile, and not deleted.`,
    heldWords,
  ]
  notify(words.filter(Boolean).join(" "))
  focusTiles({ onlyIfLost: true })
}

/**
 * Returns false if somebody has restored the picture since it was listed, even if it is in the trash again.
 * @param {Image} image
 */
async function deleteIfTrashed(image) {
  for (let attempt = 1; ; attempt++) {
    try {
      const now = await patient.get(image)
      if (!now.trashed || now.trashed_at !== image.trashed_at) {
        update(now)
        return false
      }
      // The patient client would wait for the rate limit and then delete, without another check.
      const deleting = service.read(`${IMAGES}/${image.id}`, { method: "DELETE", query: { trashed: true } })
      // If it has happened, the picture isn't found.
      await outcomeOf(deleting, () => service.get(image), () => false)
    } catch (/** @type {any} */ error) {
      if (error.status === 429 && attempt < MAX_ATTEMPTS) {
        // The wait has to free room for two requests, which the other pictures compete for.
        await sleep(1000 * (error.retryAfter ?? 1) * attempt)
        continue
      }
      if (error.status === 412) return false
      if (error.status !== 404) throw error
    }
    forget(image.id)
    return true
  }
}
