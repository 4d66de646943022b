// The open folder's menu: rename or move it, download it, or put it into the trash, each with all that is below it.

import { mayChange } from "./accounts.js"
import { patient } from "./api.js"
import { withoutUploads } from "./batch.js"
import { answerOf, find, make, say, sayError } from "./dom.js"
import { downloadFolder, downloadImages } from "./download.js"
import { isFiltered } from "./filter.js"
import { askForFolder } from "./folder-picker.js"
import { chosenAccount, folderOf, forgetFolder, goTo, nameOf, openFolder, rememberFolder } from "./folders.js"
import { isBusy, moveAll } from "./move-task.js"
import { labelOf, learnNames } from "./names.js"
import { user } from "./session.js"
import { moveToTrash } from "./trash.js"
import { rememberOtherChange } from "./undo.js"
import { rememberRename } from "./whereabouts.js"
import { plural } from "./words.js"

/** @typedef {import("./client/index.js").Image} Image */

const NOT_ONLY_FOUND = "That is the whole folder with its subfolders, and not only what the search or the filter shows."

export function watchFolderMenu() {
  const [opener, menu] = ["open-folder-menu", "folder-menu"].map((id) => /** @type {HTMLElement} */ (find(id)))
  opener.onclick = () => {
    const { bottom, left } = opener.getBoundingClientRect()
    menu.style.setProperty("--left", `${left}px`)
    menu.style.top = `${bottom}px`
  }
  let isAsking = false
  /** @type {Record<string, (folder: string) => Promise<unknown>>} */
  const actions = {
    "rename-folder": (folder) => withoutUploads(folder, rename),
    "download-folder": download,
    "delete-folder": (folder) => withoutUploads(folder, remove),
  }
  for (const [id, action] of Object.entries(actions)) {
    find(id)?.addEventListener("click", async () => {
      menu.hidePopover()
      if (isBusy()) return
      if (isAsking) return say("One moment: the last step isn't finished.")
      isAsking = true
      await action(openFolder()).catch(sayError)
      isAsking = false
    })
  }
}

/**
 * An admin who has chosen no account sees the folders of all owners that have this name as one, and picks an owner.
 * Returns null if they cancel.
 * @param {string} folder
 * @returns {Promise<Image[] | null>}
 */
async function picturesIn(folder) {
  /** @type {Map<string, Image[]>} */
  const byOwner = new Map()
  let count = 0
  const account = chosenAccount()
  for await (const image of patient.images({ keyPrefix: folder, ...(account && { owner: account }) })) {
    if (!byOwner.has(image.owner)) byOwner.set(image.owner, [])
    byOwner.get(image.owner)?.push(image)
    count += 1
    if (count % 500 === 0) say(`Reading the folder: ${plural(count, "picture")} so far …`)
  }
  if (user().isAdmin) await learnNames([...byOwner.keys()])
  if (byOwner.size < 2) return [...byOwner.values()].flat()
  const select = /** @type {HTMLSelectElement} */ (find("folder-owner"))
  const options = [...byOwner].map(([owner, { length }]) => {
    const isOwn = owner === user().id
    return make("option", { value: owner, selected: isOwn }, `${isOwn ? "You" : labelOf(owner)}: ${plural(length, "picture")}`)
  })
  select.replaceChildren(...options)
  return ((await answerOf(find("owner-dialog"))) && byOwner.get(select.value)) || null
}

/**
 * Follows a folder to its new place, unless the user has gone elsewhere meanwhile.
 * @param {string} from
 * @param {string} to
 */
function follow(from, to) {
  forgetFolder(from)
  if (openFolder().startsWith(from)) goTo(to)
}

/** @param {string} folder */
async function rename(folder) {
  const images = await picturesIn(folder)
  if (!images) return
  const owner = user().isAdmin ? (images[0]?.owner ?? (chosenAccount() || user().id)) : undefined
  const note = `It has ${plural(images.length, "picture")}, with those in its subfolders.`
  const target = await askForFolder({ title: `Rename or move “${nameOf(folder)}”`, start: folder, moved: folder, note, owner })
  if (target === null) return
  if (!images.length) {
    // Only the page knows an empty folder, so no request tells of this.
    rememberOtherChange()
    rememberRename({ owner: owner ?? user().id, from: folder, to: target })
    follow(folder, target)
    rememberFolder(target)
    return
  }
  const isTaken = !target || !(await patient.images({ keyPrefix: target, ...(owner && { owner }) }).next()).done
  const moving = { question: `Move “${nameOf(folder)}” to “${nameOf(target)}”?`, answer: "Move" }
  const merging = {
    question: `“${nameOf(target)}” exists already. Merge “${nameOf(folder)}” into it?`,
    answer: "Merge",
    warning: "Where a name is taken, both pictures are kept.",
  }
  if (!(await mayChange(images, isTaken ? merging : moving))) return
  const moves = images.map((image) => ({ image, key: target + image.key?.slice(folder.length), filename: image.filename }))
  await moveAll(moves, {
    where: `to ${nameOf(target)}`,
    renamed: { from: folder, to: target },
    onMoved: () => follow(folder, target),
    onUndone: () => follow(target, folder),
  })
}

/** @param {string} folder */
async function download(folder) {
  if (!user().isAdmin) return downloadFolder(folder)
  const images = await picturesIn(folder)
  if (images) await (images.length ? downloadImages(images) : say("This folder is empty."))
}

/** @param {string} folder */
async function remove(folder) {
  const warning = isFiltered() ? NOT_ONLY_FOUND : ""
  const images = await picturesIn(folder)
  if (!images) return
  if (!images.length) rememberOtherChange()
  else if (!(await moveToTrash(images, warning))) return
  follow(folder, folderOf(folder.slice(0, -1)))
}
