// Which pictures are listed, in which order, and whether as a grid or as a list.

import { askForAccount } from "./accounts.js"
import { addressChoices, addressedChoices } from "./address.js"
import { IMAGES, service } from "./api.js"
import { button, find, icon, make, refill, say, sayError, settled } from "./dom.js"
import { FACT_LABELS, hasFacts } from "./facts.js"
import { chooseAccount, chosenAccount, goTo, isInTrash, openFolder, watchFolders } from "./folders.js"
import { labelOf, learnNames } from "./names.js"
import { throttled } from "./pacing.js"
import { LONGEST_SEARCH, MAX_WORDS, comparedTag, foldersOf, hasWords, meanings, queryOf } from "./search.js"
import { user } from "./session.js"
import { ANY_TIME, askForPeriod, isLimited, periodInWords } from "./taken.js"

const TAGS_AT_ONCE = 50
const FOLDERS_OFFERED = 6

const chosen = new Set()
// "failed", "earlier", "public", "not-public" or "".
let only = ""
let taken = ANY_TIME
let facts = {}
let hasDates = false
let hasVersions = false
let counts = new Map()
let countedOwner = ""
let failed = ""
let notPublic = ""
let wanted = TAGS_AT_ONCE
let hasMore = false
let onChange
const onTyping = settled(() => onChange())

// The service refuses control characters, which come with text from a spreadsheet.
const searched = () => find("search").value.replace(/\p{Cc}/gu, " ").trim().normalize()

export function filter() {
  const folder = openFolder()
  const meant = meanings(searched())
  return { folder, only: isInTrash() ? "trash" : only, tags: [...chosen], owner: chosenAccount(), taken, facts, meant, order: find("order").value }
}

// Whether the list may lack pictures of the open folder. The chosen account doesn't count, because the folder is that account's.
export const isFiltered = () => Boolean(searched() || only || chosen.size || isLimited(taken) || hasFacts(facts))

// Searches for what was just typed, without waiting for a pause.
export const searchNow = onTyping.flush

// The account stays, unless the choices name one or none.
function choose(choices) {
  find("search").value = choices.text ?? ""
  only = choices.only ?? ""
  const owner = user().isAdmin ? (choices.owner ?? chosenAccount()) : ""
  chooseAccount(owner)
  taken = choices.taken ?? ANY_TIME
  facts = choices.facts ?? {}
  chosen.clear()
  for (const tag of choices.tags ?? []) chosen.add(tag)
  if (owner) learnNames([owner]).then(showTags)
}

// Lists the pictures of all folders that match these choices, and no earlier ones.
export function searchAll(choices) {
  goTo("")
  choose(choices)
  onChange()
}

// The folder and the other choices stay.
export function showAccount(owner) {
  chooseAccount(owner)
  learnNames([owner]).then(showTags)
  onChange()
}

// The open folder would look like an empty one of an account that doesn't have it.
async function openAccount() {
  const owner = await askForAccount()
  if (!owner) return
  const query = { owner, key_prefix: openFolder(), limit: 1 }
  const lacksFolder = openFolder() && !(await service.read(IMAGES, { query })).items.length
  if (lacksFolder) goTo("")
  showAccount(owner)
}

function sayIfCut() {
  const [{ words }, link] = meanings(searched())
  if (words && !link && queryOf(words) !== words.join(" ")) say(`Only the first ${MAX_WORDS} words and ${LONGEST_SEARCH} characters are searched.`)
}

export function watchFilter(changed) {
  onChange = () => {
    const owner = chosenAccount()
    addressChoices({ text: searched(), tags: [...chosen], only, owner, taken, facts })
    if (owner !== countedOwner) recount()
    sayIfCut()
    showTags()
    changed()
  }
  watchFolders((isReturn) => {
    choose(isReturn ? addressedChoices() : {})
    onChange()
  })
  choose(addressedChoices())
  find("search").oninput = onTyping
  find("search-all").onclick = () => {
    searchAll({ text: searched() })
    find("search").focus()
  }
  find("order").value = localStorage.getItem("order") ?? "newest"
  find("order").onchange = ({ target }) => {
    localStorage.setItem("order", target.value)
    onChange()
  }
  for (const view of ["grid", "list"]) find(`as-${view}`).onclick = () => showAs(view)
  showAs(localStorage.getItem("view") ?? "grid")
  showTags()
}

// Offers the folders of the `images` that a search text found.
export function offerFolders(images, searching) {
  const keys = searching.only || !hasWords(searching) ? [] : images.flatMap(({ key }) => key ?? [])
  const offer = (folder) => {
    const name = folder.slice(searching.folder.length, -1)
    return make("button", { type: "button", title: name, onclick: () => goTo(folder), "data-name": folder }, icon("folder"), make("bdi", {}, name))
  }
  refill(find("found-folders"), foldersOf(keys, searching.folder).slice(0, FOLDERS_OFFERED).map(offer))
}

function showAs(view) {
  localStorage.setItem("view", view)
  find("pictures").className = view
  for (const each of ["grid", "list"]) find(`as-${each}`).setAttribute("aria-pressed", each === view)
}

// Call this after any change of the library. Other lists follow its event "counted".
export const recount = throttled(async () => {
  const account = chosenAccount()
  const found = new Map()
  // The service counts "İzmir" and "izmir" apart, but lists them together.
  const spellings = new Map()
  hasMore = false
  for await (const { tag, count } of service.tags({ earlier: false, owner: account || null })) {
    hasMore = found.size === wanted
    if (hasMore) break
    const first = spellings.get(comparedTag(tag)) ?? tag
    spellings.set(comparedTag(tag), first)
    found.set(first, (found.get(first) ?? 0) + count)
  }
  const roughCount = async (wanted) => {
    const { items, next_cursor } = await service.read(IMAGES, { query: { limit: 20, ...wanted, owner: account || null } })
    return items.length ? `${items.length}${next_cursor ? "+" : ""}` : ""
  }
  ;[failed, notPublic] = await Promise.all([roughCount({ status: "failed" }), roughCount({ public: false, earlier: false })])
  hasDates ||= Boolean(await roughCount({ order: "taken", taken_from: "0001-01-01", limit: 1 }))
  hasVersions = Boolean(await roughCount({ only_earlier: true, limit: 1 }))
  counts = found
  countedOwner = account
  showTags()
  find("pictures").dispatchEvent(new Event("counted"))
})

export function showTags() {
  const toggle = (state) => () => (only = only === state ? "" : state)
  const showMore = () => {
    wanted *= 2
    recount()
  }
  const tags = [...new Set([...counts.keys(), ...chosen])]
  // With another filter, a click shows fewer pictures than the service has counted.
  const countOf = (tag) => (!searched() && !only && !isLimited(taken) && !hasFacts(facts) && chosenAccount() === countedOwner && [...chosen].every((each) => each === tag) && counts.get(tag)) || ""
  // While every picture is public, these two filters would tell nothing.
  const offersPublic = notPublic || only === "public" || only === "not-public"
  const chips = [
    ...Object.keys(facts).map(factChip),
    user().isAdmin && accountChip(),
    periodChip(),
    (failed || only === "failed") && chip("warning", "Failed", failed, only === "failed", toggle("failed")),
    offersPublic && chip("link", "Public", "", only === "public", toggle("public")),
    offersPublic && chip("clock", "Not public", notPublic, only === "not-public", toggle("not-public")),
    (hasVersions || only === "earlier") && chip("earlier", "Earlier versions", "", only === "earlier", toggle("earlier")),
    ...tags.map((tag) => chip("tag", tag, countOf(tag), chosen.has(tag), () => chosen.delete(tag) || chosen.add(tag))),
    hasMore && button("More tags …", showMore, { "data-name": "More" }),
  ]
  const pressed = () => [...find("tags").querySelectorAll("[aria-pressed=true]")].map(({ title }) => title).join()
  const before = pressed()
  refill(find("tags"), chips.filter(Boolean))
  // On a phone, what is chosen stands at the start of a row that scrolls.
  if (pressed() !== before) find("side").scrollLeft = 0
  refill(find("known-tags"), tags.map((value) => make("option", { value })))
}

function accountChip() {
  const owner = chosenAccount()
  const ask = () => openAccount().catch(sayError)
  const element = owner ? chip("pictures", labelOf(owner), "", true, () => chooseAccount("")) : button("One account …", ask, { "data-name": "One account" })
  element.id = "account-chip"
  return element
}

function factChip(name) {
  const { [name]: text, ...others } = facts
  return chip("tag", `${FACT_LABELS[name]}: ${text}`, "", true, () => (facts = others))
}

function periodChip() {
  if (isLimited(taken)) return chip("clock", periodInWords(taken), "", true, () => (taken = ANY_TIME))
  const ask = async () => {
    taken = await askForPeriod()
    if (isLimited(taken)) onChange()
  }
  return hasDates && button("Date taken …", ask, { "data-name": "Date taken" })
}

function chip(drawing, name, count, isPressed, change) {
  const onclick = () => {
    change()
    onChange()
  }
  // The service counts all pictures, which would mislead in a folder.
  const counted = make("small", {}, !openFolder() && count.toLocaleString("en"))
  const properties = { type: "button", title: name, onclick, "data-name": name, "aria-pressed": isPressed }
  return make("button", properties, icon(drawing), make("bdi", {}, name), " ", counted)
}
