// Finds out before a file is sent whether the account has it already, or another picture has its name, and asks what to do.

import { IMAGES, service, shown } from "./api.js"
import { answerOf, blobAddress, find } from "./dom.js"
import { folderOf, nameOf } from "./folders.js"
import { user } from "./session.js"
import { isEarlier } from "./versions.js"
import { needsToken } from "./window.js"
import { addressUntil, resultAddress } from "./window-pictures.js"
import { bytes, isShownByBrowsers, results, when } from "./words.js"

// Browsers compute hashes only over HTTPS and on localhost. Elsewhere this returns null, and every file is sent.
export async function hashOf(file) {
  const content = await file.arrayBuffer().catch((cause) => {
    throw new Error("This file can't be read. It may have been moved or changed. Choose it again.", { cause })
  })
  if (!crypto.subtle) return null
  return Array.from(new Uint8Array(await crypto.subtle.digest("SHA-256", content)), (byte) => byte.toString(16).padStart(2, "0")).join("")
}

// An admin's lists have everybody's pictures.
async function own(query, sending) {
  const { id, isAdmin } = user()
  return (await service.read(IMAGES, { query: { ...query, owner: isAdmin ? id : null }, ...sending })).items
}

// A picture keeps its key when it is renamed, so a name may be free while its key is taken, and the reverse. Returns the `holder`,
// which is the picture in the folder whose tile has this name, if there is one, and the `key`: the holder's, or else a free one.
// `coming`: uploads that the service doesn't know yet, each with `key` and `filename`. `sending`: the client's options.
export async function placeFor(folder, name, coming, sending) {
  const isHolder = ({ key, filename }) => filename === name && Boolean(key) && folderOf(key) === folder
  const named = () => own({ name: name.replace(/\p{Cc}.*/su, "").slice(0, 255).toWellFormed() || null, key_prefix: folder || null, limit: 100 }, sending)
  const held = (holder) => holder && { holder, key: holder.key }
  if (coming.some(isHolder)) return held(coming.find(isHolder))
  for (let number = 1; ; number++) {
    const key = folder + (number > 1 ? numbered(name, number) : name)
    const other = coming.find((each) => each.key === key) ?? (await own({ key }, sending))[0]
    if (!other) return held((await named()).find(isHolder)) ?? { key }
    if (isHolder(other)) return held(other)
  }
}

// Returns a picture of the library that has these bytes. A source's copy may vanish, so it doesn't count.
export async function twinOf(sha256, sending) {
  const same = sha256 ? await own({ sha256 }, sending) : []
  return same.find((image) => !image.is_copy && image.status !== "failed" && !isEarlier(image))
}

// "pan.jpg" becomes "pan-2.jpg".
export const numbered = (name, number) => name.replace(/(\.[^.]*)?$/, `-${number}$1`)

// Returns `answer`, which is "replace", "keep" or "skip", and whether it holds for all files. `signal` closes the question.
export async function askAbout(file, holder, hasOthers, signal) {
  const dialog = find("clash")
  const folder = folderOf(holder.key)
  const [before, after] = dialog.querySelectorAll("figure")
  const asking = new AbortController()
  const local = blobAddress(file)
  dialog.querySelector("h2").textContent = `“${holder.filename}” exists already${folder && ` in ${nameOf(folder)}`}`
  fill(before, smallPicture(holder, asking.signal), `${when(holder)}, ${bytes(holder.size_bytes)}`)
  fill(after, local, bytes(file.size))
  find("clash-all").checked = false
  find("clash-all").parentNode.hidden = !hasOthers
  const close = () => dialog.close()
  signal.addEventListener("abort", close)
  const answer = (await answerOf(dialog)) || "skip"
  signal.removeEventListener("abort", close)
  URL.revokeObjectURL(local)
  asking.abort()
  return { answer, isForAll: find("clash-all").checked }
}

// Returns an address, which lasts until the signal.
async function smallPicture(image, signal) {
  const made = results(image).filter(isShownByBrowsers).sort((a, b) => a.width - b.width)
  const result = made.find(({ width }) => width > 300) ?? made.at(-1)
  if (result) return resultAddress(image, result, signal)
  const processing = "resize:400x400:fill:down|format:webp"
  return needsToken(image) ? addressUntil(await service.preview(image, processing, { signal }), signal) : shown(await service.link(image, processing))
}

// `address` may be a promise. If there is no picture to show, its place stays empty.
function fill(figure, address, caption) {
  const picture = figure.querySelector("img")
  const clear = () => picture.removeAttribute("src")
  clear()
  picture.onerror = clear
  figure.querySelector("small").textContent = caption
  Promise.resolve(address).then((url) => (picture.src = url), clear)
}
