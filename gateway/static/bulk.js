// Does one thing to many pictures: a few at a time, with progress, Cancel, and a report of what failed.

import { holdChanges } from "./held-changes.js"
import { Unconfirmed } from "./lost-responses.js"
import { limited } from "./pacing.js"
import { Report } from "./report.js"
import { outOf } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const AT_ONCE = 3

const report = new Report("Work on the selection")
const oneByOne = limited(1)
let unfinished = 0

export const isWorking = () => unfinished > 0

/**
 * Returns the images for which the action succeeded. A refusal doesn't stop the rest, but an unavailable service does.
 * It waits for earlier work, because all share one report.
 * @param {Image[]} images
 * @param {string} doing such as "Deleting"
 * @param {string} done such as "deleted"
 * @param {(image: Image) => Promise<unknown>} action
 * @returns {Promise<Image[]>}
 */
export function each(images, doing, done, action) {
  unfinished += 1
  return oneByOne(() => run(images, doing, done, action)).finally(() => (unfinished -= 1))
}

/** @type {typeof each} */
async function run(images, doing, done, action) {
  const inTurn = limited(AT_ONCE)
  /** @type {string[][]} */
  const failures = []
  /** @type {string[][]} */
  const unconfirmed = []
  const left = new Set(images)
  let isStopped = false
  const step = async (/** @type {Image} */ image) => {
    if (isStopped) return
    const count = images.length - left.size + failures.length
    report.running(`${doing} ${outOf(count + 1, images.length)}`, failures.length ? `${failures.length} failed` : "", count / images.length, () => (isStopped = true))
    try {
      await action(image)
      left.delete(image)
    } catch (/** @type {any} */ error) {
      const lines = error instanceof Unconfirmed ? unconfirmed : failures
      lines.push([image.key ?? image.trashed_key ?? image.filename, error.message])
      isStopped ||= !error.status || error.status >= 500
    }
  }
  await holdChanges(images, () => Promise.all(images.map((image) => inTurn(() => step(image)))))
  if (left.size) {
    const untried = left.size - failures.length - unconfirmed.length
    const counts = [failures.length && `${failures.length} failed`, unconfirmed.length && `${unconfirmed.length} not confirmed`, untried && `${untried} not tried`]
    const lists = [
      { title: "Failed", lines: failures },
      { title: "Not confirmed", lines: unconfirmed },
    ]
    report.ended(`${outOf(images.length - left.size, images.length)} ${done}`, counts.filter(Boolean).join(" · "), lists)
  } else if (images.length) {
    report.close()
  }
  return images.filter((image) => !left.has(image))
}
