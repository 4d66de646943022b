// Cancels an account's waiting jobs, and undoes that.

import { confirmed, say } from "./dom.js"
import { fullLabelOf, labelOf, learnNames } from "./names.js"
import { plural } from "./words.js"
import { countRetries, pageOf, pagesOf, retryJobs } from "./workers-bulk.js"
import { onPress, part, reasonOf, showRows, write } from "./workers-rows.js"

/**
 * Its jobs were cancelled between `since` and `until`, by the database's clock. An interrupted one has no end.
 * `jobs` is their number, and only a lower bound unless `isCounted`. `cursor` is set while some are known to be left.
 * `text` is what the row says when nothing runs. It stays true if the page is closed meanwhile.
 * @typedef {{ owner: string, text: string, total: number, jobs: number, isCounted?: boolean, since?: string, until?: string, cursor?: string | null }} Cancellation
 * @typedef {(text: string, share: number) => void} Tell Shows the progress, with a share from 0 to 1.
 */

/**
 * By the names of their rows. The tab stores them, so Undo is still there after a look at the pictures.
 * @type {Map<string, Cancellation>}
 */
const cancellations = new Map(JSON.parse(sessionStorage.getItem("cancellations") ?? "[]"))
/**
 * The progress of a running cancellation or its undoing.
 * @type {Map<Cancellation, { text: string, share: number }>}
 */
const running = new Map()

/** @param {Cancellation} batch */
const mayUndo = ({ since, jobs, isCounted }) => Boolean(since) && (jobs > 0 || !isCounted)

/** @param {Cancellation} batch */
const cancelledBy = ({ owner, since, until }) => ({ owner, code: "cancelled", failed_since: since, failed_until: until })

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
  if (await confirmed(question, `Cancel ${plural(total, "job")}`, "Keep them")) await run({ owner, text: "No job was cancelled.", total, jobs: 0 }, cancel)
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
    if (!mayUndo(earlier)) cancellations.delete(name)
  }
}

/** @type {(batch: Cancellation, tell: Tell) => Promise<void>} */
async function cancel(batch, tell) {
  const { owner, total } = batch
  tell("Cancelling …", batch.jobs / total)
  // Undo needs the start, so it is known before anything changes.
  batch.since ??= (await pageOf("cancellations", { owner, dry_run: true })).started_at
  closeEarlier(batch)
  batch.text = uncounted(batch)
  tell("Cancelling …", batch.jobs / total)
  for await (const { jobs, next_cursor, ended_at } of pagesOf("cancellations", { owner }, batch.cursor)) {
    if (!next_cursor) batch.until = ended_at
    batch.cursor = next_cursor
    batch.jobs += jobs
    batch.text = uncounted(batch)
    tell(batch.jobs ? `${plural(batch.jobs, "job")} cancelled so far.` : "Counting …", batch.jobs / total)
  }
  batch.jobs = await countRetries(cancelledBy(batch))
  batch.isCounted = true
  batch.text = `${plural(batch.jobs, "job")} cancelled.`
}

/**
 * A call without a response may have cancelled more.
 * @param {Cancellation} batch
 */
function uncounted({ jobs, until }) {
  const count = jobs ? `At least ${plural(jobs, "job")} cancelled.` : "The number of cancelled jobs is unknown."
  return until ? count : `Stopped before the end. ${count}`
}

/** @type {(batch: Cancellation, tell: Tell) => Promise<void>} */
async function undo(batch, tell) {
  batch.cursor = null
  batch.text = "Undo stopped before the end."
  tell("Undoing …", 0)
  const queued = await retryJobs(cancelledBy(batch), (soFar, share) => tell(`${plural(soFar, "job")} queued again so far.`, share))
  batch.jobs = 0
  batch.isCounted = true
  batch.text = queued ? `${plural(queued, "job")} queued again.` : "None of these jobs is cancelled any more."
}

/** @param {Cancellation} batch */
const nameOf = (batch) => [...cancellations].find(([, each]) => each === batch)?.[0] ?? `${batch.owner} ${Date.now()}`

/** @type {(batch: Cancellation, action: (batch: Cancellation, tell: Tell) => Promise<void>) => Promise<void>} */
async function run(batch, action) {
  if (isBusy(batch.owner)) return sayBusy(batch.owner)
  cancellations.set(nameOf(batch), batch)
  /** @type {Tell} */
  const tell = (text, share) => {
    running.set(batch, { text, share })
    showCancellations()
  }
  tell("One moment …", 0)
  const status = part(`#cancellations [data-name="${CSS.escape(nameOf(batch))}"] p`)
  status.focus({ preventScroll: true })
  // The buttons appear below it, and the summary above it may shrink.
  if (action === cancel) status.scrollIntoView({ block: "center" })
  try {
    await action(batch, tell)
  } catch (error) {
    batch.text = `${batch.text} ${reasonOf(error)}`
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
  const { owner, text, since, until, cursor, isCounted } = batch
  const progress = running.get(batch)
  const began = since ? `Cancelled at ${new Date(since).toLocaleTimeString()}` : ""
  write(row, { bdi: labelOf(owner), "p span": progress?.text ?? text, small: began })
  Object.assign(part("progress", row), { hidden: !progress, value: progress?.share ?? 0 })
  part(".answers", row).hidden = Boolean(progress)
  part(".continue", row).hidden = Boolean(until || isCounted)
  part(".undo", row).hidden = !mayUndo(batch)
  for (const button of row.querySelectorAll("button")) button.ariaLabel = `${button.textContent}: ${labelOf(owner)}. ${began}`
  onPress(part(".continue", row), () => (cursor ? run(batch, cancel) : askAndCancel(owner)))
  onPress(part(".undo", row), () => run(batch, undo))
  part(".dismiss", row).onclick = () => {
    part("#accounts h3").focus()
    cancellations.delete(nameOf(batch))
    showCancellations()
  }
}
