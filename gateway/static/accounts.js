// What the page asks an admin, who sees the pictures of all accounts.

import { answerOf, button, confirmed, find, sayError, settled } from "./dom.js"
import { findPeople, fullLabelOf, labelOf, learnNames } from "./names.js"
import { user } from "./session.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const ACCOUNTS_NAMED = 10

/**
 * Returns whether a change of these pictures may go ahead. It asks only if some belong to other accounts, and names those.
 * @param {{ owner: string }[]} images
 * @param {{ question: string, answer: string, effect?: string }} words
 */
export async function mayChange(images, { question, answer, effect = "" }) {
  const foreign = images.filter(({ owner }) => owner !== user().id)
  if (!foreign.length) return true
  /** @type {Map<string, number>} */
  const counts = new Map()
  for (const { owner } of foreign) counts.set(owner, (counts.get(owner) ?? 0) + 1)
  const largest = [...counts].sort(([, a], [, b]) => b - a).slice(0, ACCOUNTS_NAMED)
  await learnNames(largest.map(([owner]) => owner))
  const parts = largest.map(([owner, count]) => `${plural(count, "picture")} of ${labelOf(owner)}`)
  if (counts.size > largest.length) parts.push(`pictures of ${plural(counts.size - largest.length, "more account")}`)
  const whose = new Intl.ListFormat("en").format(parts)
  return confirmed(`${question} This includes ${whose}. ${effect}`.trim(), answer)
}

/** @param {Image[]} images */
export const mayTrash = (images) =>
  mayChange(images, { question: `Move ${plural(images.length, "picture")} to the trash?`, answer: "Move to the trash", effect: "Their links stop working." })

/** Returns the id of the account that the admin chooses, or "". */
export async function askForAccount() {
  const dialog = /** @type {HTMLDialogElement} */ (find("account-dialog"))
  const input = /** @type {HTMLInputElement} */ (dialog.querySelector("input"))
  const offers = /** @type {HTMLElement} */ (find("found-accounts"))
  const typed = () => input.value.trim()
  const offer = (/** @type {string} */ id) =>
    button(fullLabelOf(id), () => {
      input.value = id
      dialog.close("list")
    })
  const showOffers = async () => {
    const text = typed()
    const people = text ? await findPeople(text, new AbortController().signal) : []
    if (text === typed()) offers.replaceChildren(...people.slice(0, ACCOUNTS_NAMED).map(({ id }) => offer(id)))
  }
  input.value = ""
  input.oninput = settled(() => showOffers().catch(sayError))
  offers.replaceChildren()
  return (await answerOf(dialog)) === "list" ? accountMeant(typed()) : ""
}

/**
 * A text is an id, unless exactly one person has it as a name.
 * @param {string} text
 */
async function accountMeant(text) {
  const people = await findPeople(text, new AbortController().signal)
  const named = people.filter(({ name }) => name.toLowerCase() === text.toLowerCase())
  return named.length === 1 ? named[0].id : text
}
