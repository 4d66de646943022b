// What was typed or chosen about when the opened picture is public, on its way to the service.

import { confirmed } from "./dom.js"
import { isPublic, whyNotPublic } from "./window.js"
import { asTime } from "./window-fields.js"

/** @typedef {import("./client/index.js").Image} Image */
/**
 * The values of the fields that were changed. A field that is only half filled in has null.
 * @typedef {Partial<Record<import("./window-fields.js").Edge, string | null>>} Typed
 */

/**
 * Asks before a change makes the picture public at once, because what strangers have seen can't be taken back.
 * @param {Image} image
 * @param {import("./window.js").Edges} changes
 */
export async function mayPublish(image, changes) {
  if (isPublic(image) || !isPublic({ ...image, ...changes })) return true
  return confirmed(`Make “${image.filename}” public now? ${whyNotPublic(image)}: that would end, and its links would show it to anybody.`, "Make it public")
}

/**
 * Returns the changes to send, or null if the user has thought better of them.
 * @param {Image} image
 * @param {Typed} typed
 */
export async function typedWindow(image, typed) {
  // Such a field has no value, which would remove the time.
  if (Object.values(typed).includes(null)) throw new Error("A time is incomplete. Enter its day and its hour.")
  const changes = Object.fromEntries(Object.entries(typed).map(([edge, value]) => [edge, asTime(value ?? "")]))
  return (await mayPublish(image, changes)) ? changes : null
}
