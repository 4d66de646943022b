// The address of an opened picture is `#ID`, and that of its playground is `#ID/playground?steps=…`.
// A source's copy gets another id when its file changes, so its address also has `key=…`.

import { FACT_LABELS } from "./facts.js"
import { isDay } from "./taken.js"

/** @type {Map<string, string>} */
const keysOfCopies = new Map()

/** @param {{ id: string, key: string | null, is_copy: boolean }} image */
export function noteKey({ id, key, is_copy: isCopy }) {
  if (isCopy && key) keysOfCopies.set(id, key)
}

// An outdated copy that stays, as for its links, is opened by its id alone.
export const forgetKey = (/** @type {string} */ id) => keysOfCopies.delete(id)

// Going to an admins' view or back loads the page anew. After a login, the address is restored only later.
export const adminView = () => ["workers", "activity"].find((view) => view === new URLSearchParams(location.search).get("view"))

/** @param {Record<string, string>} filters `target`, `actor` or `account` */
export const activityAddress = (filters) => `?${new URLSearchParams({ view: "activity", ...filters })}`

/**
 * `steps` is null outside the playground, and empty if the address names none.
 * @returns {{ id: string, steps: string | null, key: string | null }}
 */
export function addressed() {
  const [, id = "", playground, query] = /^#(.*?)(\/playground)?(\?.*)?$/s.exec(location.hash) ?? []
  const values = new URLSearchParams(query)
  return { id, steps: playground ? (values.get("steps") ?? "") : null, key: values.get("key") }
}

/** @type {(id: string, steps: string | null) => string} */
export function addressOf(id, steps) {
  const key = keysOfCopies.get(id)
  const query = String(new URLSearchParams({ ...(key && { key }), ...(steps && { steps }) })).replace(/%3A|%3D|%40|%7C/g, decodeURIComponent)
  return `#${id}${steps === null ? "" : "/playground"}${query && `?${query}`}`
}

/** @typedef {{ text: string, tags: string[], only: string, owner: string, taken: import("./taken.js").Period, facts: import("./facts.js").Facts }} Choices What narrows the list, besides its folder. */

/** @returns {Choices} */
export function addressedChoices() {
  const query = new URLSearchParams(location.search)
  const only = ["failed", "earlier", "public", "not-public"].find((each) => each === query.get("only")) ?? ""
  const [from, until] = ["taken_from", "taken_until"].map((name) => query.getAll(name).find(isDay) ?? "")
  const facts = Object.fromEntries([...query].filter(([name, text]) => Object.hasOwn(FACT_LABELS, name) && text.trim()))
  return { text: query.get("q") ?? "", tags: query.getAll("tag").filter(Boolean), only, owner: query.get("owner") ?? "", taken: { from, until }, facts }
}

/**
 * Puts them into the address, without a new step in the history.
 * @param {Choices} choices
 */
export function addressChoices({ text, tags, only, owner, taken, facts }) {
  const query = new URLSearchParams(location.search)
  for (const name of Object.keys(FACT_LABELS)) query.delete(name)
  for (const [name, value] of Object.entries(facts)) query.set(name, value)
  for (const [name, values] of Object.entries({ q: [text], tag: tags, only: [only], owner: [owner], taken_from: [taken.from], taken_until: [taken.until] })) {
    query.delete(name)
    for (const value of values.filter(Boolean)) query.append(name, value)
  }
  const search = String(query).replaceAll("%2F", "/")
  history.replaceState(null, "", location.pathname + (search && `?${search}`) + location.hash)
}
