// Sends pictures, a few at a time. Each upload is repeated until the service has answered.

import { service } from "./api.js"
import { settings } from "./session.js"
import { bytes } from "./words.js"

const AT_ONCE = 3

const waiting = []
let running = 0

// `tell` gets a part of 1 while the file is on its way, or a text if it has to wait. Returns the image resource. Throws the
// client's errors, or an AbortError if `signal` stops it.
export function upload(file, sizes, tell, signal) {
  const limit = settings.max_upload_bytes
  if (file.size > limit) throw Object.assign(new Error(`This file is larger than ${bytes(limit)}. Send a smaller one.`), { status: 413 })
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

function send(file, sizes, tell, signal) {
  const onRetry = (error) => tell(error.status ? error.message : `${error.message} Trying again …`)
  const untilAnswered = { maxAttempts: Infinity, maxSeconds: Infinity, onRetry }
  return service.upload(file, { renditions: Object.fromEntries(sizes), onProgress: tell, signal, ...untilAnswered })
}

export const isSending = () => running > 0
