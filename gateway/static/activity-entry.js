// One entry of the audit trail in words: when, who and what.

import { activityAddress } from "./address.js"
import { make } from "./dom.js"
import { user } from "./session.js"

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
  "image.replace": ["Uploaded a replacement for the picture "],
  "key.add": ["Made the API key "],
  "key.revoke": ["Revoked the API key "],
  "webhook.add": ["Added the webhook "],
  "webhook.change": ["Changed the webhook "],
  "webhook.delete": ["Deleted the webhook "],
  "jobs.cancel": ["Cancelled waiting jobs"],
  "quota.set": ["Set the quota"],
  "account.erase": ["Erased the account"],
}

const ACTORS = { "user:": "User", "key:": "API key", "ticket:": "Upload ticket", "source:": "Cloudinary client of" }

const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" })

/**
 * Makes a link to all entries with this value. <bdi> keeps right-to-left names from reordering the sentence.
 * @type {(filter: string, value: string, text?: string) => HTMLElement}
 */
const searchLink = (filter, value, text = value) => make("a", { href: activityAddress({ [filter]: value }), className: filter }, make("bdi", {}, text))

/** @param {string} actor */
function who(actor) {
  if (actor === "command") return [searchLink("actor", actor, "A command on the server")]
  const [prefix, kind] = Object.entries(ACTORS).find(([prefix]) => actor.startsWith(prefix)) ?? ["", ""]
  return [`${kind} `, searchLink("actor", actor, actor.slice(prefix.length)), actor === `user:${user().subject}` && " (you)"]
}

/** @type {(entry: AuditEntry) => HTMLElement} */
export function entryRow({ at, actor, action, account, target }) {
  // A later version may record other actions.
  const [before, after] = ACTIONS[action] ?? [`${action} `]
  const time = make("time", { dateTime: at }, times.format(new Date(at)))
  const what = make("p", { className: "what" }, before, target && searchLink("target", target), after)
  const where = make("small", {}, "Account ", searchLink("account", account))
  return make("li", { tabIndex: -1 }, time, make("p", { className: "who" }, ...who(actor)), make("div", {}, what, where))
}
