// Makes an earlier version the current picture again. It keeps its id, labels, sizes and links.

import { patient } from "./api.js"
import { refresh, save } from "./detail-state.js"
import { confirmed, say } from "./dom.js"
import { rereadFolders } from "./folders.js"
import { forget } from "./list.js"
import { WOULD_UNCOVER } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

/**
 * Returns the picture that had its place, if any.
 * @param {string} id
 * @returns {Promise<Image | undefined>}
 */
export async function restoreVersion(id) {
  await save(id)
  // Its key may have moved since it was opened.
  const earlier = await patient.get(id)
  const key = earlier.former_key
  if (!key) {
    await refresh(id)
    return undefined
  }

  const { value: holder } = await patient.images({ key, owner: earlier.owner }).next()
  if (holder && !(await mayDisplace(earlier, holder))) return undefined
  // If the key was free, a picture that has taken it meanwhile stays.
  if (!(await moveBack(earlier, key, Boolean(holder)))) return undefined

  // Each has changed from one list to the other. A source's copy is deleted instead.
  forget(id)
  if (holder) forget(holder.id)
  await refresh(id)
  if (holder && !holder.is_copy) await refresh(holder.id)
  rereadFolders()
  say(`${earlier.filename} is restored.`)
  return holder
}

/**
 * Gives the version its key. Asks first if that would show what the current picture hides, and returns false if the user declines.
 * @param {Image} earlier
 * @param {string} key
 * @param {boolean} replace
 */
async function moveBack(earlier, key, replace) {
  try {
    await patient.move(earlier, key, { replace })
  } catch (error) {
    if (/** @type {{ slug?: string }} */ (error).slug !== "would-uncover") throw error
    if (!(await confirmed(`${WOULD_UNCOVER} Restore “${earlier.filename}” anyway?`, "Restore anyway"))) return false
    await patient.move(earlier, key, { replace, uncover: true })
  }
  return true
}

/**
 * Whether a picture that was uploaded after this one has lost the key that this one has now.
 * @param {Image & { key: string }} current
 */
export async function wasRestored({ key, owner, created_at }) {
  const { value: newest } = await patient.images({ formerKey: key, owner }).next()
  return Boolean(newest && Date.parse(newest.created_at) > Date.parse(created_at))
}

/**
 * Asks, unless one of the two has replaced the other.
 * @param {Image} earlier
 * @param {Image} holder
 */
async function mayDisplace(earlier, holder) {
  if (holder.replaces === earlier.id || earlier.replaces === holder.id) return true
  const outcome = holder.is_copy ? "The source keeps its file." : "The other picture then becomes an earlier version."
  const question = `“${holder.filename}” is now at ${holder.key}. Restore “${earlier.filename}” in its place? ${outcome}`
  return confirmed(question, "Restore")
}
