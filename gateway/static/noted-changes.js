// Tells Undo of each request that changes something, so that Ctrl+Z never takes back something older instead.

import { isRefusal } from "./lost-responses.js"
import { forgetUndo, rememberOtherChange } from "./undo.js"

/** @typedef {Parameters<import("./client/index.js").Client["request"]>[1]} Options */

// These are posted, but only return an address.
const READINGS = /\/(links|archives)$/

/**
 * @template T
 * @param {string} path
 * @param {Options} options
 * @param {() => Promise<T>} send
 */
export async function noted(path, { method = "GET", json } = {}, send) {
  const isDryRun = /** @type {{ dry_run?: boolean } | undefined} */ (json)?.dry_run
  if (method === "GET" || isDryRun || READINGS.test(path)) return send()
  const step = rememberOtherChange()
  try {
    return await send()
  } catch (error) {
    if (isRefusal(error)) forgetUndo(step)
    throw error
  }
}
