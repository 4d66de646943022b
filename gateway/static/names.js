// People's names, for admins. A name needn't be unique, so it always comes with its id, or with the beginning of a UUID.

import { service } from "./api.js"
import { make } from "./dom.js"
import { accountName } from "./words.js"

/** @typedef {{ id: string, name: string }} Person */

const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i
const NAME_IN_LABEL = /^(.+) \(.+\)$/
const SHORT_ID_LENGTH = 8
const MAX_NAME_LENGTH = 100
const MAX_IDS = 100
// Proxies limit the length of a URL.
const MAX_QUERY_LENGTH = 4000
const FRESH_MILLISECONDS = 60_000
const TIMEOUT_MILLISECONDS = 5000

/** @type {Map<string, string>} */
const names = new Map()
/** @type {Map<string, number>} */
const askedAt = new Map()
/** @type {string[]} */
const unread = []
let reading = Promise.resolve()

/** @type {(id: string, name?: string | null) => void} */
export function noteName(id, name) {
  if (name) names.set(id, name)
  else names.delete(id)
}

/** @type {(id: string, shownId: string) => string} */
const withName = (id, shownId) => ((names.get(id) ?? id) === id ? accountName(id) : `${names.get(id)} (${shownId})`)

/** @param {string} id */
export const fullLabelOf = (id) => withName(id, id)

/**
 * Returns a text such as "ann (c722bde2)" or "/s/photos/", or the id if no name is known.
 * @param {string} id
 */
export function labelOf(id) {
  const short = id.slice(0, SHORT_ID_LENGTH)
  const isAmbiguous = [...names].some(([other, name]) => other !== id && other.startsWith(short) && name === names.get(id))
  return withName(id, UUID.test(id) && !isAmbiguous ? short : id)
}

/**
 * Reads the names that weren't asked for lately. Calls of the same moment share a request. It never fails, because ids work without names.
 * @param {string[]} ids
 */
export function learnNames(ids) {
  for (const id of ids) {
    if (Date.now() - (askedAt.get(id) ?? 0) < FRESH_MILLISECONDS) continue
    askedAt.set(id, Date.now())
    unread.push(id)
  }
  reading = reading.then(readUnread).catch(() => {})
  return reading
}

async function readUnread() {
  while (unread.length) {
    let count = MAX_IDS
    while (count > 1 && String(new URLSearchParams(unread.slice(0, count).map((id) => ["id", id]))).length > MAX_QUERY_LENGTH) count--
    const ids = unread.splice(0, count)
    const people = await readPeople({ id: ids }, AbortSignal.timeout(TIMEOUT_MILLISECONDS))
    for (const id of ids) noteName(id, people.find((each) => each.id === id)?.name)
  }
}

/** @type {(query: { id?: string[], q?: string }, signal: AbortSignal) => Promise<Person[]>} */
async function readPeople(query, signal) {
  return /** @type {{ items: Person[] }} */ (await service.read("api/v1/names", { query, signal })).items
}

/**
 * Returns the people whose name begins with the text.
 * @type {(text: string, signal: AbortSignal) => Promise<Person[]>}
 */
export async function findPeople(text, signal) {
  const people = [...text].length > MAX_NAME_LENGTH ? [] : await readPeople({ q: text }, signal)
  for (const { id, name } of people) noteName(id, name)
  return people
}

/**
 * Returns the ids of the people that a text may mean.
 * `exact`: it is their name, their short id or their label. `similar` also has those whose name only begins so.
 * @param {string} text
 */
export async function interpretLabel(text) {
  const { signal } = new AbortController()
  const name = NAME_IN_LABEL.exec(text)?.[1]
  const [beginning, named] = await Promise.all([findPeople(text, signal), name ? findPeople(name, signal) : []])
  const isExact = (/** @type {Person} */ { id, name }) => {
    const spellings = [name, id.slice(0, SHORT_ID_LENGTH), labelOf(id), fullLabelOf(id)]
    return spellings.some((each) => each.toLowerCase() === text.toLowerCase())
  }
  const exact = new Set([...beginning, ...named].filter(isExact).map(({ id }) => id))
  return { exact: [...exact], similar: [...new Set([...exact, ...beginning.map(({ id }) => id)])] }
}

/**
 * Makes an element that shows the id until the name has been read.
 * @type {(id: string, label?: (id: string) => string) => HTMLElement}
 */
export function nameTag(id, label = labelOf) {
  const tag = make("bdi", { title: accountName(id) }, label(id))
  learnNames([id]).then(() => tag.replaceChildren(label(id)))
  return tag
}
