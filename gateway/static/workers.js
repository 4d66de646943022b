// The view "Workers": whether the service keeps up. It is shown instead of the library, so a backlog's events cost it nothing.

import { patient, service, sleep } from "./api.js"
import { make, say, sayError } from "./dom.js"
import { become, login, settings, user } from "./session.js"
import { plural } from "./words.js"
import { drawHour } from "./workers-chart.js"

/**
 * @typedef {{ id: string, host: string, version: string, processes: number, busy: number, is_sandboxed: boolean, fault?: string | null, differences?: string[] }} Worker
 * @typedef {{ code: string, jobs: number, images: number }} Failure
 * @typedef {{ state: string, text: string, advice: string | null }} Summary
 */

const POLL_MILLISECONDS = 3000
const TIMEOUT_MILLISECONDS = 15_000

/** @type {Record<string, [cause: string, remedy: string, isHopeless?: boolean]>} */
const CAUSES = {
  "attempts-exhausted": ["An outage or a crash", "Retry when the services are back."],
  "time-limit": ["Took too long", "Raise RENDER_SECONDS, then retry."],
  "memory-limit": ["Needed too much memory", "Add memory or raise RENDER_MEMORY_BYTES, then retry."],
  "limit-exceeded": ["Exceeded a limit", "Raise the limit that the picture's error names, then retry."],
  "missing-font": ["No font for a character", "Add a font to FONTS_DIR, restart the workers, then retry."],
  "corrupt-image": ["Damaged file", "Its owner has to send a whole file.", true],
  "source-missing": ["Missing original or watermark", "Its owner has to send it again.", true],
}

/** @type {(selector: string, within?: ParentNode) => HTMLElement} */
const part = (selector, within = document) => /** @type {HTMLElement} */ (within.querySelector(selector))

const view = part("#workers")
let readAt = ""

export async function watchWorkers() {
  document.title = `Workers · ${document.title}`
  if (!user().isAdmin) return showRefusal()
  login.addEventListener("needed", () => showStale("Log in to go on."))
  while (true) {
    if (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }))
    try {
      show(await service.read("api/v1/overview", { signal: AbortSignal.timeout(TIMEOUT_MILLISECONDS) }))
    } catch (error) {
      const { status, message } = /** @type {Error & { status?: number }} */ (error)
      if (status === 403) return showRefusal()
      showStale(`${status ? message : "The service can't be reached."} Trying again …`)
    }
    await sleep(POLL_MILLISECONDS)
  }
}

function showRefusal() {
  part("#overview").hidden = true
  part("#admins-only").hidden = false
  part(settings.embedded ? "#become-admin" : "#admin-key").hidden = false
  part("#become-admin").onclick = () => become("admin-user")
}

/** @param {string} reason */
function showStale(reason) {
  showSummary({ state: "stale", text: readAt ? `Not updated since ${readAt}` : "No figures yet", advice: reason })
}

/** @param {Summary} summary */
function showSummary({ state, text, advice }) {
  // Screen readers are told of a new state, but not of each new count.
  if (view.dataset.state !== state) part("#summary [role=status]").textContent = text
  view.dataset.state = state
  write(view, { "#summary h2": text })
  const words = (advice ?? "This view updates every few seconds.").split("`")
  const place = part("#summary-advice")
  if (place.textContent !== words.join("")) place.replaceChildren(...words.map((each, index) => (index % 2 ? make("code", {}, each) : each)))
}

/** @param {{ summary: Summary, jobs: Record<string, number>, workers: Worker[], failures: Failure[], minutes: import("./workers-chart.js").Minute[] }} overview */
function show({ summary, jobs, workers, failures, minutes }) {
  readAt = new Date().toLocaleTimeString()
  view.classList.add("loaded")
  showSummary(summary)
  for (const name of ["waiting", "running", "delayed", "failed"]) write(view, { [`#jobs-${name}`]: jobs[name].toLocaleString("en") })
  write(view, {
    "#longest-wait": jobs.waiting ? duration(jobs.oldest_wait_seconds) : "–",
    "#worker-count": workers.length ? plural(workers.length, "worker") : "Workers",
  })
  drawHour(part("#made-chart"), minutes, { completed: "completed", variants: "for URLs", failed: "failed" })
  drawHour(part("#waiting-chart"), minutes, { waiting: "waiting" })
  showRows(part("#worker-list"), new Map(workers.map((each) => [each.id, each])), showWorker)
  showRows(part("#failure-list"), new Map(failures.map((each) => [each.code, each])), showFailure)
}

/** @param {number} seconds */
const duration = (seconds) => (seconds < 120 ? `${Math.round(seconds)} s` : seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`)

/**
 * Sets texts by selector. One that is unchanged is left alone, so that it can be selected and copied.
 * @type {(within: HTMLElement, texts: Record<string, string>) => void}
 */
function write(within, texts) {
  for (const [selector, text] of Object.entries(texts)) {
    if (part(selector, within).textContent !== text) part(selector, within).textContent = text
  }
}

/**
 * Changes rows where they stand, and adds new ones at the end, from the template of the list's section.
 * @type {<T>(list: HTMLElement, items: Map<string, T>, fill: (row: HTMLElement, item: T) => void) => void}
 */
function showRows(list, items, fill) {
  const section = /** @type {HTMLElement} */ (list.parentElement)
  const { content } = /** @type {HTMLTemplateElement} */ (part("template", section))
  const rows = new Map([...list.querySelectorAll("li")].map((row) => [row.dataset.name, row]))
  for (const [name, item] of items) {
    const row = rows.get(name) ?? list.appendChild(document.importNode(part("li", content), true))
    rows.delete(name)
    row.dataset.name = name
    fill(row, item)
  }
  for (const row of rows.values()) {
    if (row.contains(document.activeElement)) part("h3", section).focus({ preventScroll: true })
    row.remove()
  }
}

/** @type {(row: HTMLElement, worker: Worker) => void} */
function showWorker(row, { host, version, processes, busy, is_sandboxed, fault, differences = [] }) {
  const has = differences.map((each) => ` · has ${each}`).join("")
  write(row, { strong: host, small: `${processes} ${processes === 1 ? "process" : "processes"} · version ${version}${has}`, ".busy": `${Math.round(busy * 100)} % busy` })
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
  Object.assign(button, { hidden: Boolean(isHopeless), ariaLabel: `Retry: ${cause}`, onclick: () => retry(code, button) })
}

/** @type {(code: string, button: HTMLElement) => Promise<void>} */
async function retry(code, button) {
  // A button that is disabled would lose the focus.
  if (button.ariaDisabled) return
  button.ariaDisabled = "true"
  try {
    say(`${plural(await patient.retryAll(code), "rendition")} queued again.`)
  } catch (error) {
    sayError(error)
  }
  button.ariaDisabled = null
}
