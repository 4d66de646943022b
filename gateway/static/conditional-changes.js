// Changes an image only if it is still fit for that. It needs one request, unless the image has changed since it was read.

import { IMAGES, patient } from "./api.js"

/**
 * @typedef {import("./client/index.js").Image} Image
 * @typedef {import("./client/index.js").Changes} Changes
 */

/**
 * Changes an image, unless `whyNot` has a reason against that in its present state. The reason is thrown as a conflict,
 * with that state as `now`. The service refuses the change if the image has changed since it was checked.
 * @param {Image} image
 * @param {Changes} changes
 * @param {(now: Image) => string | false} whyNot
 * @returns {Promise<Image>}
 */
export async function changeUnless(image, changes, whyNot) {
  if (!whyNot(image)) {
    try {
      return await patient.read(`${IMAGES}/${image.id}`, { method: "PATCH", json: changes, headers: { "If-Match": `W/"${image.version}"` } })
    } catch (/** @type {any} */ error) {
      if (error.status !== 412) throw error
    }
  }
  return patient.update(image, (now) => {
    const reason = whyNot(now)
    if (reason) throw Object.assign(new Error(reason), { status: 409, now })
    return changes
  })
}
