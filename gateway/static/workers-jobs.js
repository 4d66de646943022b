// The jobs behind one of the four numbers. The address names the list, so Back returns to it from a picture.

import { service } from "./api.js"
import { say } from "./dom.js"
import { fullLabelOf, labelOf, learnNames } from "./names.js"
import { plural } from "./words.js"
import { retryJobs } from "./workers-bulk.js"
import { askAndCancel } from "./workers-cancel.js"
import { TIMEOUT_MILLISECONDS, duration, onPress, part, reasonOf, showRows, write } from "./workers-rows.js"

/**
 * @typedef {{ id: string, image_id: string, owner: string, filename: string, processing: string, state: string, priority: string,
 *   attempts: number, since: string, next_attempt_at: string | null, last_error: string | null, worker: string | null }} Job
 */

export const STATES = ["waiting", "running", "delayed", "failed"]
const PAGE_SIZE = 25

const section = part("#jobs")
/**
 * `state` is empty while no list is open. `cursors` has one for each page after the first, up to the one that is shown.
 * @type {{ state: string, owner?: string, cursors: string[] }}
 */
let listed = { state: "", cursors: [] }

export function watchJobs() {
  for (const state of STATES) part(`#jobs-${state}`).onclick = () => (listed.state === state && !listed.owner ? close() : openJobs(state))
  part("#close-jobs").onclick = close
  section.addEventListener("keydown", ({ key }) => key === "Escape" && close())
  part("#all-accounts").onclick = () => openJobs(listed.state)
  part("#previous-jobs").onclick = () => openJobs(listed.state, listed.owner, listed.cursors.slice(0, -1))
  onPress(part("#retry-delayed"), retryDelayed)
  onPress(part("#cancel-listed"), async () => listed.owner && askAndCancel(listed.owner))
  const { jobs, owner } = Object.fromEntries(new URLSearchParams(location.search))
  if (STATES.includes(jobs)) openJobs(jobs, owner || undefined)
}

function title() {
  const { state, owner, cursors } = listed
  return `${state[0].toUpperCase()}${state.slice(1)} jobs${owner ? ` of ${fullLabelOf(owner)}` : ""}${cursors.length ? `, page ${cursors.length + 1}` : ""}`
}

function close() {
  part(`#jobs-${listed.state}`).focus()
  openJobs("")
}

/** @type {(state: string, owner?: string, cursors?: string[]) => void} */
export function openJobs(state, owner, cursors = []) {
  listed = { state, owner, cursors }
  history.replaceState(null, "", `?${new URLSearchParams({ view: "workers", ...(state && { jobs: state }), ...(owner && { owner }) })}`)
  for (const each of STATES) part(`#jobs-${each}`).ariaExpanded = String(each === state)
  section.hidden = !state
  if (!state) return
  write(section, { h3: title(), ".hint": "One moment …", "#jobs-problem": "" })
  part("#job-list").replaceChildren()
  part("#all-accounts").hidden = !owner
  part("#cancel-listed").hidden = !owner || !["waiting", "delayed"].includes(state)
  part("#retry-delayed").hidden = state !== "delayed"
  part("#previous-jobs").hidden = !cursors.length
  part("#next-jobs").hidden = true
  part("h3", section).focus()
  readJobs()
}

export async function readJobs() {
  const asked = listed
  const { state, owner, cursors } = asked
  if (!state) return
  try {
    const query = { state, owner, limit: PAGE_SIZE, cursor: cursors.at(-1) }
    /** @type {{ items: Job[], next_cursor: string | null }} */
    const { items, next_cursor } = await service.read("api/v1/jobs", { query, signal: AbortSignal.timeout(TIMEOUT_MILLISECONDS) })
    await learnNames(owner ? [owner] : items.map((job) => job.owner))
    if (asked !== listed) return
    write(section, { h3: title(), ".hint": `There are no ${state} jobs${cursors.length || next_cursor ? " on this page" : ""}.`, "#jobs-problem": "" })
    showRows(part("#job-list"), new Map(items.map((each) => [each.id, each])), showJob, { isSorted: true })
    Object.assign(part("#next-jobs"), { hidden: !next_cursor, onclick: () => next_cursor && openJobs(state, owner, [...cursors, next_cursor]) })
  } catch (error) {
    if (asked === listed) write(section, { "#jobs-problem": `This list isn't up to date. ${reasonOf(error)}` })
  }
}

/** @type {(row: HTMLElement, job: Job) => void} */
function showJob(row, job) {
  const { image_id, owner, filename, processing, state, since, last_error } = job
  const age = duration(Math.max(0, Date.now() - Date.parse(since)) / 1000)
  write(row, {
    a: filename,
    code: processing,
    time: state === "failed" ? `${age} ago` : `for ${age}`,
    ".error": last_error ?? "",
    small: detailsOf(job),
  })
  part("a", row).setAttribute("href", `./#${image_id}`)
  Object.assign(part("time", row), { dateTime: since, title: new Date(since).toLocaleString() })
  showOwner(row, owner, state)
  const label = state === "failed" ? "Retry" : "Retry now"
  write(row, { ".retry": label })
  Object.assign(part(".retry", row), { hidden: !["delayed", "failed"].includes(state), ariaLabel: `${label}: ${filename}` })
  onPress(part(".retry", row), async () => say(await retry(job)))
}

/**
 * Returns what came of it, in words.
 * @param {Job} job
 */
async function retry({ id, filename, state }) {
  const queued = await retryJobs({ job_id: id, state }, () => {})
  return queued ? `${filename} is queued again.` : `This job of ${filename} is no longer ${state === "failed" ? "a failed one" : "delayed"}.`
}

/**
 * Fills the row's button that lists the owner's jobs in this state.
 * @type {(row: HTMLElement, owner: string, state: string) => void}
 */
export function showOwner(row, owner, state) {
  write(row, { ".account": labelOf(owner) })
  Object.assign(part(".account", row), { title: `Show the jobs of ${owner}`, onclick: () => openJobs(state, owner) })
}

/** @param {Job} job */
function detailsOf({ worker, next_attempt_at, attempts, priority }) {
  const details = [
    worker && `On ${worker}`,
    next_attempt_at && `Next attempt at ${new Date(next_attempt_at).toLocaleTimeString()}`,
    attempts && plural(attempts, "attempt"),
    priority !== "normal" && `${priority} priority`,
  ]
  return details.filter(Boolean).join(" · ")
}

async function retryDelayed() {
  const queued = await retryJobs({ state: "delayed", owner: listed.owner }, (soFar) => say(`${plural(soFar, "job")} queued again so far.`))
  say(`${plural(queued, "job")} queued again.`)
}
