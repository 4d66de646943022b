// Trashing, restoring, moving and a window's edge cause no events.
// So the page compares its list with the service's: now and then, and when the user returns.

import { service } from "./api.js"
import { recheckOpened } from "./detail-state.js"
import { recount } from "./filter.js"
import { rereadFolders } from "./folders.js"
import { showHeld } from "./held-changes.js"
import { forget, imageOf, listedImages, shownFilter, updateFound, wasFound } from "./list.js"
import { throttled } from "./pacing.js"
import { Search, hasWords, matches } from "./search.js"
import { list } from "./tiles.js"

/** @typedef {import("./client/index.js").Image} Image */

const PAUSE_MILLISECONDS = 30_000
// Further down, a tile is corrected when it is opened or changed.
const MAX_PAGES = 5

export function watchColleagues() {
  const recheck = throttled(async () => document.hidden || Promise.all([recheckOpened(), recheckList()]))
  addEventListener("focus", recheck)
  document.addEventListener("visibilitychange", recheck)
  list?.addEventListener("doubted", throttled(recheckList))
  setInterval(recheck, PAUSE_MILLISECONDS)
}

export async function recheckList() {
  const wanted = await shownFilter()
  if (!wanted) return
  /** @type {Map<string, Image>} */
  const before = new Map(listedImages().map((image) => [image.id, image]))
  const search = new Search(wanted, service, new AbortController().signal)
  /** @type {Map<string, Image>} */
  const found = new Map()
  // What has changed on this page meanwhile is newer than the response.
  const gone = new Set()
  const onGone = (/** @type {any} */ { detail }) => gone.add(detail)
  const isUntouched = (/** @type {string} */ id) => imageOf(id) === before.get(id) && !gone.has(id)
  list?.addEventListener("gone", onGone)
  try {
    for (let page = 0; page < MAX_PAGES && search.hasMore && (!page || found.size < before.size); page++) {
      for (const image of await search.next()) found.set(image.id, image)
    }
    showHeld()
  } finally {
    list?.removeEventListener("gone", onGone)
  }
  if (wanted !== (await shownFilter())) return
  // An upload stays where it is, even if it doesn't match.
  const isExpected = (/** @type {Image} */ image) => wasFound(image.id) || (!hasWords(wanted) && matches(image, wanted))
  const left = [...before.values()].filter((image) => !found.has(image.id) && search.hasPassed(image) && isExpected(image) && isUntouched(image.id))
  const changed = [...found.values()].filter((image) => isUntouched(image.id) && placeOf(image) !== placeOf(before.get(image.id)))
  for (const { id } of left) forget(id)
  for (const image of changed) updateFound(image)
  // The counts also have pictures that aren't listed.
  recount()
  if (left.length || changed.length) rereadFolders()
}

const placeOf = (/** @type {Image | undefined} */ image) => JSON.stringify([image?.key, image?.filename, image?.trashed_at, image?.public_from, image?.public_until, image?.private, image?.hold])
