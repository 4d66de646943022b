// The view "Workers": whether the service keeps up. It is shown instead of the library, so a backlog's events cost it nothing.

import { service, sleep } from "./api.js"
import { confirmed, make, say } from "./dom.js"
import { labelOf, learnNames } from "./names.js"
import { become, login, settings, user } from "./session.js"
import { bytes, plural } from "./words.js"
import { retryJobs } from "./workers-bulk.js"
import { askAndCancel, restoreCancellations } from "./workers-cancel.js"
import { drawHour } from "./workers-chart.js"
import { STATES, readJobs, showOwner, watchJobs } from "./workers-jobs.js"
import { TIMEOUT_MILLISECONDS, duration, onPress, part, reasonOf, showRows, write } from "./workers-rows.js"
import { probeServices, showServices, withOutage } from "./workers-services.js"

/**
 * @typedef {{ id: string, name: string, version: string, processes: number, busy: number, is_sandboxed: boolean, fault: string | null, differences: string[] }} Worker
 * @typedef {{ account: string, waiting: number }} Account
 * @typedef {{ name: string, cached_bytes: number, max_bytes: number }} Source
 * @typedef {{ code: string, jobs: number, images: number }} Failure
 * @typedef {{ state: string, text: string, advice: string | null }} Summary
 */

const POLL_MILLISECONDS = 3000

/** @type {Record<string, [cause: string, remedy: string, isHopeless?: boolean]>} */
const CAUSES = {
  "attempts-exhausted": ["An outage or a crash", "Retry when the services are back."],
  "time-limit": ["Took too long", "Raise RENDER_SECONDS, then retry."],
  "memory-limit": ["Needed too much memory", "Add memory or raise RENDER_MEMORY_BYTES, then retry."],
  "limit-exceeded": ["Exceeded a limit", "Raise the limit that the picture's error names, then retry."],
  "missing-font": ["No font for a character", "Add a font to FONTS_DIR, restart the workers, then retry."],
  "missing-extra": ["A format needs an extra", "Install the extra that the picture's error names, restart the workers, then retry."],
  cancelled: ["Cancelled", "An admin stopped them. Retry queues those of all accounts again."],
  "corrupt-image": ["Damaged file", "Its owner has to send a whole file.", true],
  "source-missing": ["Missing original or watermark", "Its owner has to send it again.", true],
}

const view = part("#workers")
let readAt = ""

export async function watchWorkers() {
  document.title = `Workers · ${document.title}`
  if (!user().isAdmin) return showRefusal()
  login.addEventListener("needed", () => showStale("Log in to go on."))
  watchJobs()
  restoreCancellations()
  let wake = () => {}
  view.addEventListener("outdated", () => wake())
  while (true) {
    const outdated = new Promise((resolve) => {
      wake = () => resolve(null)
    })
    if (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }))
    try {
      /** @type {Parameters<typeof show>[0]} */
      const overview = await service.read("api/v1/overview", { signal: AbortSignal.timeout(TIMEOUT_MILLISECONDS) })
      await learnNames((overview.accounts ?? []).map(({ account }) => account))
      show(overview)
    } catch (error) {
      if (/** @type {{ status?: number }} */ (error).status === 403) return showRefusal()
      showStale(`${reasonOf(error)} Trying again …`, await probeServices())
    }
    await readJobs()
    await Promise.race([sleep(POLL_MILLISECONDS), outdated])
  }
}

function showRefusal() {
  part("#overview").hidden = true
  part("#admins-only").hidden = false
  part(settings.is_standalone ? "#become-admin" : "#admin-key").hidden = false
  part("#become-admin").onclick = () => become("admin-user")
}

/** @type {(reason: string, checks?: Record<string, string>) => void} */
function showStale(reason, checks = {}) {
  const summary = { state: "stale", text: readAt ? `Not updated since ${readAt}` : "No figures yet", advice: reason }
  showServices(checks)
  // The figures are old, also if the headline names an outage.
  showSummary({ ...withOutage(summary, checks), state: "stale" })
}

/** @param {Summary} summary */
function showSummary({ state, text, advice }) {
  // Screen readers are told of a new state, but not of each new count.
  if (view.dataset.state !== state || state === "outage") write(view, { "#summary [role=status]": text })
  view.dataset.state = state
  write(view, { "#summary h2": text })
  const words = (advice ?? "This view updates every few seconds.").split("`")
  const place = part("#summary-advice")
  if (place.textContent !== words.join("")) place.replaceChildren(...words.map((each, index) => (index % 2 ? make("code", {}, each) : each)))
}

/** @param {{ summary: Summary, services: Record<string, string>, jobs: Record<string, number>, accounts: Account[], workers: Worker[], failures: Failure[], sources?: Source[], minutes: import("./workers-chart.js").Minute[] }} overview */
function show({ summary, services, jobs, accounts, workers, failures, sources = [], minutes }) {
  readAt = new Date().toLocaleTimeString()
  view.classList.add("loaded")
  showServices(services)
  showSummary(withOutage(summary, services))
  for (const name of STATES) write(view, { [`#jobs-${name}`]: jobs[name].toLocaleString("en") })
  write(view, {
    "#longest-wait": jobs.waiting ? duration(jobs.oldest_wait_seconds) : "–",
    "#worker-count": workers.length ? plural(workers.length, "worker") : "Workers",
  })
  drawHour(part("#made-chart"), minutes, { completed: "completed", variants: "for URLs", failed: "failed" })
  drawHour(part("#waiting-chart"), minutes, { waiting: "waiting" })
  showRows(part("#account-list"), new Map(accounts.map((each) => [each.account, each])), showAccount, { isSorted: true })
  showRows(part("#worker-list"), new Map(workers.map((each) => [each.id, each])), showWorker)
  showRows(part("#failure-list"), new Map(failures.map((each) => [each.code, each])), showFailure)
  part("#source-caches").hidden = !sources.length
  showRows(part("#source-list"), new Map(sources.map((each) => [each.name, each])), showSource)
}

/** @type {(row: HTMLElement, source: Source) => void} */
function showSource(row, { name, cached_bytes, max_bytes }) {
  write(row, { strong: name, small: `${bytes(cached_bytes)} of ${bytes(max_bytes)} cached` })
}

/** @type {(row: HTMLElement, account: Account) => void} */
function showAccount(row, { account, waiting }) {
  write(row, { small: `${waiting.toLocaleString("en")} waiting` })
  showOwner(row, account, "waiting")
  part(".cancel", row).ariaLabel = `Cancel waiting jobs: ${labelOf(account)}`
  onPress(part(".cancel", row), () => askAndCancel(account))
}

/** @type {(row: HTMLElement, worker: Worker) => void} */
function showWorker(row, { name, version, processes, busy, is_sandboxed, fault, differences }) {
  const has = differences.map((each) => ` · has ${each}`).join("")
  write(row, { strong: name, small: `${processes} ${processes === 1 ? "process" : "processes"} · version ${version}${has}`, ".busy": `${Math.round(busy * 100)} % busy` })
  part("progress", row).setAttribute("value", String(busy))
  part(".unsandboxed", row).hidden = is_sandboxed
  part(".unfit", row).hidden = !fault
  write(row, { ".unfit span": fault ? `It ${fault}.` : "" })
}

/** @type {(row: HTMLElement, failure: Failure) => void} */
function showFailure(row, { code, jobs, images }) {
  const [cause, remedy, isHopeless] = CAUSES[code] ?? [code, ""]
  write(row, { strong: cause, ".count": `${plural(jobs, "rendition")} of ${plural(images, "picture")}`, small: remedy })
  part("strong", row).title = code
  const button = part("button", row)
  Object.assign(button, { hidden: Boolean(isHopeless), ariaLabel: `Retry: ${cause}` })
  onPress(button, async () => {
    if (code === "cancelled" && !(await confirmed(`Queue ${plural(jobs, "cancelled job")} again, of all accounts?`, "Retry"))) return
    const queued = await retryJobs({ code }, (soFar) => say(`${plural(soFar, "rendition")} queued again so far.`))
    say(`${plural(queued, "rendition")} queued again.`)
  })
}
