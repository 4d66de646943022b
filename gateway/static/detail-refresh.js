// Refreshing a source's copy: the service forgets its sizes, and asks the origin again.

import { mayChange } from "./accounts.js"
import { addressOf, addressed, forgetKey } from "./address.js"
import { allowed, pathOf, service } from "./api.js"
import { save, storedImage } from "./detail-state.js"
import { button, find, say, sayError } from "./dom.js"
import { update } from "./list.js"
import { user } from "./session.js"
import { hasHiddenArea } from "./typed-hiding.js"

/** @typedef {import("./client/index.js").Image} Image */

// A source without an owner has an account of its own, whose id begins so.
const SOURCE_ACCOUNT = "source:"

// Settles when the latest refresh has ended.
/** @type {Promise<unknown>} */
export let refreshed = Promise.resolve()

/**
 * Requests the picture as a visitor does, which makes the service ask the origin. Returns null if the page has no URL for that.
 * @param {Image} copy
 */
async function requestByPath(copy) {
  const [path, { presets, presetsOnly }] = await Promise.all([pathOf(copy), allowed()])
  if (!path || (presetsOnly && !presets.length)) return null
  const size = presetsOnly ? `preset=${encodeURIComponent(presets[0].name)}` : "w=100"
  // On this page's own origin, and with a name that no cache has seen.
  const own = new URL(path).pathname.slice(new URL(path).pathname.indexOf("/s/") + 1)
  return fetch(`${own}?${size}&v=${Date.now()}`, { cache: "no-store" })
}

/**
 * Purges the copy's path, and has it fetched. `image_id` is null if the file is gone. Returns nothing for a copy by query.
 * @param {Image} copy
 * @returns {Promise<{ image_id: string | null } | undefined>}
 */
async function fetchAgain({ key, owner }) {
  /** @type {{ fetched: { owner: string, image_id: string | null }[] }} */
  const { fetched } = await service.read("api/v1/purges", { method: "POST", json: { key, fetch: true } })
  return fetched.find((each) => each.owner === owner)
}

/** @param {Image} copy */
const isAnothers = ({ owner }) => owner !== user().id && !owner.startsWith(SOURCE_ACCOUNT)

/**
 * Opens a newer copy in the addressed one's place.
 * @param {Image} fresh
 * @param {import("./typed-hiding.js").Described[]} described
 */
function openInstead(fresh, described) {
  const { id, steps } = addressed()
  forgetKey(id)
  const isOutdated = hasHiddenArea(steps ?? "", described)
  location.replace(addressOf(fresh.id, isOutdated ? "" : steps))
  if (isOutdated) say("The source's file has changed, so the steps were left out. Draw the hidden areas again.")
}

/** Goes on to the picture that the addressed path shows now, if that is another. Returns whether it is. */
export async function openSuccessor() {
  const { id, key } = addressed()
  if (!key) return false
  /** @type {{ items: { owner: string, image_id: string | null }[] }} */
  const { items } = await service.read("api/v1/paths", { query: { key } })
  // An admin sees the sources of all accounts, and two of them may have the key.
  const shown = storedImage()
  const ids = items.filter(({ owner }) => shown?.id !== id || owner === shown.owner).map(({ image_id }) => image_id)
  const current = ids.find(Boolean)
  if (!current || ids.includes(id)) return false
  const [fresh, { steps }] = await Promise.all([service.get(current), allowed()])
  if (addressed().id === id) openInstead(fresh, steps)
  return true
}

/**
 * Returns what to tell the user.
 * @param {Image} copy
 */
async function refreshCopy(copy) {
  await save(copy.id)
  const outcome = await fetchAgain(copy)
  if (!outcome) return `${copy.filename} will be fetched again when somebody next asks for it.`
  if (!outcome.image_id) return `The source no longer has ${copy.filename}.`
  if (outcome.image_id === copy.id) return "The source has no newer file that can be shown right now."
  const [fresh, { steps }] = await Promise.all([service.get(outcome.image_id), allowed()])
  update(fresh)
  if (addressed().id === copy.id) openInstead(fresh, steps)
  return `${fresh.filename} is refreshed.`
}

/** @param {Image} copy */
function mayRefresh(copy) {
  if (!isAnothers(copy)) return true
  return mayChange([copy], { question: `Refresh “${copy.filename}”?`, answer: "Refresh", effect: "If the source's file has changed, its paths show the new one." })
}

/**
 * Has the service fetch the file of a copy that can't be shown.
 * @param {Image} copy
 */
async function fetchChangedFile(copy) {
  if ((await requestByPath(copy)) || user().isReader || isAnothers(copy)) return
  // A purge deletes sizes that visitors may need. So it is only for a copy that the service has found outdated, and has discarded.
  const { done: isDiscarded } = await service.images({ key: copy.key ?? "", owner: copy.owner }).next()
  if (isDiscarded) await fetchAgain(copy)
}

// A folder's copy has no file of its own, so it can't be shown once the file there has changed.
find("stage")?.addEventListener("unloadable", () => {
  const copy = storedImage()
  // The stage already says that the picture can't be loaded.
  if (copy?.is_copy && copy.key) refreshed = fetchChangedFile(copy).then(openSuccessor).catch(() => {})
})

/**
 * Returns the button that refreshes a copy, if the user may.
 * @param {Image} copy
 */
export function refreshButton(copy) {
  if (!copy.is_copy || !copy.key || user().isReader) return false
  const control = button("Refresh", async () => {
    if (control.ariaDisabled === "true") return
    control.ariaDisabled = "true"
    if (await mayRefresh(copy)) {
      refreshed = refreshCopy(copy).then(say, sayError)
      await refreshed
    }
    control.ariaDisabled = "false"
  })
  return control
}
