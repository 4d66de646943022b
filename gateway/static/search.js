// Finds the pictures that a filter means. A search text may be words or an id, so this merges two of the API's lists.

import { IMAGES } from "./api.js"
import { factsOf, hasFacts } from "./facts.js"
import { isLimited, takenAt, wasTakenIn } from "./taken.js"
import { isEarlier, isReplacing, note } from "./versions.js"
import { isPublic } from "./window.js"

const PAGE = 100
// The filter's `only`, as the service's `public`.
const PUBLIC = { public: true, "not-public": false }
// The service's limits for `q`.
export const MAX_WORDS = 16
export const LONGEST_SEARCH = 255
const ID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/i
const WITHOUT_DASHES = /^(\w{8})(\w{4})(\w{4})(\w{4})(\w{12})$/

// As the service compares them: see common/domain/images/label_checks.py.
const folded = (text) => text.toLowerCase().normalize()
export const comparedTag = (tag) => folded(tag.trim()).replaceAll("i\u0307", "i").replaceAll("ς", "σ")

export const isSameTag = (a, b) => comparedTag(a) === comparedTag(b)

// Returns what a text may mean: each is `{ words }` or `{ id }`, and `{}` is any picture.
export function meanings(text) {
  if (!text) return [{}]
  const id = text.replace(WITHOUT_DASHES, "$1-$2-$3-$4-$5").match(ID)?.[0].toLowerCase()
  return [{ words: text.toWellFormed().split(/\s+/) }, ...(id ? [{ id }] : [])]
}

// As much of the words as the service takes.
export const queryOf = (words) => [...words.slice(0, MAX_WORDS).join(" ")].slice(0, LONGEST_SEARCH).join("")

// Only the service can say which pictures such a filter means.
export const hasWords = ({ meant: [{ words }] }) => Boolean(words)

// Returns where the keys that a search found lie: for each subfolder of `folder`, the deepest folder that has all of its keys.
export function foldersOf(keys, folder) {
  const paths = keys.filter((key) => key.startsWith(folder)).map((key) => key.slice(folder.length).split("/").slice(0, -1))
  const shared = (a, b) => {
    const end = a.findIndex((name, depth) => name !== b[depth])
    return end < 0 ? a : a.slice(0, end)
  }
  const groups = Map.groupBy(paths.filter(({ length }) => length), ([first]) => first)
  return [...groups.values()].map((group) => `${folder}${group.reduce(shared).join("/")}/`).sort()
}

// Whether a filter lists a file that was refused ("failed") or skipped. The service doesn't know it, so it can't be asked.
export const matchesFile = ({ name, folder }, state, { only, tags, taken, facts, meant: [{ words = [] }] }) =>
  (!only || only === state) && !tags.length && !isLimited(taken) && !hasFacts(facts) && words.every((word) => folded(folder + name).includes(folded(word)))

const hasFact = ({ embedded }, [name, text]) => factsOf(embedded ?? {})[name].some((each) => isSameTag(each, text))

// Whether a picture matches all of a filter but its words. `filter`: see filter.js.
export function matches(image, { folder, only, tags, owner, taken, facts, meant }) {
  if (!wasTakenIn(image, taken)) return false
  if (!Object.entries(facts).every((fact) => hasFact(image, fact))) return false
  const has = (tag) => image.tags?.some((each) => isSameTag(each, tag))
  const key = only === "earlier" ? image.former_key : image.key
  const isBelow = (prefix) => !prefix || key?.startsWith(prefix)
  // Whoever pastes an old link wants to see its picture.
  const isCurrent = (!isEarlier(image) && !isReplacing(image)) || meant.some(({ id }) => id === image.id)
  const isWanted = { failed: image.status === "failed", earlier: isEarlier(image), trash: true }[only] ?? isCurrent
  const fitsPublic = !(only in PUBLIC) || PUBLIC[only] === isPublic(image)
  return isWanted && fitsPublic && Boolean(image.trashed) === (only === "trash") && isBelow(folder) && tags.every(has) && (!owner || image.owner === owner)
}

// The text by which a picture is sorted, as the service sorts it. Ids grow with time.
export const sortKey = (image, { order }) => (order === "taken" ? `${takenAt(image)} ${image.id}` : image.id)

export const comesBefore = (key, other, { order }) => (order === "oldest" ? key < other : key > other)

export const isAhead = (image, other, filter) => comesBefore(sortKey(image, filter), sortKey(other, filter), filter)

// The pictures of one filter, read page by page.
export class Search {
  #client
  #signal
  #lists
  #last = null

  constructor(filter, client, signal) {
    this.filter = filter
    this.#client = client
    this.#signal = signal
    this.#lists = filter.meant.map((meaning) => ({ meaning, items: [], cursor: null, isRead: false }))
  }

  get hasMore() {
    return this.#lists.some(({ items, isRead }) => items.length || !isRead)
  }

  // Whether a picture belongs among those that were returned, and won't come with a later page.
  hasPassed(image) {
    return !this.hasMore || (this.#last !== null && !isAhead(this.#last, image, this.filter))
  }

  // Returns the next pictures, which may be none. After an error, it can be called again.
  async next() {
    await Promise.all(this.#lists.filter(({ items, isRead }) => !items.length && !isRead).map((list) => this.#read(list)))
    this.#signal.throwIfAborted()
    const found = []
    // The next page of a list that has run out may have pictures that come first.
    while (found.length < PAGE && this.hasMore && this.#lists.every(({ items, isRead }) => items.length || isRead)) {
      const heads = this.#lists.filter(({ items }) => items.length)
      const image = heads.reduce((a, b) => (isAhead(b.items[0], a.items[0], this.filter) ? b : a)).items.shift()
      if (image.id !== this.#last?.id) found.push(image)
      this.#last = image
    }
    return found.filter((image) => matches(image, this.filter))
  }

  async #read(list) {
    const { folder, only, tags, owner, taken, facts, order } = this.filter
    const { words, id } = list.meaning
    const q = words && queryOf(words)
    const status = only === "failed" ? only : null
    const kind = { status, trashed: only === "trash" || null, only_earlier: only === "earlier" || null, public: PUBLIC[only] }
    const days = { taken_from: taken.from || null, taken_until: taken.until || null }
    const query = { limit: PAGE, order, ...kind, ...days, ...facts, q, tag: tags, key_prefix: folder || null, owner: owner || null, cursor: list.cursor }
    const { items, next_cursor } = id ? await this.#readOne(id) : await this.#client.read(IMAGES, { query, signal: this.#signal })
    items.forEach(note)
    Object.assign(list, { items, cursor: next_cursor, isRead: !next_cursor })
  }

  async #readOne(id) {
    try {
      return { items: [await this.#client.read(`${IMAGES}/${id}`, { signal: this.#signal })] }
    } catch (error) {
      if (error.status !== 404) throw error
      return { items: [] }
    }
  }
}
