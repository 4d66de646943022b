// Sends one picture. The upload is repeated until the service has responded.

import { service } from "./api.js"
import { settings } from "./session.js"
import { bytes } from "./words.js"

// On a connection that is always too slow, the repeats would never end.
const MAX_STALLS = 2

let running = 0

export const hasStalled = (error) => error.code === "stalled-body"

// Throws what the service would respond after the whole file was sent.
export function checkSize(file) {
  const limit = Math.max(settings.max_file_bytes, settings.max_upload_bytes)
  if (file.size > limit) throw Object.assign(new Error(`This file is larger than ${bytes(limit)}. Send a smaller one.`), { status: 413 })
}

// `renditions`: a list of [name, steps]. `tell` gets a part of 1 while the file is on its way, or a text if it has to wait.
// `terms` may have `filename`, `key`, `replace`, `uncover`, `tags` and `metadata`.
// Returns the image resource. Throws the client's errors, or an AbortError if `signal` stops it.
export async function upload(file, renditions, tell, signal, terms = {}) {
  checkSize(file)
  const sending = { maxUploadBytes: settings.max_upload_bytes, onProgress: tell, ...untilAnswered(tell, signal) }
  running += 1
  try {
    return await service.upload(file, { ...terms, renditions: Object.fromEntries(renditions), ...sending })
  } finally {
    running -= 1
  }
}

// Like `upload`. But if the picture is too long for WebP, the sizes that don't crop it keep its own format.
export async function uploadAnyLength(file, renditions, ...rest) {
  try {
    return await upload(file, renditions, ...rest)
  } catch (error) {
    if (error.code !== "too-large-for-format") throw error
    const own = renditions.map(([name, steps]) => [name, steps.includes(":fill") ? steps : steps.replace("|format:webp", "")])
    if (own.join() === renditions.join()) throw error
    return upload(file, own, ...rest)
  }
}

// The client's options for a request that waits for the service, and tells why.
export function untilAnswered(tell, signal) {
  let stalls = 0
  const onRetry = (error) => {
    if (!hasStalled(error)) return tell(error.status ? error.message : `${error.message} Trying again …`)
    if (++stalls >= MAX_STALLS) throw error
    return tell("The connection stalled. Trying again …")
  }
  return { maxAttempts: Infinity, maxSeconds: Infinity, onRetry, signal }
}

export const isSending = () => running > 0
