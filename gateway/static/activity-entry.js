// One entry of the audit trail in words: when, who and what.

import { activityAddress } from "./address.js"
import { button, make, sayError } from "./dom.js"
import { labelOf, noteName } from "./names.js"
import { user } from "./session.js"
import { accountName, shortId } from "./words.js"
import { askAndRestore } from "./workers-bulk.js"

/** @typedef {import("./client/index.js").AuditEntry} AuditEntry */

/**
 * The words before and after the target.
 * @type {Record<string, string[]>}
 */
const ACTIONS = {
  "image.delete": ["Deleted the picture ", " for good"],
  "image.trash": ["Put the picture ", " into the trash"],
  "image.restore": ["Restored the picture "],
  "image.move": ["Moved or renamed the picture "],
  "image.rename": ["Changed the file name of the picture "],
  "image.replace": ["Uploaded a replacement for the picture "],
  "image.private": ["Made the picture ", " private"],
  "image.publish": ["Made the picture ", " no longer private"],
  "image.window": ["Changed when the picture ", " is public"],
  "image.hold": ["Put the picture ", " on hold"],
  "image.release": ["Ended the hold of the picture "],
  "image.takedown": ["Took the picture ", " down"],
  "original.delete": ["Deleted the original of the picture "],
  "original.restore": ["Uploaded the original of the picture ", " again"],
  "file.refuse": ["Blocked the file of the picture "],
  "file.allow": ["Allowed the file of the picture ", " again"],
  "key.add": ["Made the API key "],
  "key.revoke": ["Revoked the API key "],
  "webhook.add": ["Added the webhook "],
  "webhook.change": ["Changed the webhook "],
  "webhook.delete": ["Deleted the webhook "],
  "jobs.cancel": ["Cancelled waiting jobs"],
  "jobs.restore": ["Queued cancelled jobs again"],
  "quota.set": ["Set the quota"],
  "account.erase": ["Erased the account"],
}

const ACTORS = { "user:": "User", "key:": "API key", "ticket:": "Upload ticket", "source:": "Cloudinary client of" }

const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" })
const timesOfUploads = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" })

/**
 * Makes a link to all entries with this value. <bdi> keeps right-to-left names from reordering the sentence.
 * @type {(filter: string, value: string, text?: string) => HTMLElement}
 */
const searchLink = (filter, value, text = value) => make("a", { href: activityAddress({ [filter]: value }), className: filter, title: filter === "target" ? value : accountName(value) }, make("bdi", {}, text))

/** @param {string} actor */
function who(actor) {
  if (actor === "command") return [searchLink("actor", actor, "A command on the server")]
  const [prefix, kind] = Object.entries(ACTORS).find(([prefix]) => actor.startsWith(prefix)) ?? ["", ""]
  const id = actor.slice(prefix.length)
  return [`${kind} `, searchLink("actor", actor, prefix === "user:" ? labelOf(id) : id), actor === `user:${user().subject}` && " (you)"]
}

/**
 * Returns the id of the image that an entry is about, if any.
 * @param {AuditEntry} entry
 */
export const imageIdOf = ({ action, target }) => (/^(image|original|file)\./.test(action) ? target : null)

/**
 * Tells pictures of one name apart, also deleted ones. Their ids are UUIDv7, which begin with a time and end at random.
 * @param {string} id
 */
function whichPicture(id) {
  const milliseconds = /^([\da-f]{8}-[\da-f]{4})-7/.exec(id)?.[1].replace("-", "")
  if (!milliseconds) return []
  const added = new Date(Number.parseInt(milliseconds, 16))
  return [` · Picture ${shortId(id)}, added `, make("time", { dateTime: added.toISOString() }, timesOfUploads.format(added))]
}

/**
 * `picture` is the file name or image key that found the entries. The trail keeps no readable name, so no other is known for a deleted image.
 * @type {(entries: AuditEntry[], picture: string | undefined, onChange: () => void) => HTMLElement[]}
 */
export function entryRows(entries, picture, onChange) {
  for (const { actor, actor_name, account, account_name } of entries) {
    noteName(account, account_name)
    if (actor.startsWith("user:")) noteName(actor.slice("user:".length), actor_name)
  }
  return entries.map((entry) => entryRow(entry, picture, onChange))
}

/** @type {(entry: AuditEntry, picture: string | undefined, onChange: () => void) => HTMLElement} */
function entryRow(entry, picture, onChange) {
  const { at, actor, action, account, target, by_earlier_name } = entry
  const imageId = imageIdOf(entry)
  // A later version may record other actions.
  const [before, after] = ACTIONS[action] ?? [`${action} `]
  const time = make("time", { dateTime: at }, times.format(new Date(at)))
  const name = (!by_earlier_name && picture) || (imageId ? shortId(imageId) : undefined)
  const what = make("p", { className: "what" }, before, target && searchLink("target", target, name), after)
  const earlier = by_earlier_name ? [" · Earlier named ", make("bdi", {}, picture)] : []
  const where = make("small", {}, "Account ", searchLink("account", account, labelOf(account)), ...(imageId ? whichPicture(imageId) : []), ...earlier)
  const undo = action === "jobs.cancel" && restoreButton(account, onChange)
  return make("li", { tabIndex: -1 }, time, make("p", { className: "who" }, ...who(actor)), make("div", {}, what, where, undo))
}

/** @type {(account: string, onChange: () => void) => HTMLElement} */
function restoreButton(account, onChange) {
  const restore = async () => (await askAndRestore(account)) && onChange()
  return button("Queue again", () => restore().catch(sayError), { className: "restore", ariaLabel: `Queue again: cancelled jobs of ${labelOf(account)}` })
}
