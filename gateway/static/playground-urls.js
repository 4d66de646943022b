// Turns a URL or a query in the playground's field into steps.

import { askedAs, service } from "./api.js"

/** @typedef {{ image_id: string, processing: string, asked_processing: string, remarks: string[], needs_signature: boolean }} Translation */

// People leave out the scheme, and type spaces into a title. A browser's address bar accepts both.
const WITHOUT_SCHEME = /^[\w.-]+(:\d+)?\/[is]\//
export const URL_ALONE = new RegExp(`(^https?://|^/[is]/|${WITHOUT_SCHEME.source})\\S.*$`, "i")
const QUERY = /^\??[\w-]+=/

/** @param {string} typed */
export const isSteps = (typed) => !URL_ALONE.test(typed) && !QUERY.test(typed)

/**
 * Returns the image and the steps of a URL, or those of a query for this image.
 * @type {(typed: string, image?: string, signal?: AbortSignal) => Promise<{ id: string, processing: string, remarks: string[], needsSignature: boolean }>}
 */
export async function translated(typed, image, signal) {
  const query = QUERY.test(typed) ? { url: typed.replace(/^\??/, "?"), image } : { url: WITHOUT_SCHEME.test(typed) ? `http://${typed}` : typed }
  const response = /** @type {Translation} */ (await service.read("api/v1/processing", { query, signal }))
  const { image_id: id, processing, asked_processing: asked, remarks, needs_signature: needsSignature } = response
  return { id, processing: (await askedAs(asked)) ?? (await askedAs(processing)) ?? asked, remarks, needsSignature }
}
