// Sends a request, reports its progress, and repeats it while the service is busy or unavailable, or the body stalls.

import { Refused, Unreachable, WrongServer } from "./errors.js"
import { BUSY, describe, isWebPage } from "./proxies.js"

const LONGEST_PAUSE_SECONDS = 5
const CHUNK_BYTES = 64 * 1024

// Returns the address without a last slash. In a page, it may be relative.
export function addressOf(url) {
  try {
    const { protocol, href } = new URL(url ?? "none:", globalThis.location?.href)
    if (protocol === "http:" || protocol === "https:") return href.replace(/\/+$/, "")
  } catch {}
  throw new TypeError("The address must begin with http:// or https://, as in http://localhost:3000.")
}

// Sends it once, and returns the answer if that is a success. Throws Refused and Unreachable.
export async function send(url, { onProgress, ...options } = {}) {
  options.signal?.throwIfAborted()
  options.headers = new Headers(options.headers)
  const withProgress = globalThis.XMLHttpRequest ? sendFromPage : sendAsStream
  let answer
  try {
    answer = await (onProgress ? withProgress(url, options, onProgress) : fetch(url, options))
  } catch (cause) {
    options.signal?.throwIfAborted()
    // Only the host, because the path of a ticket is a secret.
    throw new Unreachable(`The service at ${new URL(url).host} can't be reached.`, { cause })
  }
  if (!answer.ok) throw await Refused.of(answer)
  return answer
}

// A connection can also break after the head of its answer.
export async function jsonOf(answer, signal) {
  const text = await answer.text().catch((cause) => {
    signal?.throwIfAborted()
    throw new Unreachable("The connection to the service broke.", { cause })
  })
  try {
    return text || answer.status === 200 ? JSON.parse(text) : null
  } catch (cause) {
    throw new WrongServer(describe(answer), { cause })
  }
}

// Keeps a proxy's login page from being taken for a picture or a stream.
export async function refuseWebPage(answer) {
  if (!isWebPage(answer)) return answer
  await answer.body?.cancel().catch(() => {})
  throw new WrongServer(describe(answer))
}

export async function retrying(action, { maxAttempts = 10, maxSeconds = 120, onRetry, signal }) {
  const deadline = Date.now() + maxSeconds * 1000
  for (let attempt = 1; ; attempt++) {
    try {
      return await action()
    } catch (error) {
      if (error instanceof WrongServer) throw error
      if (!(error instanceof Unreachable || BUSY.includes(error?.status) || error?.code === "stalled-body")) throw error
      const seconds = error.retryAfter ?? Math.min(LONGEST_PAUSE_SECONDS, 0.1 * 2 ** attempt) / 2
      const secondsLeft = (deadline - Date.now()) / 1000
      if (attempt >= maxAttempts || seconds > secondsLeft) throw error
      await onRetry?.(error)
      // Clients that failed together don't come back together.
      await pause(seconds + Math.random() * Math.min(seconds, LONGEST_PAUSE_SECONDS, secondsLeft - seconds), signal)
    }
  }
}

export async function pause(seconds, signal) {
  signal?.throwIfAborted()
  await new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer)
      signal?.removeEventListener("abort", end)
      resolve()
    }
    const timer = setTimeout(end, seconds * 1000)
    signal?.addEventListener("abort", end)
  })
  signal?.throwIfAborted()
}

// A browser's fetch doesn't report how much is sent.
async function sendFromPage(url, { method, headers, body, signal }, onProgress) {
  const request = new XMLHttpRequest()
  const abort = () => request.abort()
  request.open(method, url)
  for (const [name, value] of headers) request.setRequestHeader(name, value)
  request.upload.onprogress = ({ loaded, total }) => onProgress(loaded / total)
  signal?.addEventListener("abort", abort)
  await new Promise((resolve) => {
    request.onloadend = resolve
    request.send(body)
  })
  signal?.removeEventListener("abort", abort)
  if (!request.status) throw new TypeError("There was no response.")
  const received = [...request.getAllResponseHeaders().matchAll(/^(.+?): (.*)$/gm)].map((match) => match.slice(1))
  const answer = new Response(request.responseText || null, { status: request.status, headers: received })
  return Object.defineProperties(answer, { url: { value: request.responseURL }, redirected: { value: request.responseURL !== String(url) } })
}

// Node.js takes the next chunk when the connection has room for it.
async function sendAsStream(url, { body, headers, ...options }, onProgress) {
  const encoded = new Response(body)
  const bytes = new Uint8Array(await encoded.arrayBuffer())
  if (body instanceof FormData) headers.set("Content-Type", encoded.headers.get("Content-Type"))
  headers.set("Content-Length", bytes.length)
  let sent = 0
  const pull = (stream) => {
    if (sent >= bytes.length) return stream.close()
    stream.enqueue(bytes.subarray(sent, (sent += CHUNK_BYTES)))
    onProgress(Math.min(1, sent / bytes.length))
  }
  // A stream can't be sent twice, so fetch must not follow a redirect or answer a 401 by itself.
  const once = { duplex: "half", redirect: "manual", credentials: "omit", window: null }
  return fetch(url, { ...options, ...once, headers, body: new ReadableStream({ pull }) })
}
