// Takes the files and folders that somebody chooses, drops or pastes.

import { addressOf } from "./address.js"
import { add } from "./batch.js"
import { find, make, say, sayError } from "./dom.js"
import { folderUnder, nameOf, openFolder } from "./folders.js"

// Hidden files, and those that Windows, macOS and a NAS put into folders.
const NOT_WANTED = /^(\.|(thumbs\.db|ehthumbs\.db|desktop\.ini|icon\r|__macosx|@eadir|@__thumb|[#@]recycle|[#~]snapshot|@recently-snapshot|\$recycle\.bin|system volume information)$)/i
const IN_LIBRARY_BUT_NO_ORIGINAL = /\.photoslibrary\/(?!(originals|masters)\/)/i
const byPath = new Intl.Collator(undefined, { numeric: true }).compare

const loose = (file) => ({ file, path: file.name })

export function takeFiles() {
  for (const [chooser, input] of [["choose", "files"], ["choose-folder", "folder-files"]]) {
    for (const each of document.querySelectorAll(`[data-does=${chooser}]`)) each.onclick = () => find(input).click()
    find(input).onchange = ({ target }) => {
      const files = [...target.files]
      if (target.webkitdirectory) addFolders(files.map((file) => ({ file, path: file.webkitRelativePath })).filter(isWanted))
      else add(files.map(loose))
      target.value = ""
    }
  }
  find("try-sample").onclick = async () => {
    const [task] = await add([loose(await sample())])
    if (task?.image) location.hash = addressOf(task.image.id, "")
  }
  addEventListener("paste", ({ clipboardData, defaultPrevented }) => defaultPrevented || add([...clipboardData.files].map(pasted)))
  addEventListener("dragover", (event) => {
    if (!event.dataTransfer.types.includes("Files") || event.defaultPrevented) return
    event.preventDefault()
    const folder = folderUnder(event) ?? openFolder()
    find("drop-here").textContent = folder || openFolder() ? `Drop to add to ${nameOf(folder)}` : "Drop to add"
    document.body.classList.add("dropping")
  })
  for (const end of ["dragleave", "drop"]) {
    addEventListener(end, (event) => {
      folderUnder(event)
      document.body.classList.remove("dropping")
    })
  }
  addEventListener("drop", (event) => {
    if (!event.dataTransfer.types.includes("Files") || event.defaultPrevented) return
    event.preventDefault()
    const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean)
    const folder = folderUnder(event) ?? openFolder()
    if (entries.some(({ isDirectory }) => isDirectory)) filesOf(entries).then((found) => addFolders(found, folder), sayError)
    else add([...event.dataTransfer.files].map(loose), folder)
  })
}

// The folder that was chosen may itself be hidden.
const isWanted = ({ path }) => !path.split("/").slice(1).some((name) => NOT_WANTED.test(name))

function addFolders(found, folder) {
  const files = found.filter(({ path }) => !IN_LIBRARY_BUT_NO_ORIGINAL.test(path))
  if (!files.length) say("This folder has no pictures.")
  add(files.sort((a, b) => byPath(a.path, b.path)), folder)
}

async function filesOf(entries) {
  const found = await Promise.all(
    entries.map(async (entry) => {
      if (entry.isDirectory) return filesOf((await entriesOf(entry)).filter(({ name }) => !NOT_WANTED.test(name)))
      return { file: await new Promise((...ends) => entry.file(...ends)), path: entry.fullPath.slice(1) }
    }),
  )
  return found.flat()
}

// Browsers return a folder's entries a hundred at a time.
async function entriesOf(folder) {
  const reader = folder.createReader()
  const entries = []
  while (true) {
    const some = await new Promise((...ends) => reader.readEntries(...ends))
    if (!some.length) return entries
    entries.push(...some)
  }
}

// Browsers call every screenshot "image.png". Swedish writes a time as 2026-12-18 19:40:05.
function pasted(file) {
  const time = new Date().toLocaleString("sv").replace(" ", "-").replaceAll(":", "")
  return { file, path: (file.name || "image.png").replace(/^image(?=\.\w+$)/, `pasted-${time}`), ifTaken: "keep" }
}

// The sample is a drawing. As a JPEG, it shows what happens to a photo.
async function sample() {
  const picture = make("img", { src: "static/sample.svg" })
  await picture.decode()
  const canvas = new OffscreenCanvas(picture.width, picture.height)
  canvas.getContext("2d").drawImage(picture, 0, 0)
  return new File([await canvas.convertToBlob({ type: "image/jpeg", quality: 0.95 })], "sample.jpg")
}
