// Replacing the opened picture's file: the button, the drop, and what the user is told before, during and after it.

import { pathOf, patient, service, sources } from "./api.js"
import { image, onShow, refresh, save } from "./detail-state.js"
import { button, confirmed, find, make, say, sayError } from "./dom.js"
import { update } from "./list.js"
import { replace } from "./replace.js"
import { restoreVersion, wasRestored } from "./restore-version.js"
import { user } from "./session.js"
import { trashReplaced } from "./trash.js"
import { WOULD_UNCOVER } from "./words.js"

const LINKS_IN_GENERAL = "Links with /i/ still show the old picture. Only links by a source's path show the new one, once caches expire."
const NO_VERSION = "This picture has no path, so there will be no earlier version to restore. The old picture stays in the list until you delete it."

const dialog = find("detail")
const box = find("replacing")
// By the id of the picture that they are shown with: `{parts, isBad, isRunning}`. They outlast going to another picture.
const notices = new Map()

export function whyNotReplaced({ owner, is_copy, former_key }) {
  if (user().isReader) return "You can only read."
  if (is_copy) return "This picture is fetched from a source. To replace it, change the file there, and choose Refresh."
  if (owner !== user().id) return "This picture belongs to somebody else. Only its owner can replace it."
  if (former_key) return "Replace the current picture instead, or restore this one."
  return ""
}

function notify(id, notice) {
  notices.set(id, notice)
  if (image?.id === id) showNotice()
}

function showNotice() {
  const { parts = [], isBad = false, isRunning } = notices.get(image.id) ?? {}
  const hadFocus = box.contains(document.activeElement)
  if (parts[0] !== box.firstChild) box.replaceChildren(...parts)
  if (hadFocus && !box.contains(document.activeElement)) find("replace").focus()
  box.classList.toggle("bad", isBad)
  find("replace").ariaDisabled = Boolean(isRunning || whyNotReplaced(image))
}

const refusal = () => whyNotReplaced(image) || (notices.get(image.id)?.isRunning && "This picture is being replaced already.")

// `uncover`: the user has agreed that the new picture may show what the old one hides.
async function start(files, { uncover } = {}) {
  const wrong = refusal() || (files.length > 1 && "Drop one file to replace this picture. To add pictures, go back to the list.")
  if (wrong || !files.length) return wrong && say(wrong)
  const [old, file, stopping] = [image, files[0], new AbortController()]
  if (!old.key && !(await confirmed(NO_VERSION, "Replace"))) return
  const [text, bar, cancel] = [make("p"), make("progress", { ariaLabel: "Sent" }), button("Cancel", () => stopping.abort())]
  const tell = (part) => {
    const words = part === null ? "Checking the new file …" : typeof part === "string" ? part : `Sending ${file.name} …`
    if (text.textContent !== words) text.textContent = words
    if (typeof part === "number") bar.value = part
    else bar.removeAttribute("value")
    cancel.hidden = part === null
  }
  tell(0)
  notify(old.id, { parts: [text, bar, cancel], isRunning: true })
  box.scrollIntoView({ block: "nearest" })
  let done
  try {
    await save(old.id)
    done = await replace(old.id, file, tell, stopping.signal, { uncover })
  } catch (error) {
    if (stopping.signal.aborted) return notify(old.id, {})
    return explainFailure(old, file, error)
  }
  await goOn(old, done)
}

function explainFailure(old, file, error) {
  const wouldUncover = error.slug === "would-uncover"
  const reason = wouldUncover ? WOULD_UNCOVER : error.message
  if (image?.id !== old.id) say(`${old.filename} wasn't replaced. ${reason}`)
  const text = make("p", {}, `${file.name} didn't replace this picture. ${reason} Nothing has changed.`)
  const anyway = wouldUncover && button("Replace anyway", () => start([file], { uncover: true }))
  const close = button("OK", () => notify(old.id, {}))
  notify(old.id, { parts: [text, anyway, close].filter(Boolean), isBad: true })
}

// Returns the button that restores an earlier version, if the user may.
export function restoreButton(earlier) {
  const run = async ({ target }) => {
    target.disabled = true
    try {
      const displaced = await restoreVersion(earlier.id)
      // Its notice may offer to delete the old picture, which is the current one now.
      if (displaced) notify(displaced.id, {})
    } catch (error) {
      sayError(error)
    }
    target.disabled = false
  }
  return earlier.former_key && !earlier.is_copy && earlier.status === "completed" && earlier.owner === user().id && !user().isReader && button("Restore this version", run)
}

async function goOn(old, { image: fresh, missing, hiding }) {
  try {
    // The user may have gone on describing the old picture.
    await save(old.id)
    const latest = await patient.get(old)
    update(latest)
    const [tags, metadata] = [latest.tags, { ...latest.metadata, alt: latest.metadata.alt ?? null }]
    const isSame = JSON.stringify([tags, latest.metadata]) === JSON.stringify([fresh.tags, fresh.metadata])
    update(isSame ? fresh : await patient.update(fresh, { tags, metadata }))
  } catch (error) {
    if (error.status !== 404) sayError(error)
  }
  const more = [
    old.focus && "Set the focus again.",
    missing.length && `These sizes can't be made from it: ${missing.join(", ")}.`,
    hiding.length && `These sizes are left out, because the area that they hide may be elsewhere in the new file: ${hiding.join(", ")}. Hide it again in the playground.`,
  ]
  // `old` was read while it had the key. As an earlier version, it is deleted only if it still is one.
  const earlier = { ...old, key: null, former_key: fresh.key }
  await offerToDelete(fresh, earlier, more.filter(Boolean).join(" "))
  notify(old.id, {})
  if (image?.id === old.id) location.replace(`#${fresh.id}`)
  else say(`${old.filename} is replaced.`)
}

// Says which links show the replacement, and how to get such a link if the page doesn't copy one.
async function aboutLinks(fresh) {
  // Only its owner can read its sources.
  if (fresh.owner !== user().id) return LINKS_IN_GENERAL
  const [path, all] = await Promise.all([pathOf(fresh), sources()])
  const showing = all.filter(({ key_prefix }) => fresh.key?.startsWith(key_prefix))
  const marks = showing.map(({ url }) => `${new URL(url).pathname.replace(/^\/$/, new URL(url).host)}/`).join(" or ")
  const facts = showing.length
    ? `Links by its path, with ${marks}, show the new picture once caches expire, usually within an hour. Links with /i/ still show the old picture.`
    : "Links that were copied earlier still show the old picture."
  if (fresh.hides.length) return facts
  if (path) return `${facts} “Link” below copies one by its path.`
  const folder = all.find((each) => each.public && each.key_prefix.endsWith("/") && !showing.includes(each))?.key_prefix.slice(0, -1)
  const how = folder ? `move the picture into the folder “${folder}”` : "ask whoever runs this service for a public source that has this picture's folder"
  return `${facts} To copy a link that follows replacements, ${how}.`
}

async function offerToDelete(fresh, old, more = "") {
  const close = () => notify(fresh.id, {})
  const remove = async () => {
    try {
      const undo = await trashReplaced(old, () => offerToDelete(fresh, old, more))
      // The page's own notice is behind the dialog.
      if (undo) notify(fresh.id, { parts: [make("p", {}, "The old picture is in the trash."), button("Undo", undo), button("OK", close)] })
    } catch (error) {
      const again = !error.now && error.status !== 404 && button("Try again", remove)
      const parts = [make("p", {}, `The old picture wasn't deleted. ${error.message}`), again, button("OK", close)]
      notify(fresh.id, { parts: parts.filter(Boolean), isBad: true })
      if (error.now) await refresh(fresh.id).catch(sayError)
    }
  }
  const text = make("p", {}, make("b", {}, "Replaced. "), `The old picture is “${old.filename}”. ${await aboutLinks(fresh).catch(() => LINKS_IN_GENERAL)} ${more}`)
  notify(fresh.id, { parts: [text, button("Delete the old picture", remove), button("Keep it", close)] })
}

onShow(async (opened, isNew) => {
  showNotice()
  // It was replaced before this page was loaded, or by somebody else.
  if (!isNew || user().isReader || !opened.replaces || !opened.key || opened.is_copy || notices.has(opened.id)) return
  const old = await service.get(opened.replaces).catch(() => null)
  if (!old || old.key || old.trashed || old.is_copy) return
  // After a restore, `replaces` needn't be the picture that was displaced. If in doubt, nothing is offered.
  if (!(await wasRestored(opened).catch(() => true))) offerToDelete(opened, old)
})

find("replace").onclick = () => (refusal() ? say(refusal()) : find("replacement").click())
find("replacement").onchange = ({ target }) => {
  start([...target.files])
  target.value = ""
}

// The page behind the dialog would take these files as new pictures.
for (const type of ["dragenter", "dragover", "dragleave", "drop"]) {
  dialog.addEventListener(type, (event) => {
    event.stopPropagation()
    if (!event.dataTransfer.types.includes("Files")) return
    event.preventDefault()
    dialog.classList.toggle("replace-by-drop", type === "dragover" && !refusal())
    if (type === "drop") start([...event.dataTransfer.files])
  })
}

addEventListener("beforeunload", (event) => [...notices.values()].some(({ isRunning }) => isRunning) && event.preventDefault())
