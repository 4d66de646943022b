// All files that are being added, with one report. Files that come while it runs join it.

import { mayAddToOwn } from "./accounts.js"
import { say } from "./dom.js"
import { showAccount } from "./filter.js"
import { chosenAccount, nameOf, openFolder, showsAccount } from "./folders.js"
import { addUploads, dropUpload } from "./list.js"
import { Report } from "./report.js"
import { user } from "./session.js"
import { UploadTask } from "./upload-task.js"
import { isReplacing } from "./versions.js"
import { whereAre } from "./whereabouts.js"
import { isFinal, outOf, plural } from "./words.js"

const SHOW_MILLISECONDS = 100
const GOOD_NEWS_MILLISECONDS = 6000

const report = new Report("Uploads")
const tasks = new Set()
// The images that ended while files were being sent. An event may be faster than the upload's response.
const ended = new Map()
const having = (...states) => [...tasks].filter(({ state }) => states.includes(state))
let showing = null
let closing = null
// The folders that are being renamed, moved or deleted.
const changing = []

const batch = {
  // The user's answer for all names that are taken.
  ifTaken: null,
  unsent: () => having("sending"),
  changed(task) {
    if (task.state === "processing" && ended.has(task.image.id)) task.take(ended.get(task.image.id))
    clearTimeout(closing)
    showing ??= setTimeout(show, SHOW_MILLISECONDS)
  },
}

export const hasUnsent = () => batch.unsent().length > 0

// Runs `change(folder)`, unless files are on their way into the folder, and lets none in meanwhile. They would stay behind.
export async function withoutUploads(folder, change) {
  // A replacement takes its key only once it is processed.
  const coming = [...batch.unsent(), ...having("processing").filter(({ image }) => isReplacing(image))]
  if (coming.some((task) => task.folder.startsWith(folder))) {
    return say(`Files are still being uploaded to “${nameOf(folder)}”. Wait until they are there, or cancel them.`)
  }
  changing.push(folder)
  try {
    await change(folder)
  } finally {
    changing.splice(changing.indexOf(folder), 1)
  }
}

// Each of `files` is `{ file, path, ifTaken }`. Its path is below the folder `into`. Returns their tasks once all are sent.
export async function add(files, into = openFolder()) {
  if (!files.length) return []
  if (!showsAccount(user().id)) {
    if (!(await mayAddToOwn(chosenAccount()))) return []
    showAccount(user().id)
  }
  const placed = files.map(({ path, ...others }) => {
    // A Mac writes an accent apart from its letter.
    const [, below, name] = path.normalize().match(/^(.*\/)?(.*)$/s)
    return { ...others, name, folder: into + (below ?? "") }
  })
  const closed = changing.find((each) => placed.some(({ folder }) => folder.startsWith(each)))
  if (closed !== undefined) {
    say(`“${nameOf(closed)}” is being moved or deleted. Add the files again when that is done.`)
    return []
  }
  if (!having("sending", "processing").length) clear()
  batch.ifTaken = null
  const added = addUploads(placed).map((row, index) => new UploadTask(placed[index], row, batch))
  for (const task of added) tasks.add(task)
  const sent = Promise.all(added.map((task) => task.run()))
  scrollTo(0, 0)
  await sent
  return added
}

// An event of the stream.
export function tell({ type, data }) {
  if (!type.startsWith("image.") || !data.id) return
  const image = data.renditions && isFinal(data) ? data : { status: "failed", error: { detail: "It was deleted meanwhile." } }
  if (type !== "image.deleted" && image !== data) return
  if (hasUnsent()) ended.set(data.id, image)
  for (const task of having("processing")) {
    if (task.image.id === data.id) task.take(image)
  }
}

// The images whose end the report waits for.
export const awaited = () => having("processing").map(({ image }) => image)

function clear() {
  for (const { row } of tasks) dropUpload(row)
  tasks.clear()
  ended.clear()
  report.close()
}

function show() {
  showing = null
  const [unsent, processing] = [having("sending"), having("processing")]
  const counted = [...tasks].filter(({ state }) => state !== "cancelled")
  if (!counted.length) return clear()
  if (!unsent.length && !processing.length) return showEnd()
  const ready = counted.length - unsent.length - processing.length
  // Sending is one half of a picture's way, and processing the other.
  const part = (counted.reduce((sum, task) => sum + task.part, 0) + ready) / 2 / counted.length
  const title = unsent.length ? `Uploading ${outOf(counted.length - unsent.length + 1, counted.length)}` : `Processing ${outOf(ready + 1, counted.length)}`
  const note = [`${having("completed").length} ready`, ...others()].join(" · ")
  const cancel = () => batch.unsent().forEach((task) => task.cancel())
  report.running(title, note, part, unsent.length ? cancel : null)
}

const others = () => ["failed", "skipped", "cancelled"].flatMap((state) => (having(state).length ? `${having(state).length} ${state}` : []))

function showEnd() {
  const completed = having("completed")
  const replaced = completed.filter(({ image }) => image.replaces).length
  const added = completed.length - replaced
  const done = [added && `${plural(added, "picture")} added`, replaced && `${plural(replaced, "picture")} replaced`].filter(Boolean)
  const lists = [listOf("Failed", having("failed")), listOf("Skipped", having("skipped"))]
  const note = [...others(), whereAre(completed.map(({ key }) => key))].filter(Boolean).join(" · ")
  report.ended(done.join(", ") || "Nothing was added", note, lists, clear)
  if (completed.length === tasks.size) closing = setTimeout(clear, GOOD_NEWS_MILLISECONDS)
}

function listOf(title, some) {
  const remedies = some.map(({ remedy }) => remedy).filter(Boolean)
  const label = remedies[0]?.[0]
  // A tile's own button may have been pressed since. And "Try again" must not replace another file anyway.
  const all = () => some.forEach(({ remedy }) => remedy && remedy[0] === label && remedy[1]())
  return { title, lines: some.map(({ folder, name, reason }) => [folder + name, reason]), action: remedies.length > 0 && [label, all] }
}
