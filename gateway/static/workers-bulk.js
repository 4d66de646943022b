// Counts and changes many jobs, a page at a time.
// A call whose response is lost is repeated, and then finds its jobs changed already. So the responses' numbers may be too low.

import { patient } from "./api.js"
import { confirmed, say } from "./dom.js"
import { labelOf } from "./names.js"
import { plural } from "./words.js"

/** @typedef {{ jobs: number, next_cursor: string | null, started_at?: string, ended_at?: string }} Page */

/**
 * Returns one response of a route that changes jobs.
 * @type {(route: "cancellations" | "retries", body: object) => Promise<Page>}
 */
export const pageOf = (route, body) => patient.read(`api/v1/${route}`, { method: "POST", json: body })

/**
 * Yields each response, from `cursor` on.
 * @param {"cancellations" | "retries"} route
 * @param {object} body
 * @param {string | null} [cursor]
 * @returns {AsyncGenerator<Page>}
 */
export async function* pagesOf(route, body, cursor) {
  do {
    const page = await pageOf(route, { ...body, cursor })
    yield page
    cursor = page.next_cursor
  } while (cursor)
}

/**
 * Returns how many jobs a retry would queue.
 * @param {object} selection
 */
export async function countRetries(selection) {
  let total = 0
  for await (const { jobs } of pagesOf("retries", { ...selection, dry_run: true })) total += jobs
  return total
}

/**
 * Queues jobs again, and returns their number. It counts them first, because none of them is left at the end.
 * @type {(selection: object, onProgress: (queued: number, share: number) => void) => Promise<number>}
 */
export async function retryJobs(selection, onProgress) {
  const total = await countRetries(selection)
  let queued = 0
  for await (const { jobs, next_cursor } of pagesOf("retries", selection)) {
    queued += jobs
    if (next_cursor) onProgress(queued, queued / Math.max(total, queued, 1))
  }
  return Math.max(total, queued)
}

/**
 * Undoes all cancellations of an account, wherever they were made. Returns whether it has queued jobs.
 * @param {string} owner
 */
export async function askAndRestore(owner) {
  const selection = { owner, code: "cancelled" }
  const total = await countRetries(selection)
  if (!total) {
    say(`No job of ${labelOf(owner)} is cancelled any more.`)
    return false
  }
  const question = `Queue ${plural(total, "cancelled job")} of ${labelOf(owner)} again? This undoes all cancellations in that account.`
  if (!(await confirmed(question, `Queue ${plural(total, "job")}`))) return false
  const queued = await retryJobs(selection, (soFar) => say(`${plural(soFar, "job")} queued again so far.`))
  say(`${plural(queued, "job")} queued again.`)
  return true
}
