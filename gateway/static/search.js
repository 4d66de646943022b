// Finds the pictures that a filter means. A search text may be several things, so this merges several of the API's lists.

import { IMAGES } from "./api.js"
import { isEarlier, isReplacing, note } from "./versions.js"

const PAGE = 100
const LONGEST = { name: 255, tag: 64, key: 512 }
// Each tag or folder that begins with the text costs a request.
const MOST_GUESSES = 3
const ID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/i

// As the service compares them: see common/domain/labels.py.
const folded = (text) => text.toLowerCase().normalize()
const comparedName = (name) => folded(name).toUpperCase().replaceAll("I\u0307", "I")
const comparedTag = (tag) => folded(tag.trim()).replaceAll("i\u0307", "i").replaceAll("ς", "σ")

export const isSameTag = (a, b) => comparedTag(a) === comparedTag(b)

// Returns what a text may mean in a folder: each is `{ name }`, `{ tag }`, `{ prefix }` or `{ id }`, and `{}` is any picture.
export function meanings(text, folder, knownTags, subfolders) {
  if (!text) return [{}]
  const tags = knownTags.filter((tag) => comparedTag(tag).startsWith(comparedTag(text)) && !isSameTag(tag, text))
  const typed = [folder + text, ...(folder && text.startsWith(folder) ? [text] : [])]
  const folders = subfolders.filter((each) => folded(each).startsWith(folded(folder + text)) && !each.startsWith(folder + text))
  return [
    text.length <= LONGEST.name && { name: text },
    ...[text, ...tags.slice(0, MOST_GUESSES)].map((tag) => tag.length <= LONGEST.tag && { tag }),
    ...[...typed, ...folders.slice(0, MOST_GUESSES)].map((prefix) => prefix.length <= LONGEST.key && { prefix }),
    ID.test(text) && { id: text.match(ID)[0].toLowerCase() },
  ].filter(Boolean)
}

// `filter`: see filter.js.
export function matches(image, { folder, only, tags, meant }) {
  const has = (tag) => image.tags?.some((each) => isSameTag(each, tag))
  const isBelow = (prefix) => !prefix || image.key?.startsWith(prefix)
  const isMeant = ({ name, tag, prefix, id }) =>
    (!name || comparedName(image.filename).includes(comparedName(name))) && (!tag || has(tag)) && isBelow(prefix) && (!id || id === image.id)
  // Whoever pastes an old link wants to see its picture.
  const isCurrent = (!isEarlier(image) && !isReplacing(image)) || meant.some(({ id }) => id === image.id)
  const isWanted = { failed: image.status === "failed", earlier: isEarlier(image), trash: true }[only] ?? isCurrent
  return isWanted && Boolean(image.trashed) === (only === "trash") && isBelow(folder) && tags.every(has) && meant.some(isMeant)
}

// Ids grow with time.
export const comesBefore = (id, other, { order }) => (order === "oldest" ? id < other : id > other)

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
  hasPassed(id) {
    return !this.hasMore || (this.#last !== null && !comesBefore(this.#last, id, this.filter))
  }

  // Returns the next pictures, which may be none. After an error, it can be called again.
  async next() {
    await Promise.all(this.#lists.filter(({ items, isRead }) => !items.length && !isRead).map((list) => this.#read(list)))
    this.#signal.throwIfAborted()
    const found = []
    // The next page of a list that has run out may have pictures that come first.
    while (found.length < PAGE && this.hasMore && this.#lists.every(({ items, isRead }) => items.length || isRead)) {
      const heads = this.#lists.filter(({ items }) => items.length)
      const image = heads.reduce((a, b) => (comesBefore(b.items[0].id, a.items[0].id, this.filter) ? b : a)).items.shift()
      if (image.id !== this.#last) found.push(image)
      this.#last = image.id
    }
    return found.filter((image) => matches(image, this.filter))
  }

  async #read(list) {
    const { folder, only, tags, order } = this.filter
    const { name, tag, prefix = folder, id } = list.meaning
    const status = only === "failed" ? only : null
    const query = { limit: PAGE, order, status, name, tag: tag ? [...tags, tag] : tags, key_prefix: prefix || null, trashed: only === "trash" || null, cursor: list.cursor }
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
