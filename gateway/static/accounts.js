// What the page asks an admin, who sees the pictures of all accounts. Every change of another account's picture is asked about here.

import { service } from "./api.js"
import { answerOf, button, confirmed, find, sayError, settled } from "./dom.js"
import { fullLabelOf, interpretLabel, labelOf, learnNames, noteName } from "./names.js"
import { user } from "./session.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const ACCOUNTS = "api/v1/accounts"
const ACCOUNTS_NAMED = 10

/** @type {Set<string>} */
const existing = new Set()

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

/**
 * Asks before files are added while this other account is shown. An upload always belongs to its sender.
 * @param {string} account
 */
export const mayAddToOwn = (account) =>
  confirmed(`You can't add pictures to the account ${labelOf(account)}. Add them to your own account, and show that?`, "Add to my account")

/**
 * Throws if the service knows no such account. Its list of pictures would only be empty.
 * @type {(account: string, signal: AbortSignal) => Promise<void>}
 */
export async function checkAccount(account, signal) {
  if (account === user().id || existing.has(account)) return
  try {
    await service.read(`${ACCOUNTS}/${encodeURIComponent(account.toWellFormed())}`, { signal })
    existing.add(account)
  } catch (/** @type {any} */ error) {
    if (error.status !== 404) throw error
    throw Object.assign(new Error(`There is no account “${account}”. Click it among the tags to see all accounts again.`), { status: 404 })
  }
}

/**
 * Returns the accounts that have pictures, and whose id begins with the text. That of an API key has no name.
 * @param {string} text
 */
async function accountsBeginning(text) {
  const query = { q: text || null, limit: ACCOUNTS_NAMED }
  const { items } = /** @type {{ items: { account: string, name: string | null }[] }} */ (await service.read(ACCOUNTS, { query }))
  for (const { account, name } of items) noteName(account, name)
  return items.map(({ account }) => account)
}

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
    const [people, accounts] = await Promise.all([text ? interpretLabel(text) : null, accountsBeginning(text)])
    const ids = [...new Set([...(people?.exact ?? []), ...accounts, ...(people?.similar ?? [])])]
    if (text === typed()) offers.replaceChildren(...ids.slice(0, ACCOUNTS_NAMED).map(offer))
  }
  input.value = ""
  input.oninput = settled(() => showOffers().catch(sayError))
  offers.replaceChildren()
  showOffers().catch(sayError)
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
