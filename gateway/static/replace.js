// Makes a new image from a file, to take an old one's place. The old one stays as it is until the new one is completed.

import { askedAs, patient, service, sleep } from "./api.js"
import { ProcessingFailed, Refused, Unreachable } from "./client/index.js"
import { wholeLink } from "./detail-picture.js"
import { withAllPages } from "./document-pages.js"
import { stepsToFollow } from "./fixed-crops.js"
import { forget } from "./list.js"
import { title } from "./snippets.js"
import { upload } from "./uploads.js"
import { needsToken } from "./window.js"
import { chosenWithin } from "./window-uploads.js"

// An upload may ask for so many. The others are added afterwards.
const AT_UPLOAD = 20
const SAME = "This is the file that the picture already has."
const SAME_UNCOVERED = "This is the file that the picture already has, and it would show the hidden area again. Choose another file."

// `tell` gets what `upload` tells, and null once the file is sent. `signal` stops the sending. Returns the new `image`, and the names
// of the sizes that it is `missing`, and of those that are left out for `hiding` an area. If it throws, nothing has changed.
// With `uncover`, the new picture may show what the old one hides.
export async function replace(id, file, tell, signal, { uncover }) {
  // Another replacement may have taken its key since it was opened.
  const old = withAllPages(await service.get(id))
  // An area is measured in the old file's pixels, so in the new file it would cover something else.
  const hiding = Object.keys(old.renditions).filter((name) => old.renditions[name].hides.includes("area"))
  const renditions = Object.fromEntries(Object.entries(old.renditions).filter(([name]) => !hiding.includes(name)))
  const { sizes, missing } = await sizesOf({ ...old, renditions })
  const sent = await send({ ...old, renditions }, file, sizes, tell, signal, uncover).catch((error) => {
    // The service's own words are for a program that chose the steps.
    throw error.slug === "key-taken" && hiding.length ? new Error(SAME_UNCOVERED, { cause: error }) : error
  })
  if (sent.id === old.id) throw new Error(SAME)
  tell(null)
  let image
  try {
    if (!old.key && sent.sha256 === old.sha256) throw new Error(SAME)
    image = await completed(sent)
    if (!old.key && !image.result) await checkReadable(image)
  } catch (error) {
    // After any other error, it may have got the key.
    if (!old.key || error instanceof ProcessingFailed) await patient.delete(sent).then(() => forget(sent.id), () => {})
    throw error
  }
  for (const [name, steps] of sizes.filter(([each]) => !Object.hasOwn(image.renditions, each))) {
    await patient.addRendition(image, name, steps).catch(() => missing.push(name))
  }
  return { image, hiding, missing: missing.filter((name) => !Object.hasOwn(image.renditions, name)) }
}

// The old file's point means nothing in the new one, so crops are asked for at the focus, unless only presets are allowed.
async function askedAgain(old, name) {
  const { focus_processing, processing } = old.renditions[name]
  const own = focus_processing ?? old.hiding_renditions[name]
  if (own) return askedAs(own)
  return (await askedAs(stepsToFollow(old, name))) ?? askedAs(processing)
}

async function sizesOf(old) {
  const all = await Promise.all(Object.keys(old.renditions).map(async (name) => [name, await askedAgain(old, name)]))
  return { sizes: all.filter(([, steps]) => steps), missing: all.filter(([, steps]) => !steps).map(([name]) => name) }
}

async function send(old, file, sizes, tell, signal, uncover) {
  // The picture keeps its name, with the new file's ending.
  const ending = title(old) === old.filename ? "" : file.name.slice(title({ filename: file.name }).length)
  // With the key, the service passes the tags and the metadata on.
  const kept = old.key ? { key: old.key, replace: true, uncover } : { tags: old.tags, metadata: old.metadata }
  const terms = { ...kept, ...chosenWithin(old), filename: title(old) + ending }
  const bare = () => upload(file, [], tell, signal, { ...terms, processing: "none" })
  if (!sizes.length) return Object.keys(old.renditions).join() === "default" ? upload(file, [], tell, signal, terms) : bare()
  try {
    return await upload(file, sizes.slice(0, AT_UPLOAD), tell, signal, terms)
  } catch (error) {
    // A size may not fit the new picture, such as a crop beyond its edge. Then they are added one by one.
    if (error.status !== 422) throw error
    // What the first size hides binds the picture's other links, so it must stay the first.
    const first = sizes.find(([name]) => name === old.rendition && old.renditions[name].hides.length)
    return first ? upload(file, [first], tell, signal, terms) : bare()
  }
}

async function completed(image) {
  while (true) {
    try {
      return await patient.wait(image, { seconds: Infinity })
    } catch (error) {
      if (!(error instanceof Unreachable || error.status === 429 || error.status >= 500)) throw error
      await sleep(3000)
    }
  }
}

// Without a key and without sizes, no worker has read the file yet.
async function checkReadable(image) {
  if (needsToken(image)) return checkPreview(image)
  const link = await wholeLink(image)
  const response = link && (await fetch(link, { headers: { Accept: "image/avif,image/webp,*/*" } }))
  if (response?.status === 409) throw await Refused.of(response)
}

// A link gives 404 outside the window, whatever the file is.
async function checkPreview(image) {
  const previewing = new AbortController()
  try {
    await wholeLink(image, undefined, previewing.signal)
  } catch (error) {
    if (error.status === 409) throw error
  } finally {
    previewing.abort()
  }
}
