// Changes an image as part of a step of Undo, and remembers its ETag. A later change that depends on its state then needn't read it first.

import { IMAGES, undoable } from "./api.js"
import { jsonOf, retrying } from "./client/network.js"

/**
 * @typedef {import("./client/index.js").Image} Image
 * @typedef {import("./client/index.js").Changes} Changes
 */

/** @type {WeakMap<Image, string | null>} */
const etags = new WeakMap()

/**
 * Returns the changed image. Like the patient client, it waits while the service is busy.
 * @param {Image} image
 * @param {Changes} changes
 * @param {{ headers?: Record<string, string>, query?: Record<string, boolean> }} conditions
 * @returns {Promise<Image>}
 */
export function change(image, changes, conditions) {
  const attempt = async () => {
    const response = await undoable.request(`${IMAGES}/${image.id}`, { method: "PATCH", json: changes, maxAttempts: 1, ...conditions })
    const changed = await jsonOf(response)
    etags.set(changed, response.headers.get("ETag"))
    return changed
  }
  return retrying(attempt, /** @type {any} */ ({}))
}

/**
 * Changes an image, unless `whyNot` has a reason against that in its present state. The reason is thrown as a conflict,
 * with that state as `now`. The service refuses the change if the image has changed since it was checked.
 * @param {Image} image It isn't read first if `change` has returned it.
 * @param {Changes} changes
 * @param {(now: Image) => string | false} whyNot
 * @returns {Promise<Image>}
 */
export async function changeUnless(image, changes, whyNot) {
  const etag = etags.get(image)
  if (etag && !whyNot(image)) {
    try {
      return await change(image, changes, { headers: { "If-Match": etag } })
    } catch (/** @type {any} */ error) {
      if (error.status !== 412) throw error
    }
  }
  return undoable.update(image, (now) => {
    const reason = whyNot(now)
    if (reason) throw Object.assign(new Error(reason), { status: 409, now })
    return changes
  })
}
