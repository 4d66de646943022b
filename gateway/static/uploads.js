// Sends pictures, a few at a time. Each upload has an Idempotency-Key, so it can be repeated until the service has answered.

import { AWAY, Problem, problemOf, sleep } from "./api.js"
import { token, settings } from "./session.js"
import { bytes } from "./words.js"

const AT_ONCE = 3
const LONGEST_SECONDS = 10
const GONE = "This is a folder, or a file that was moved or changed. Choose the pictures again."

const waiting = []
let running = 0

// `tell` gets a part of 1 while the file is on its way, or a text if it has to wait. Returns the image resource. Throws a Problem,
// or an AbortError if `signal` stops it.
export function upload(file, sizes, tell, signal) {
  const limit = settings.max_upload_bytes
  if (file.size > limit) throw new Problem(413, `This file is larger than ${bytes(limit)}. Send a smaller one.`)
  return new Promise((resolve, reject) => {
    waiting.push(() => send(file, sizes, tell, signal).then(resolve, reject))
    next()
  })
}

async function next() {
  if (running >= AT_ONCE || !waiting.length) return
  running += 1
  await waiting.shift()()
  running -= 1
  next()
}

async function send(file, sizes, tell, signal) {
  const key = crypto.randomUUID()
  let refused = false
  for (let tries = 0; ; tries++) {
    signal.throwIfAborted()
    const form = new FormData()
    form.append("image", file)
    for (const [name, steps] of sizes) form.append("rendition", `${name}=${steps}`)
    try {
      return await post(form, { Authorization: `Bearer ${await token(refused)}`, "Idempotency-Key": key }, tell, signal)
    } catch (error) {
      refused = error.status === 401 && !refused
      if (refused) continue
      if (!(error instanceof TypeError || error.passes)) throw error
      await file.slice(0, 1).arrayBuffer().catch(() => {
        throw new Problem(400, GONE)
      })
      tell(error.status ? error.message : `${AWAY} Trying again …`)
      await sleep(1000 * (error.after ?? Math.min(tries + 1, LONGEST_SECONDS)))
    }
  }
}

// With XMLHttpRequest, because fetch doesn't tell how much is sent.
function post(form, headers, tell, signal) {
  return new Promise((resolve, reject) => {
    const sending = new XMLHttpRequest()
    signal.onabort = () => sending.abort()
    sending.open("POST", "api/v1/images")
    for (const [name, value] of Object.entries(headers)) sending.setRequestHeader(name, value)
    sending.upload.onprogress = ({ loaded, total }) => tell(loaded / total)
    sending.onloadend = () => {
      if (signal.aborted) reject(signal.reason)
      else if (sending.status === 202) resolve(JSON.parse(sending.responseText))
      else if (sending.status) reject(problemOf(sending.status, sending.responseText, sending.getResponseHeader("Retry-After")))
      else reject(new Problem(0, AWAY))
    }
    sending.send(form)
  })
}

export const isSending = () => running > 0
