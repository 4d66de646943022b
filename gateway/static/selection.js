// Selects several pictures, and tags, copies or deletes them together.

import { linkOf, patient } from "./api.js"
import { confirmed, copy, find, say } from "./dom.js"
import { forget, imageOf, retag } from "./list.js"
import { plural } from "./words.js"

const list = find("pictures")
const boxes = (state = "") => [...list.querySelectorAll(`.row:not([hidden]) .pick:enabled${state}`)]
const selected = () => boxes(":checked").map(({ value }) => imageOf(value))
let last = null
let isBusy = false

export function watchSelection() {
  list.addEventListener("click", ({ target, shiftKey }) => {
    if (!target.matches(".pick")) return
    const all = boxes()
    const ends = [all.indexOf(target), all.indexOf(shiftKey && all.includes(last) ? last : target)]
    last = target
    check(all.slice(Math.min(...ends), Math.max(...ends) + 1), target.checked)
  })
  list.addEventListener("listed", showCount)
  addEventListener("keydown", ({ key }) => key === "Escape" && !document.querySelector("dialog[open]") && check(boxes(), false))
  find("select-all").onclick = () => check(boxes(), true)
  find("select-none").onclick = () => check(boxes(), false)
  find("copy-selected").onclick = copyLinks
  find("delete-selected").onclick = deleteAll
  find("tag-selected").onsubmit = async (event) => {
    event.preventDefault()
    const [tag, isAdded] = [event.target.elements.tag.value, event.submitter.value === "add"]
    if (await each(selected(), "changed", (image) => retag(image, tag, isAdded))) event.target.reset()
  }
}

function check(some, checked) {
  for (const box of some) box.checked = checked
  showCount()
}

function showCount() {
  const count = boxes(":checked").length
  find("selection").hidden = !count
  find("selected").textContent = `${count} selected`
  list.toggleAttribute("data-selecting", count > 0)
}

// A picture that the service refuses doesn't stop the rest. Returns whether all succeeded.
async function each(images, done, action) {
  if (isBusy) return false
  isBusy = true
  let count = 0
  let problem = ""
  for (const image of images) {
    say(`${count} of ${images.length} …`)
    try {
      await action(image)
      count += 1
    } catch (error) {
      problem ||= `${image.filename}: ${error.message}`
      if (!error.status || error.status >= 500) break
    }
  }
  isBusy = false
  say(problem ? `${count} of ${images.length} ${done}. ${problem}` : `${plural(count, "picture")} ${done}.`)
  return !problem
}

async function copyLinks() {
  const links = []
  const all = selected()
  const usable = all.filter(({ status, result }) => result || status === "completed")
  if (!usable.length) return say("None of these pictures has a link yet.")
  if (!(await each(usable, "linked", async (image) => links.push(await linkOf(image))))) return
  await copy(links.join("\n"), (links.length < all.length ? `${links.length} of ` : "") + plural(all.length, "link"))
}

async function deleteAll() {
  const images = selected()
  if (!(await confirmed(`Delete ${plural(images.length, "picture")}? Links to them stop working.`, "Delete"))) return
  await each(images, "deleted", async (image) => {
    await patient.delete(image).catch((error) => {
      if (error.status !== 404) throw error
    })
    forget(image.id)
  })
}
