// Cancels an account's waiting jobs, and undoes that.

import { patient } from "./api.js"
import { confirmed, say } from "./dom.js"
import { fullLabelOf, labelOf, learnNames } from "./names.js"
import { plural } from "./words.js"
import { onPress, part, reasonOf, showRows, write } from "./workers-rows.js"

/**
 * `jobs` counts those that are cancelled, between `since` and `until` by the database's clock. `cursor` is set while some are left to cancel.
 * @typedef {{ owner: string, text: string, total: number, jobs: number, since?: string, until?: string, cursor?: string | null }} Cancellation
 * @typedef {{ jobs: number, next_cursor: string | null, started_at?: string, ended_at?: string }} Page
 */

/**
 * By the names of their rows. The tab stores them, so Undo is still there after a look at the pictures.
 * @type {Map<string, Cancellation>}
 */
const cancellations = new Map(JSON.parse(sessionStorage.getItem("cancellations") ?? "[]"))
/**
 * The progress of a running cancellation or its undoing, from 0 to 1.
 * @type {Map<Cancellation, number>}
 */
const running = new Map()

/**
 * Yields each response of a route that changes jobs a page at a time.
 * @param {"cancellations" | "retries"} route
 * @param {object} body
 * @param {string | null} [cursor]
 * @returns {AsyncGenerator<Page>}
 */
export async function* pagesOf(route, body, cursor) {
  do {
    /** @type {Page} */
    const page = await patient.read(`api/v1/${route}`, { method: "POST", json: { ...body, cursor } })
    yield page
    cursor = page.next_cursor
  } while (cursor)
}

/** @param {string} owner */
const isBusy = (owner) => [...running.keys()].some((batch) => batch.owner === owner)

/** @param {string} owner */
const sayBusy = (owner) => say(`The jobs of ${labelOf(owner)} are still being changed. Wait until that ends.`)

/** @param {string} owner */
export async function askAndCancel(owner) {
  if (isBusy(owner)) return sayBusy(owner)
  let total = 0
  for await (const { jobs, next_cursor } of pagesOf("cancellations", { owner, dry_run: true })) {
    total += jobs
    say(next_cursor ? `Counting: ${plural(total, "job")} so far …` : "")
  }
  if (!total) return say(`${labelOf(owner)} has no jobs that can be cancelled. Those of links, remakes and sources always go on.`)
  // Another account's count may have ended first, and one answer must not confirm both.
  if (part("#question").hasAttribute("open")) return
  const question = `Cancel ${plural(total, "waiting or delayed job")} of ${fullLabelOf(owner)}? No file is deleted, and you can undo this. It doesn't stop new uploads.`
  if (await confirmed(question, `Cancel ${plural(total, "job")}`, "Keep them")) await run({ owner, text: "Cancelling …", total, jobs: 0 }, cancel)
}

/**
 * Ends the account's interrupted cancellations where this one begins, so that no two overlap. Drops those with nothing to undo.
 * @param {Cancellation} batch
 */
function closeEarlier(batch) {
  for (const [name, earlier] of cancellations) {
    if (earlier === batch || earlier.owner !== batch.owner) continue
    earlier.until ??= batch.since
    earlier.cursor = null
    if (!earlier.jobs) cancellations.delete(name)
  }
}

/** @param {Cancellation} batch */
async function* cancel(batch) {
  const { owner, total } = batch
  for await (const { jobs, next_cursor, started_at, ended_at } of pagesOf("cancellations", { owner }, batch.cursor)) {
    batch.since ??= started_at
    closeEarlier(batch)
    // An interrupted one has no end, because a call whose response was lost may have cancelled more.
    if (!next_cursor) batch.until = ended_at
    batch.cursor = next_cursor
    batch.jobs += jobs
    batch.text = `${plural(batch.jobs, "job")} cancelled${next_cursor ? " so far" : ""}.`
    yield batch.jobs / total
  }
}

/** @param {Cancellation} batch */
async function* undo(batch) {
  let queued = 0
  batch.cursor = null
  for await (const { jobs, next_cursor } of pagesOf("retries", { owner: batch.owner, code: "cancelled", failed_since: batch.since, failed_until: batch.until })) {
    queued += jobs
    batch.text = `${plural(queued, "job")} queued again${next_cursor ? " so far" : ""}.`
    yield queued / batch.jobs
  }
  batch.jobs = 0
}

/** @param {Cancellation} batch */
const nameOf = (batch) => [...cancellations].find(([, each]) => each === batch)?.[0] ?? `${batch.owner} ${Date.now()}`

/** @type {(batch: Cancellation, steps: (batch: Cancellation) => AsyncGenerator<number>) => Promise<void>} */
async function run(batch, steps) {
  if (isBusy(batch.owner)) return sayBusy(batch.owner)
  cancellations.set(nameOf(batch), batch)
  running.set(batch, 0)
  showCancellations()
  const status = part(`#cancellations [data-name="${CSS.escape(nameOf(batch))}"] p`)
  status.focus({ preventScroll: true })
  // The buttons appear below it, and the summary above it may shrink.
  if (steps === cancel) status.scrollIntoView({ block: "center" })
  try {
    for await (const share of steps(batch)) {
      running.set(batch, share)
      showCancellations()
    }
  } catch (error) {
    const stopped = steps === undo ? "Undo stopped before the end" : `Stopped after ${plural(batch.jobs, "job")}`
    batch.text = `${stopped}. ${reasonOf(error)}`
  }
  running.delete(batch)
  showCancellations()
}

export async function restoreCancellations() {
  await learnNames([...cancellations.values()].map(({ owner }) => owner))
  showCancellations()
}

function showCancellations() {
  sessionStorage.setItem("cancellations", JSON.stringify([...cancellations]))
  window.onbeforeunload = () => running.size > 0 || null
  showRows(part("#cancellations ul"), cancellations, showCancellation)
}

/** @type {(row: HTMLElement, batch: Cancellation) => void} */
function showCancellation(row, batch) {
  const { owner, text, jobs, since, cursor } = batch
  const isRunning = running.has(batch)
  const began = since ? `Cancelled at ${new Date(since).toLocaleTimeString()}` : ""
  write(row, { bdi: labelOf(owner), "p span": text, small: began })
  Object.assign(part("progress", row), { hidden: !isRunning, value: running.get(batch) ?? 0 })
  part(".answers", row).hidden = isRunning
  part(".continue", row).hidden = Boolean(since && !cursor)
  part(".undo", row).hidden = !jobs
  for (const button of row.querySelectorAll("button")) button.ariaLabel = `${button.textContent}: ${labelOf(owner)}. ${began}`
  onPress(part(".continue", row), () => (cursor ? run(batch, cancel) : askAndCancel(owner)))
  onPress(part(".undo", row), () => run(batch, undo))
  part(".dismiss", row).onclick = () => {
    part("#accounts h3").focus()
    cancellations.delete(nameOf(batch))
    showCancellations()
  }
}
