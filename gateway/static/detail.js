// One picture, opened. The address names it. This module opens, closes and deletes it, and each of the others shows one part.

import "./detail-copy.js"
import "./detail-embedded.js"
import "./detail-focus.js"
import "./detail-labels.js"
import "./detail-sizes.js"
import "./detail-versions.js"
import "./detail-window.js"
import "./playground.js"
import { mayTryAgain } from "./accounts.js"
import { activityAddress, addressOf, addressed as address, noteKey } from "./address.js"
import { IMAGES, service } from "./api.js"
import { dropPicture, isDamaged, tried } from "./detail-picture.js"
import { openSuccessor, refreshButton, refreshed } from "./detail-refresh.js"
import { restoreButton, whyNotReplaced } from "./detail-replace.js"
import { image, onShow, refresh, save, show, storedImage } from "./detail-state.js"
import { blobAddress, button, find, make, say, sayError } from "./dom.js"
import { neighbour, rowOf, update } from "./list.js"
import { fullLabelOf, nameTag } from "./names.js"
import { user } from "./session.js"
import { takeDown } from "./takedown.js"
import { moveToTrash, sayTrashed } from "./trash.js"
import { isEarlier } from "./versions.js"
import { whyNotPublic } from "./window.js"
import { afterRetry, bytes, extent, format, isFinal, isPausing, mayRetry, nextAttempt, when } from "./words.js"

const STEPS = { ArrowLeft: -1, ArrowRight: 1 }

const dialog = find("detail")

const addressed = () => address().id

export async function openAddressed() {
  const id = addressed()
  if (!id) {
    dialog.close()
    return
  }
  try {
    // A bookmark of a source's picture means its path. If the origin can't be asked, the known copy will do.
    if (image?.id !== id && (await openSuccessor().catch(() => false))) return
    const found = await service.get(id)
    if (addressed() !== id) return
    if (found.trashed) return leaveTrashed(found)
    noteKey(found)
    if (found.is_copy) history.replaceState(null, "", addressOf(id, address().steps))
    // First, because the room for the picture decides which size is loaded.
    if (!dialog.open) dialog.showModal()
    show(found)
    showNeighbours()
    // An event may have come meanwhile.
    await refresh(id)
  } catch (error) {
    // Loading a copy whose file has changed discards it, and then has the new file fetched.
    if (error.status === 404 && image?.id === id && image.is_copy) await tried.then(() => refreshed)
    if (addressed() !== id) return
    if (error.status === 404 && (await openSuccessor().catch(() => false))) return
    if (addressed() !== id) return
    say(error.status === 404 ? "This picture doesn't exist any more." : error.message)
    if (error.status === 404) leave()
    else history.replaceState(null, "", image ? addressOf(image.id, null) : listAddress())
  }
}

// Replaces the address, so that Back leads to the list.
async function go(step) {
  const id = await neighbour(addressed(), step)
  if (id && dialog.open) location.replace(addressOf(id, address().steps === null ? null : ""))
}

// A button that is disabled would lose the focus.
async function showNeighbours() {
  find("previous").ariaDisabled = !(await neighbour(addressed(), -1))
  find("next").ariaDisabled = !(await neighbour(addressed(), 1))
}

function onKey({ key, target, defaultPrevented, altKey, ctrlKey, metaKey, shiftKey }) {
  const isTaken = defaultPrevented || altKey || ctrlKey || metaKey || shiftKey || target.matches("input, select, textarea")
  if (dialog.open && !document.querySelector("dialog[open]:not(#detail)") && STEPS[key] && !isTaken) go(STEPS[key])
}

const listAddress = () => location.pathname + location.search

const leave = () => {
  history.replaceState(null, "", listAddress())
  dialog.close()
}

function leaveTrashed(found) {
  leave()
  update(found)
  sayTrashed(found, !user().isReader)
}

export function watchDetail() {
  addEventListener("hashchange", openAddressed)
  dialog.addEventListener("close", () => {
    // This event comes late, and another picture may be open by then.
    if (dialog.open) return
    if (addressed()) history.pushState(null, "", listAddress())
    show(null)
    dropPicture()
  })
  addEventListener("keydown", onKey)
  find("pictures").addEventListener("listed", () => dialog.open && showNeighbours())
  find("previous").onclick = () => go(-1)
  find("next").onclick = () => go(1)
  find("download-original").onclick = () => downloadOriginal(image).catch(sayError)
  find("detail-close").onclick = () => dialog.close()
  find("detail-delete").onclick = async () => {
    const opened = image
    // What was typed comes back with Undo.
    await save(opened.id)
    leave()
    rowOf(opened.id)?.focus()
    await moveToTrash([opened])
  }
  find("detail-takedown").onclick = async () => {
    const opened = image
    await save(opened.id)
    await takeDown([opened], leave)
  }
}

// An event of the stream.
export async function tell({ type, data }) {
  const id = data.image_id ?? data.id
  // A refresh may delete the opened copy. The dialog stays, and shows the new one.
  await refreshed
  if (image && image.id !== addressed()) return
  // A replacement takes the opened picture's key.
  if (image && data.replaces === image.id) await refresh(image.id)
  if (id !== image?.id) return
  if (type === "image.deleted") await (image.is_copy ? openAddressed() : leave())
  else await refresh(id)
}

onShow(({ filename, content_type, size_bytes, trashed }) => {
  // A colleague has deleted it.
  if (trashed && dialog.open) return leaveTrashed(image)
  find("detail-name").textContent = find("detail-name").title = filename
  find("detail-size").textContent = `${extent(image)} · ${format(content_type)} · ${bytes(size_bytes)} · ${when(image)}`
  if (user().isAdmin) find("detail-size").prepend("Owner: ", nameTag(image.owner), " · ")
  find("detail-delete").hidden = image.is_copy
  find("download-original").hidden = Boolean(image.original_deleted_at)
  find("detail-activity").href = activityAddress({ target: image.id })
  showState()
  showFacts(storedImage())
})

function showState() {
  const { id, error, delay } = image
  const advice = isDamaged(image) && !whyNotReplaced(image) && "You can do that here, with Replace."
  const delayed = delay && `Delayed. ${delay.reason} ${nextAttempt(delay)}`
  const waiting = !delay && !isFinal(image) && `Its sizes are being made.${user().isReader ? "" : " You can describe it meanwhile."}`
  const earlier = isEarlier(image) && "This picture was replaced. Its links work until you delete it."
  const effect = image.private ? "Only a login and private links show it." : "Its links and paths show nothing now."
  const notPublic = whyNotPublic(image) && `${whyNotPublic(image)}. ${effect}`
  const onlySizes = image.original_deleted_at && "Its original was deleted. Its sizes stay, but no new size can be made."
  const held = image.hold && "This picture is on hold. Nothing deletes it for good until an admin ends the hold."
  const text = [error?.detail, advice, delayed, waiting, notPublic, held, earlier, onlySizes, whyNotReplaced(image)].filter(Boolean).join(" ")
  const box = find("detail-state")
  if (box.dataset.shown === id + text) return
  box.dataset.shown = id + text
  box.classList.toggle("bad", Boolean(error))
  const isRetryable = isPausing(delay) ? !user().isReader : error && mayRetry(error)
  const retry = isRetryable && button(delay ? "Retry now" : "Try again", () => tryAgain(image).catch(sayError))
  box.replaceChildren(...[text && make("p", {}, text), retry, restoreButton(image), refreshButton(image)].filter(Boolean))
}

async function tryAgain(opened) {
  if (!(await mayTryAgain(opened))) return
  const { id, delay } = opened
  const retried = await service.retry(id)
  if (delay) say(afterRetry(retried))
  await refresh(id)
}

function showFacts({ id, key, owner, metadata }) {
  const facts = { Id: id, Key: key, Owner: user().isAdmin && nameTag(owner, fullLabelOf), Metadata: Object.keys(metadata).length && JSON.stringify(metadata, null, 2) }
  const known = Object.entries(facts).filter(([, value]) => value)
  find("facts").replaceChildren(...known.flatMap(([name, value]) => [make("dt", {}, name), make("dd", {}, value)]))
}

// A plain link can't send the token. The name in the header ends as the content type says, whatever the uploader called the file.
async function downloadOriginal({ id }) {
  const response = await service.request(`${IMAGES}/${id}/original`)
  const name = response.headers.get("Content-Disposition")?.match(/filename\*=UTF-8''([^']+)$/)?.[1] ?? ""
  const href = blobAddress(await response.blob())
  make("a", { href, download: decodeURIComponent(name) }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
