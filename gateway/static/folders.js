// Folders, which are the beginnings of keys, such as "kitchen/pans/". The address names the open one, and "" is the top.

import { service } from "./api.js"
import { button, find, icon, make, refill, sayError } from "./dom.js"
import { throttled } from "./pacing.js"
import { user } from "./session.js"

const AT_ONCE = 100
const LONGEST_FOLDER = 400
const TOP = "All pictures"

// For each folder that was read, its subfolders, and whether it has more.
const levels = new Map()
const wanted = new Map()
// The service only knows folders that have a picture. Each of these is `{ owner, folder }`.
let made = JSON.parse(sessionStorage.getItem("empty-folders")) ?? []
const byName = new Intl.Collator(undefined, { numeric: true }).compare
let open = ""
let isTrashOpen = false
// The one account whose folders and pictures an admin sees, or "". It stays from folder to folder, and in the trash.
let account = ""
let onOpen

const isTrashAddressed = () => new URLSearchParams(location.search).get("view") === "trash"

function addressed() {
  if (isTrashAddressed()) return ""
  const folder = new URLSearchParams(location.search).get("folder") ?? ""
  return folder && !folder.endsWith("/") ? `${folder}/` : folder
}

export const openFolder = () => open

export const chosenAccount = () => account

export const showsAccount = (owner) => !account || owner === account

export function chooseAccount(id) {
  if (id === account) return
  account = id
  levels.clear()
  show()
  read().catch(sayError)
}

// The trash is a place beside the folders, and has none of its own.
export const isInTrash = () => isTrashOpen

export const folderOf = (key) => key.slice(0, key.lastIndexOf("/") + 1)

export const nameOf = (folder) => (folder ? folder.slice(0, -1).split("/").at(-1) || "/" : TOP)

// "a/b/" gives "", "a/" and "a/b/".
const pathTo = (folder) => ["", ...[...folder.matchAll(/\//g)].map(({ index }) => folder.slice(0, index + 1))]

function addressWith(name, value) {
  const pairs = Object.entries({ [name]: value, owner: account }).filter(([, text]) => text)
  const query = pairs.map(([key, text]) => `${key}=${encodeURIComponent(text.toWellFormed()).replaceAll("%2F", "/")}`).join("&")
  return location.pathname + (query && `?${query}`)
}

const addressOf = (folder) => addressWith("folder", folder)

export function subfolders(folder) {
  const empty = made.filter(({ owner }) => showsAccount(owner)).map((each) => each.folder)
  const below = [open, ...empty].filter((each) => each.startsWith(folder)).flatMap((each) => pathTo(each)[pathTo(folder).length] ?? [])
  return [...new Set([...(levels.get(folder)?.found ?? []), ...below])].sort(byName)
}

// Returns the folder that somebody means by this text, or throws an error that says what to change.
export function typedFolder(text) {
  const parts = text.toWellFormed().normalize().split(/[/\\]/).map((part) => part.trim()).filter(Boolean)
  // Browsers resolve these in a URL, so no path could reach the folder.
  if (parts.some((part) => part === "." || part === "..")) throw new Error("A folder can't be called “.” or “..”. Type its whole path, such as kitchen/pans.")
  if (parts.some((part) => /\p{Cc}/u.test(part))) throw new Error("A folder's name can't contain tabs or other control characters.")
  const folder = parts.map((part) => `${part}/`).join("")
  if (folder.length > LONGEST_FOLDER) throw new Error(`A folder's path may have ${LONGEST_FOLDER} characters. Choose shorter names.`)
  return folder
}

function keepMade(folders) {
  made = folders
  sessionStorage.setItem("empty-folders", JSON.stringify(made))
}

// Keeps a folder in the tree while it has no picture.
export function rememberFolder(folder) {
  if (folder) keepMade([...made, { owner: account || user().id, folder }])
}

// Forgets the empty folders that are shown in or below this one.
export const forgetFolder = (folder) => keepMade(made.filter((each) => !showsAccount(each.owner) || !each.folder.startsWith(folder)))

// Marks the folder over which something is dragged, and returns it, or null. The end of a drag removes the mark.
export function folderUnder({ target, type }) {
  const link = target.closest?.("#path a[data-name], #folders a")
  document.querySelector(".drop-target")?.classList.remove("drop-target")
  if (type === "dragenter" || type === "dragover") link?.classList.add("drop-target")
  return link?.dataset.name ?? null
}

export function watchFolders(opened) {
  onOpen = opened
  // After a login, the address is only restored once the page runs.
  open = addressed()
  isTrashOpen = isTrashAddressed()
  // Opening a picture also changes the address.
  addEventListener("popstate", () => (addressed() !== open || isTrashAddressed() !== isTrashOpen) && enter({ isReturn: true }))
  find("open-trash").onclick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return
    event.preventDefault()
    if (!isTrashOpen) history.pushState(null, "", event.currentTarget.href)
    enter()
  }
  const dialog = find("folder-dialog")
  const form = dialog.querySelector("form")
  find("new-folder").onclick = () => {
    form.reset()
    dialog.showModal()
  }
  const input = form.elements.folder
  input.oninput = () => {
    try {
      typedFolder(input.value)
      input.setCustomValidity("")
    } catch (error) {
      input.setCustomValidity(error.message)
    }
  }
  form.onsubmit = () => {
    const folder = open + typedFolder(input.value)
    // "Kitchen" beside "kitchen" is most likely a slip.
    const known = subfolders(open).find((each) => each.toLowerCase() === folder.toLowerCase())
    if (!known) rememberFolder(folder)
    goTo(known ?? folder)
  }
  show()
}

export function goTo(folder) {
  if (folder !== open || isTrashOpen) history.pushState(null, "", addressOf(folder))
  enter()
}

function enter({ isReturn = false } = {}) {
  open = addressed()
  isTrashOpen = isTrashAddressed()
  show()
  onOpen(isReturn)
  read().catch(sayError)
}

async function read() {
  await Promise.all(pathTo(open).map(readLevel))
  show()
}

export const rereadFolders = throttled(read)

async function readLevel(folder) {
  const level = { found: [], hasMore: false }
  const owner = account
  for await (const { key_prefix } of service.folders({ ...(folder && { keyPrefix: folder }), ...(owner && { owner }) })) {
    level.hasMore = level.found.length === (wanted.get(folder) ?? AT_ONCE)
    if (level.hasMore) break
    level.found.push(key_prefix)
  }
  if (owner === account) levels.set(folder, level)
}

function show() {
  document.title = open ? `${nameOf(open)} · Image processor` : "Image processor"
  find("search").placeholder = open ? `Search in ${nameOf(open)}` : "Search names, tags, captions"
  find("open-trash").href = addressWith("view", "trash")
  find("open-trash").ariaCurrent = isTrashOpen ? "page" : null
  const trash = isTrashOpen ? [make("a", { ariaCurrent: "page" }, "Trash")] : []
  if (isTrashOpen) [document.title, find("search").placeholder] = ["Trash · Image processor", "Search in the trash"]
  find("open-folder-menu").hidden = !open
  refill(find("path"), [...pathTo(open).map((folder) => link(folder)), ...trash])
  refill(find("folders"), branch("", 0))
}

// The tree is unfolded along the path. A narrow window shows only the open folder's children.
function branch(folder, depth, isChild = false) {
  const own = placed(link(folder, icon(folder ? "folder" : "pictures")), depth, isChild)
  if (!open.startsWith(folder)) return [own]
  const readMore = () => {
    wanted.set(folder, 2 * levels.get(folder).found.length)
    read().catch(sayError)
  }
  const more = levels.get(folder)?.hasMore ? [button("More folders …", readMore, { "data-name": `${folder} more` })] : []
  const children = subfolders(folder).flatMap((each) => branch(each, depth + 1, folder === open))
  return [own, ...children, ...more.map((each) => placed(each, depth + 1, folder === open))]
}

function placed(element, depth, isChild) {
  element.style.setProperty("--depth", depth)
  element.classList.toggle("child", isChild)
  return element
}

function link(folder, drawing) {
  const onclick = (event) => {
    // With these keys, the browser opens another tab or window.
    if (event.ctrlKey || event.metaKey || event.shiftKey) return
    event.preventDefault()
    goTo(folder)
  }
  const properties = { href: addressOf(folder), title: nameOf(folder), onclick, "data-name": folder, ariaCurrent: folder === open && !isTrashOpen ? "page" : null }
  return make("a", properties, drawing, make("bdi", {}, nameOf(folder)))
}
