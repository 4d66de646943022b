// What the page asks an admin, who sees the pictures of all accounts. Every change of another account's picture is asked about here.

import { service } from "./api.js"
import { answerOf, button, confirmed, find, sayError, settled } from "./dom.js"
import { fullLabelOf, interpretLabel, labelOf, learnNames } from "./names.js"
import { user } from "./session.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const ACCOUNTS_NAMED = 10

/**
 * Returns a sentence that names the other accounts among these pictures' owners, or "" if there is none.
 * @param {{ owner: string }[]} images
 */
export async function whoseAre(images) {
  const foreign = images.filter(({ owner }) => owner !== user().id)
  if (!foreign.length) return ""
  /** @type {Map<string, number>} */
  const counts = new Map()
  for (const { owner } of foreign) counts.set(owner, (counts.get(owner) ?? 0) + 1)
  const largest = [...counts].sort(([, a], [, b]) => b - a).slice(0, ACCOUNTS_NAMED)
  await learnNames(largest.map(([owner]) => owner))
  const parts = largest.map(([owner, count]) => `${plural(count, "picture")} of ${labelOf(owner)}`)
  if (counts.size > largest.length) parts.push(`pictures of ${plural(counts.size - largest.length, "more account")}`)
  return `This includes ${new Intl.ListFormat("en").format(parts)}.`
}

/**
 * Returns whether a change of these pictures may go ahead. It asks if some belong to other accounts, and names those.
 * With a `warning`, it also asks about the user's own pictures.
 * @param {{ owner: string }[]} images
 * @param {{ question: string, answer: string, effect?: string, warning?: string }} words
 */
export async function mayChange(images, { question, answer, effect = "", warning = "" }) {
  const whose = await whoseAre(images)
  if (!whose && !warning) return true
  return confirmed([question, warning, whose, effect].filter(Boolean).join(" "), answer)
}

/**
 * @param {Image[]} images
 * @param {string} [warning]
 */
export async function mayTrash(images, warning = "") {
  if (!images.length) return true
  const question = `Move ${plural(images.length, "picture")} to the trash?`
  return mayChange(images, { question, answer: "Move to the trash", effect: "Their links stop working.", warning })
}

/** @param {Image} image */
export const mayTryAgain = (image) => mayChange([image], { question: `Process “${image.filename}” again?`, answer: "Try again" })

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
    const ids = text ? (await interpretLabel(text)).similar : []
    if (text === typed()) offers.replaceChildren(...ids.slice(0, ACCOUNTS_NAMED).map(offer))
  }
  input.value = ""
  input.oninput = settled(() => showOffers().catch(sayError))
  offers.replaceChildren()
  return (await answerOf(dialog)) === "list" ? accountMeant(typed()) : ""
}

/**
 * The id of an account that has pictures comes first, so nobody can hide that account by taking its id as a name.
 * @param {string} text
 */
async function accountMeant(text) {
  const { exact } = await interpretLabel(text)
  if (!exact.length) return text
  const { images } = /** @type {{ images: number }} */ (await service.read("api/v1/usage", { query: { owner: text } }))
  if (images) return text
  if (exact.length > 1) throw new Error(`Several accounts are called “${text}”. Pick one of those that the dialog offers.`)
  return exact[0]
}
