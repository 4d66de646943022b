// One picture in the list: a file on its way, or an image that the service has. Whatever happens to it, it keeps its place.

import { activityAddress } from "./address.js"
import { linkOf } from "./api.js"
import { button, copy, make, sayError } from "./dom.js"
import { filter } from "./filter.js"
import { folderOf, openFolder } from "./folders.js"
import { nameTag } from "./names.js"
import { user } from "./session.js"
import { isLimited, takenAt, timeInWords } from "./taken.js"
import { Thumb } from "./thumb.js"
import { chosen } from "./tiles.js"
import { isEarlier } from "./versions.js"
import { atNextEdge, linkWarning, whyNotPublic } from "./window.js"
import { bytes, extent, format, isFinal, mayRetry, plural, progress, results, when } from "./words.js"

const DAY_MILLISECONDS = 86_400_000

export class Row {
  image = null
  #isReplaced = false
  #edgeTimer
  #thumb
  #pick = make("input", { type: "checkbox", className: "pick", disabled: true, tabIndex: -1 })
  #name = make("a", { className: "name", tabIndex: -1 })
  #facts = make("span", { className: "facts" })
  #owner = user().isAdmin && make("span", { className: "owner" })
  #bar = make("progress", { max: 1, "aria-label": "Sent", hidden: true })
  #state = make("span", { className: "state" })
  #actions = make("span", { className: "actions" })

  // `file`: for an upload.
  constructor(name, does, file) {
    this.#name.textContent = this.#name.title = name
    this.does = does
    this.#thumb = new Thumb(file)
    if (file) this.#facts.textContent = bytes(file.size)
    this.element = make("li", { className: "row" }, this.#thumb.element, this.#pick, this.#name, this.#facts, this.#owner, this.#bar, this.#state, this.#actions)
  }

  // `part`: how much is sent, from 0 to 1, or why it waits.
  sending(part, cancel) {
    const isMoving = typeof part === "number"
    this.#tell("sending", isMoving ? `Uploading ${Math.floor(part * 100)} %` : part, [["Cancel", cancel]])
    this.#bar.hidden = !isMoving
    if (isMoving) this.#bar.value = part
  }

  // For a file that didn't become an image. `state` is "failed" or "skipped", and each action is [label, function].
  unsent(state, reason, actions) {
    this.#tell(state, reason, actions)
  }

  select(isSelected) {
    this.#pick.checked = isSelected
    // The keyboard's focus is on the name, and not on the box.
    this.#name.ariaDescription = isSelected ? "selected" : null
  }

  focus() {
    this.#name.focus()
  }

  // Whether a replacement for this picture is being processed.
  replacing(isReplaced) {
    this.#isReplaced = isReplaced
    this.show(this.image)
  }

  show(image) {
    const old = this.image
    // Answers can overtake each other.
    if (old && isFinal(old) && !isFinal(image) && image.updated_at <= old.updated_at) return
    this.image = image
    clearTimeout(this.#edgeTimer)
    this.#edgeTimer = atNextEdge(image, () => this.element.isConnected && this.#passEdge())
    this.select(chosen.has(image.id))
    this.#name.href = `#${image.id}`
    this.#name.textContent = this.#name.title = image.filename
    Object.assign(this.#pick, { disabled: false, value: image.id, ariaLabel: `Select ${image.filename}` })
    this.#thumb.show(image)
    this.#facts.replaceChildren(...(image.trashed ? trashFacts(image) : image.status === "failed" ? failureFacts(image) : facts(image)))
    const { isAdmin, isReader } = user()
    if (this.#owner && old?.owner !== image.owner) this.#owner.replaceChildren("Owner: ", nameTag(image.owner))
    const remove = !isReader && [image.is_copy ? "Take down" : "Delete", () => this.does.remove([this.image])]
    if (image.trashed) {
      const activity = isAdmin && ["Activity", () => location.assign(activityAddress({ target: this.image.id }))]
      const actions = [["Restore", () => this.does.restore([this.image])], activity, ["Delete for good", remove[1]]]
      this.#tell("trashed", timeLeft(image), isReader ? [] : actions)
    } else if (this.#isReplaced) {
      this.#tell("processing", "Replacing …", [])
    } else if (image.status === "completed") {
      const copyLink = () => linkOf(this.image).then((url) => copy(url, "Link", linkWarning([this.image])), sayError)
      const hasLink = !isReader || results(image).length > 0
      const state = [isEarlier(image) && "Earlier version", whyNotPublic(image)].filter(Boolean).join(" · ")
      this.#tell("completed", state, [hasLink && ["Copy link", copyLink], remove])
    } else if (image.status === "failed") {
      const retry = mayRetry(image.error) && ["Try again", () => this.does.retry(this)]
      this.#tell("failed", image.error.detail + (image.replaces && !image.key ? " Nothing was replaced." : ""), [retry, remove])
    } else {
      this.#tell(image.status === "processing" ? "processing" : "waiting", progress(image.status, image.delay), [remove])
    }
  }

  // It may now belong to another list.
  #passEdge() {
    this.show(this.image)
    this.element.dispatchEvent(new Event("doubted", { bubbles: true }))
  }

  #tell(state, text, actions) {
    this.element.dataset.state = state
    this.#bar.hidden = true
    if (this.#state.textContent !== text) this.#state.textContent = text
    const wanted = actions.filter(Boolean)
    const labels = wanted.map(([label]) => `${label}: ${this.#name.textContent}`)
    // The buttons stay if they can, because one of them may have the focus.
    if (this.#actions.dataset.labels === labels.join()) return
    this.#actions.dataset.labels = labels.join()
    // The keyboard finds an image's actions in the opened picture and in the selection's bar.
    const tabIndex = this.image ? -1 : 0
    this.#actions.replaceChildren(...wanted.map(([label, act], index) => button(label, act, { "aria-label": labels[index], tabIndex })))
  }
}

function timeLeft({ hold, purge_at }) {
  if (hold) return "On hold"
  const days = Math.round((new Date(purge_at) - Date.now()) / DAY_MILLISECONDS)
  return days < 1 ? "Last day" : `${plural(days, "day")} left`
}

function trashFacts(image) {
  const folder = folderOf(image.trashed_key ?? "").slice(0, -1)
  const place = isEarlier(image) ? "Was an earlier version" : `Was in ${folder || "All pictures"}`
  const fate = image.hold ? "Stays until an admin ends its hold" : `Will be deleted on ${when({ created_at: image.purge_at })}`
  return [make("bdi", {}, place), make("bdi", { className: "more" }, fate)]
}

function failureFacts(image) {
  return [make("time", { dateTime: image.created_at }, `Uploaded ${when(image)}`)]
}

// The date by which the list is sorted or narrowed.
function dateOf(image) {
  const { order, taken } = filter()
  if (order !== "taken" && !isLimited(taken)) return when(image)
  return takenAt(image) ? `Taken ${timeInWords(takenAt(image))}` : "No date taken"
}

// Is it large enough, where is it, and how is it described? The grid has no room for those with the class "more".
function facts(image) {
  const folder = folderOf(image.key ?? "")
  const below = folder.startsWith(openFolder()) ? folder.slice(openFolder().length) : folder
  const alt = image.metadata?.alt
  const more = [`${format(image.content_type)}, ${bytes(image.size_bytes)}`, dateOf(image), image.tags?.join(", "), typeof alt === "string" && alt && `“${alt}”`]
  const fact = (className) => (text) => text && make("bdi", { className }, text)
  return [...[extent(image), below.slice(0, -1)].map(fact("")), ...more.map(fact("more"))].filter(Boolean)
}
