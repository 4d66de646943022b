// The box in the corner for work on many pictures: one bar for all, a count, Cancel, and what went wrong.

import { button, find, icon, make, say } from "./dom.js"
import { plural } from "./words.js"

// More lines would only slow the page down.
const MOST_LINES = 500
// The browser draws the window anew for each count that is shown.
const PAUSE_MILLISECONDS = 250

export class Report {
  // The reports that are open. A phone shows only the first, which has begun or ended last.
  static #open = []

  #title = make("b")
  #note = make("p")
  #bar = make("progress", { max: 1, "aria-label": "Progress" })
  #button = button("")
  #others = button("", () => this.#showNext(), { className: "others", hidden: true })
  #lists = make("div", { className: "lists" })
  #end = make("span", { role: "status", className: "unseen" })
  #pause = null
  // The latest progress that came during the pause.
  #unshown = null

  constructor(label) {
    const head = make("div", { className: "head" }, make("div", {}, this.#title, this.#note), this.#others, this.#button)
    this.element = make("section", { className: "report", "aria-label": label }, head, this.#bar, this.#lists, this.#end)
  }

  // `part` is from 0 to 1. Without `cancel`, nothing can be stopped any more.
  running(title, note, part, cancel) {
    if (this.#pause) {
      this.#unshown = [title, note, part, cancel]
      return
    }
    this.#pause = setTimeout(() => this.#showLatest(), PAUSE_MILLISECONDS)
    const hasBegun = !this.element.isConnected || this.#bar.hidden
    this.#show(title, note, cancel, "Cancel")
    if (hasBegun) this.#bringToFront()
    this.#bar.value = part
    this.#bar.hidden = false
    this.#end.textContent = ""
    this.#lists.replaceChildren()
  }

  // Each of `lists` is `{ title, lines, action }`, a line is [name, reason], and the action is [label, function].
  ended(title, note, lists, onClose) {
    const close = () => {
      this.close()
      onClose?.()
    }
    this.#endPause()
    this.#show(title, note, close, icon("close"))
    this.#bringToFront()
    this.#button.ariaLabel = "Close"
    this.#bar.hidden = true
    // Screen readers tell the end, and not every step.
    this.#end.textContent = `Finished: ${title}. ${note}`
    this.#lists.replaceChildren(...lists.filter(({ lines }) => lines.length).map(listOf))
    // A dialog covers this box.
    const line = lists.flatMap(({ lines }) => lines)[0]
    if (line && document.querySelector("dialog[open]")) say(`${title}. ${line.join(": ")}`)
  }

  // Adds buttons to a report that has ended. Each action is [label, function].
  offer(actions) {
    if (actions.length) this.#lists.append(make("div", { className: "answers" }, ...actions.map((action) => button(...action))))
  }

  close() {
    this.#endPause()
    this.element.remove()
    Report.#arrange(this.#otherReports())
  }

  static #arrange(open) {
    Report.#open = open
    const count = open.length - 1
    for (const [place, report] of open.entries()) {
      report.element.classList.toggle("behind", place > 0)
      Object.assign(report.#others, { hidden: !count, textContent: count ? `${count} more` : "", ariaLabel: plural(count, "more report") })
    }
  }

  #otherReports() {
    return Report.#open.filter((report) => report !== this)
  }

  #bringToFront() {
    Report.#arrange([this, ...this.#otherReports()])
  }

  #showNext() {
    Report.#arrange([...this.#otherReports(), this])
    Report.#open[0].#others.focus()
  }

  #showLatest() {
    const progress = this.#unshown
    this.#endPause()
    if (progress) this.running(...progress)
  }

  #endPause() {
    clearTimeout(this.#pause)
    this.#pause = null
    this.#unshown = null
  }

  #show(title, note, onclick, label) {
    if (!this.element.isConnected) find("dock").prepend(this.element)
    this.#title.textContent = title
    this.#note.textContent = note
    Object.assign(this.#button, { onclick, hidden: !onclick, ariaLabel: null })
    // A click is lost if the text under the pointer is replaced meanwhile.
    if (this.#button.textContent !== label) this.#button.replaceChildren(label)
  }
}

function listOf({ title, lines, action }) {
  const items = lines.slice(0, MOST_LINES).map(([name, reason]) => make("li", {}, make("bdi", {}, name), make("span", {}, reason)))
  if (lines.length > MOST_LINES) items.push(make("li", {}, `… and ${lines.length - MOST_LINES} more`))
  const head = make("div", { className: "head" }, make("h2", {}, title), action && button(...action))
  return make("div", {}, head, make("ul", { tabIndex: 0, "aria-label": title }, ...items))
}
