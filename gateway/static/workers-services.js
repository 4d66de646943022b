// The services in the view "Workers": a row with each one's state, and the headline while one is down.

import { hasIssuer, settings } from "./session.js"
import { part, showRows, write } from "./workers-rows.js"

/** @typedef {import("./workers.js").Summary} Summary */

const UNKNOWN = "unknown"

/**
 * The gravest outage comes first.
 * @type {Record<string, { label: string, stops: string }>}
 */
const SERVICES = {
  database: { label: "Database", stops: "uploads and processing stop" },
  object_store: { label: settings.is_one_process ? "Storage" : "Object store", stops: "no new picture can be stored" },
  identity_provider: { label: "Identity provider", stops: "nobody can log in" },
  queue: { label: "Queue", stops: "new jobs start late" },
  cache: { label: "Cache", stops: "updates and new variants are slower" },
}

/** @param {string} name */
function isInstalled(name) {
  if (name === "identity_provider") return hasIssuer && !settings.is_standalone
  // One process has its queue and its cache in memory.
  return !(settings.is_one_process && ["queue", "cache"].includes(name))
}

/** @param {string} word */
const isDown = (word) => word !== "ok" && word !== UNKNOWN

/**
 * Returns a word for each service of this installation.
 * @param {Record<string, string>} checks
 */
function statesOf(checks) {
  const names = Object.keys(SERVICES).filter(isInstalled)
  const states = new Map(names.map((name) => [name, checks[name] ?? UNKNOWN]))
  // A gateway is unfit if it can read its store, but not write to it.
  if (checks.fitness && checks.object_store === "ok") states.set("object_store", "not writable")
  return states
}

/** @param {Record<string, string>} checks */
export function showServices(checks) {
  showRows(part("#services"), statesOf(checks), (row, word) => {
    write(row, { strong: SERVICES[row.dataset.name ?? ""].label, span: word })
    row.classList.toggle("down", isDown(word))
    row.classList.toggle("unknown", word === UNKNOWN)
  })
}

/**
 * Puts the gravest outage into the headline. What else is wrong follows below it.
 * @type {(summary: Summary, checks: Record<string, string>) => Summary}
 */
export function withOutage(summary, checks) {
  const [gravest, ...others] = [...statesOf(checks)]
    .filter(([, word]) => isDown(word))
    .map(([name, word]) => `The ${SERVICES[name].label.toLowerCase()} is ${word}: ${SERVICES[name].stops}`)
  if (!gravest) return summary
  const rest = summary.state === "keeping-up" ? [] : [summary.text]
  const advice = summary.advice ?? "`image-processor doctor` says what to do."
  return { state: "outage", text: gravest, advice: [...others, ...rest, advice].join(". ") }
}

/**
 * Returns the gateway's checks without the overview, which needs the database. Returns none if a proxy hides them.
 * @returns {Promise<Record<string, string>>}
 */
export async function probeServices() {
  try {
    const response = await fetch("health/ready", { signal: AbortSignal.timeout(5000) })
    return (await response.json()).checks ?? {}
  } catch {
    return {}
  }
}
