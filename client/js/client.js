// The operations of the API.

import { ImageProcessorError, NotFinished, ProcessingFailed, SomeOnHold } from "./errors.js"
import { tokensOf } from "./login.js"
import { addressOf, jsonOf, pause, refuseWebPage, retrying, send } from "./network.js"
import { withFocus } from "./steps.js"
import { refuseWindow, withTimesAsText } from "./windows.js"

const API = "api/v1"
const LONGEST_WAIT_SECONDS = 25
const USUAL_MAX_UPLOAD_BYTES = 10 * 1024 * 1024

export class Client {
  #url
  #token
  #limits

  constructor(url, login, limits = {}) {
    this.#url = addressOf(url)
    this.#token = tokensOf(this.#url, login)
    this.#limits = limits
  }

  async request(path, options = {}) {
    const answer = await retrying(() => this.#send(path, options), { ...this.#limits, ...options })
    return path.includes(API) ? refuseWebPage(answer) : answer
  }

  read(path, options = {}) {
    return retrying(async () => jsonOf(await this.#send(path, options), options.signal), { ...this.#limits, ...options })
  }

  async #send(path, { method, query, json, body = JSON.stringify(json), headers, signal, onProgress }) {
    const url = new URL(`${this.#url}/${path.replace(/^\//, "")}`)
    for (const [name, value] of pairsOf(query ?? {})) url.searchParams.append(name, value)
    const given = { ...(json && { "Content-Type": "application/json" }), ...headers }
    const sendWith = (token) => send(url, { method, body, signal, onProgress, headers: { Authorization: `Bearer ${token}`, ...given } })
    const token = await this.#token()
    try {
      return await sendWith(token)
    } catch (error) {
      if (error?.status !== 401) throw error
      // The computer may have slept, or the issuer may have new keys.
      return sendWith(await this.#token(token))
    }
  }

  async upload(picture, { maxUploadBytes = this.#limits.maxUploadBytes, ...options } = {}) {
    // Pages without HTTPS can't work out a checksum.
    if (!crypto.subtle) return this.#uploadForm(picture, options)
    if ((picture?.size ?? picture?.byteLength) > (maxUploadBytes ?? USUAL_MAX_UPLOAD_BYTES)) return this.uploadDirect(picture, options)
    try {
      return await this.#uploadForm(picture, options)
    } catch (error) {
      // The operator has set a lower limit. Too many pixels are a 413 too, but no other way helps with them.
      if (error?.sendTo !== `/${API}/uploads`) throw error
      return this.uploadDirect(picture, options)
    }
  }

  async #uploadForm(picture, options) {
    const [{ filename, renditions = {}, tags, metadata, ...terms }, sending] = split(options)
    const rendition = Object.entries(renditions).map((named) => named.join("="))
    // So that a tag which looks like a list stays one tag.
    const tagField = /^\s*\[/.test(tags?.[0]) ? "tag[]" : "tag"
    const body = formOf(fileOf(picture, filename), { ...terms, rendition, [tagField]: tags, metadata: metadata && JSON.stringify(metadata) })
    return this.read(`${API}/images`, { ...readingAgain(picture, sending), method: "POST", body, headers: { ...once(sending), ...requestIdHeader(sending) } })
  }

  async uploadDirect(picture, options = {}) {
    const [{ filename, ...terms }, { onProgress, ...sending }] = split(options)
    const body = fileOf(picture, filename)
    const sha256 = hex(await crypto.subtle.digest("SHA-256", await bytesOf(body)))
    const json = { ...terms, filename: body.name, content_type: body.type || "application/octet-stream", size_bytes: body.size, sha256 }
    const { id, upload } = await this.read(`${API}/uploads`, { ...sending, method: "POST", json, headers: requestIdHeader(sending) })
    // The length comes from the body. Browsers don't let a page set it.
    const headers = Object.entries(upload.headers).filter(([name]) => name.toLowerCase() !== "content-length")
    const put = () => send(this.#reachable(upload.url), { method: upload.method, headers, body, onProgress, signal: sending.signal })
    await retrying(put, { ...this.#limits, ...readingAgain(picture, sending) })
    const completing = { ...(sending.idempotencyKey && once(sending)), ...requestIdHeader(sending) }
    return this.read(`${API}/uploads/${id}/complete`, { ...sending, method: "POST", headers: completing })
  }

  // The service calls itself PUBLIC_URL, and this client may know it by another name or below another path.
  #reachable(url) {
    const { href } = new URL(url, this.#url)
    const start = this.#limits.publicUrl && `${addressOf(this.#limits.publicUrl)}/`
    const path = start && href.startsWith(start) ? href.slice(start.length) : href.match(/\/(t\/[^/?]+\/file)$/)?.[1]
    return path ? `${this.#url}/${path}` : href
  }

  async importUrl(url, options = {}) {
    const [terms, sending] = split(options)
    return this.read(`${API}/images`, { ...sending, method: "POST", json: { url, ...terms }, headers: { ...once(sending), ...requestIdHeader(sending) } })
  }

  async ticket({ expiresIn, maxUploads, maxBytes, minWidth, minHeight, ...options } = {}) {
    const [terms, sending] = split(options)
    const json = { expires_in: expiresIn, max_uploads: maxUploads, max_bytes: maxBytes, min_width: minWidth, min_height: minHeight, ...terms }
    return this.read(`${API}/tickets`, { ...sending, method: "POST", json })
  }

  async deleteTicket(ticket) {
    await this.request(`${API}/tickets/${encodeURIComponent(ticket.id ?? ticket)}`, { method: "DELETE" })
  }

  async get(image) {
    return this.read(pathOf(image))
  }

  async wait(image, options = {}) {
    return untilFinal((headers) => this.read(pathOf(image), { headers, signal: options.signal }), options)
  }

  async update(image, changes) {
    const patch = (json, headers) => this.read(pathOf(image), { method: "PATCH", json: withTimesAsText(json), headers })
    if (typeof changes !== "function") return patch(changes)
    for (let attempt = 1; ; attempt++) {
      const answer = await this.request(pathOf(image))
      try {
        return await patch(await changes(await jsonOf(answer)), { "If-Match": answer.headers.get("ETag") })
      } catch (error) {
        if (error.status !== 412 || attempt === 10) throw error
      }
    }
  }

  async move(image, key, { replace, uncover, ...others } = {}) {
    refuseWindow(others)
    if (!key) throw new TypeError('Give the new key, as in move(image, "shoes/red.jpg").')
    return this.update(image, { key, replace, uncover })
  }

  async trash(image) {
    return this.update(image, { trashed: true })
  }

  async restore(image, key) {
    return this.update(image, { trashed: false, key: key ?? undefined })
  }

  async takeDown(image, { reason } = {}) {
    return this.read(`${pathOf(image)}/takedown`, { method: "POST", json: { reason } })
  }

  async takeDownUrl(url, { reason } = {}) {
    return this.read(`${API}/takedowns`, { method: "POST", json: { url, reason } })
  }

  async refuseFile(image) {
    await this.read(hiddenPathOf(image), { method: "PUT" })
  }

  hiddenFiles({ owner } = {}) {
    return this.#items(`${API}/hidden-files`, { owner })
  }

  async allowFile(image) {
    await this.read(hiddenPathOf(image), { method: "DELETE" })
  }

  async delete(image) {
    await this.read(pathOf(image), { method: "DELETE" })
  }

  async deleteOriginal(image) {
    return this.read(`${pathOf(image)}/original`, { method: "DELETE" })
  }

  async deleteImages(wanted = {}) {
    // JSON would leave it out, and more would be deleted than the caller means.
    const empty = ["tag", "keyPrefix"].find((name) => name in wanted && wanted[name] == null)
    if (empty) throw new TypeError(`The filter ${empty} has no value. Give it one, or leave it out.`)
    const { keyPrefix, dryRun, ...others } = wanted
    const body = { key_prefix: keyPrefix, dry_run: dryRun, ...others }
    let count = 0
    let held = 0
    for await (const page of this.#postedPages(`${API}/deletions`, body)) {
      count += page.images
      held += page.held ?? 0
    }
    if (held && !body.dry_run) throw new SomeOnHold(count, held)
    return count
  }

  async download(image, { rendition, original, signal } = {}) {
    const part = original ? "original" : rendition ? `renditions/${encodeURIComponent(rendition)}` : "content"
    return (await this.request(`${pathOf(image)}/${part}`, { signal })).blob()
  }

  async pages(image, name = "default") {
    const { renditions } = await this.get(image)
    const all = Object.entries(renditions).map(([pageName, rendition]) => ({ ...rendition, name: pageName }))
    const pages = all.filter((each) => each.page && each.name === `${name}-${each.page}`)
    if (!pages.length && !Object.hasOwn(renditions, name)) {
      const known = new Set(all.map((each) => (each.page ? each.name.replace(new RegExp(`-${each.page}$`), "") : each.name)))
      throw new RangeError(`The image has no rendition ${name}. It has: ${[...known].join(", ") || "none"}.`)
    }
    return pages.sort((a, b) => a.page - b.page)
  }

  async addRendition(image, name, processing, { waitSeconds, ...others } = {}) {
    refuseWindow(others)
    const headers = waitSeconds && { Prefer: `wait=${Math.ceil(waitSeconds)}` }
    return this.read(`${pathOf(image)}/renditions/${encodeURIComponent(name)}`, { method: "PUT", json: { processing }, headers })
  }

  async remake(image, name, processing, { seconds = Infinity, signal, ...others } = {}) {
    refuseWindow(others)
    const path = `${pathOf(image)}/renditions/${encodeURIComponent(name)}`
    await this.read(path, { method: "PUT", json: { remake: true, processing: processing ?? undefined }, signal })
    return untilFinal((headers) => this.read(path, { headers: { ...headers, Accept: "application/json" }, signal }), { seconds, signal })
  }

  async deleteRendition(image, name, { force = false } = {}) {
    const query = force ? { force } : {}
    await this.request(`${pathOf(image)}/renditions/${encodeURIComponent(name)}`, { method: "DELETE", query })
  }

  async preview(image, processing, { signal } = {}) {
    const query = { processing: withFocus(processing, image) }
    return (await this.request(`${pathOf(image)}/preview`, { query, signal })).blob()
  }

  async steps() {
    return (await this.read(`${API}/processing`)).steps
  }

  async readUrl(url) {
    const { image_id, processing } = await this.read(`${API}/processing`, { query: { url } })
    return { image_id, processing }
  }

  async sourceUrl(image, processing) {
    const query = { image: image?.id ?? image, processing: withFocus(processing, image) }
    return (await this.read(`${API}/processing`, { query })).source_url
  }

  async link(image, processing, { expiresIn, expiresAt, private: isPrivate, ...others } = {}) {
    refuseWindow(others)
    // Ignoring it would give a link that never expires.
    if (expiresAt != null) throw new TypeError("The service takes only expiresIn. For expiresAt, sign the link with Links.")
    const json = { processing: withFocus(processing, image), expires_in: expiresIn, private: isPrivate }
    return (await this.read(`${pathOf(image)}/links`, { method: "POST", json })).url
  }

  images(wanted = {}) {
    // Ignoring it would list every image, to a caller who may go on to delete them.
    const empty = Object.keys(wanted).find((name) => wanted[name] == null)
    if (empty) throw new TypeError(`The filter ${empty} has no value. Give it one, or leave it out.`)
    const { tags, keyPrefix, formerKey, takenFrom, takenUntil, ...filter } = wanted
    const days = { taken_from: takenFrom, taken_until: takenUntil }
    return this.#items(`${API}/images`, { tag: tags, key_prefix: keyPrefix, former_key: formerKey, ...days, ...filter })
  }

  folders({ keyPrefix, ...filter } = {}) {
    return this.#items(`${API}/folders`, { key_prefix: keyPrefix, ...filter })
  }

  async archive(images) {
    const { tags, keyPrefix, ...others } = Array.isArray(images) ? { ids: images.map((image) => image.id ?? image) } : images
    // JSON would leave it out, and the ZIP would have every image.
    const empty = Object.keys(images).find((name) => images[name] == null)
    if (empty) throw new TypeError(`The filter ${empty} has no value. Give it one, or leave it out.`)
    return this.read(`${API}/archives`, { method: "POST", json: { tag: tags && [tags].flat(), key_prefix: keyPrefix, ...others } })
  }

  async sources() {
    return (await this.read(`${API}/sources`)).items
  }

  async purge(picture, { force } = {}) {
    const target = typeof picture === "string" || picture instanceof URL ? { url: picture } : { key: picture.key }
    return (await this.read(`${API}/purges`, { method: "POST", json: { ...target, force } })).tags
  }

  async retry(image) {
    return this.read(`${pathOf(image)}/retry`, { method: "POST" })
  }

  async retryAll(code) {
    return this.#total(`${API}/retries`, { code }, "jobs")
  }

  async #total(path, body, counted) {
    let total = 0
    for await (const page of this.#postedPages(path, body)) total += page[counted]
    return total
  }

  async *#postedPages(path, body) {
    let cursor
    do {
      const page = await this.read(path, { method: "POST", json: { ...body, cursor } })
      yield page
      cursor = page.next_cursor
    } while (cursor)
  }

  async createWebhook(url, options = {}) {
    if (Array.isArray(options)) throw new TypeError('Name the events as in createWebhook(url, { types: ["image.completed"] }).')
    // After a lost response, a second request would make a second webhook.
    return this.read(`${API}/webhooks`, { method: "POST", json: { url, ...options }, maxAttempts: 1 })
  }

  async webhooks() {
    return (await this.read(`${API}/webhooks`)).items
  }

  async getWebhook(webhook) {
    return this.read(webhookPathOf(webhook))
  }

  async updateWebhook(webhook, changes) {
    return this.read(webhookPathOf(webhook), { method: "PATCH", json: changes })
  }

  async deleteWebhook(webhook) {
    try {
      await this.request(webhookPathOf(webhook), { method: "DELETE" })
    } catch (error) {
      if (error.slug !== "not-found") throw error
    }
  }

  async testWebhook(webhook) {
    return this.read(`${webhookPathOf(webhook)}/test`, { method: "POST" })
  }

  deliveries(webhook) {
    return this.#items(`${webhookPathOf(webhook)}/deliveries`)
  }

  async retryDelivery(webhook, eventId) {
    return this.read(`${webhookPathOf(webhook)}/deliveries/${encodeURIComponent(eventId)}/retry`, { method: "POST" })
  }

  async overview() {
    return this.read(`${API}/overview`)
  }

  async usage() {
    return this.read(`${API}/usage`)
  }

  audit(filters) {
    return this.#items(`${API}/audit`, filters)
  }

  accounts() {
    return this.#items(`${API}/accounts`)
  }

  async getAccount(account) {
    return this.read(accountPathOf(account))
  }

  async setQuota(account, maxStoredBytes) {
    // JSON writes NaN as null, which would remove the quota.
    if (maxStoredBytes !== null && !Number.isInteger(maxStoredBytes)) throw new TypeError("Give a number of bytes, or null.")
    return this.read(accountPathOf(account), { method: "PATCH", json: { max_stored_bytes: maxStoredBytes } })
  }

  async eraseAccount(account) {
    return (await this.read(accountPathOf(account), { method: "DELETE" })).images
  }

  tags(filter) {
    return this.#items(`${API}/tags`, filter)
  }

  async *#items(path, query) {
    let cursor
    do {
      const page = await this.read(path, { query: { limit: 100, ...query, cursor } })
      yield* page.items
      cursor = page.next_cursor
    } while (cursor)
  }
}

export async function uploadWithTicket(ticket, picture, { filename, wait = true, ...options } = {}) {
  refuseWindow(options)
  const url = addressOf(ticket?.url ?? ticket)
  const { signal, onProgress } = options
  const read = (address, request, limits) => retrying(async () => jsonOf(await send(address, { ...request, signal }), signal), limits)
  const upload = { method: "POST", body: formOf(fileOf(picture, filename), {}), headers: once(options), onProgress }
  const image = await read(url, upload, readingAgain(picture, options))
  return wait ? untilFinal((headers) => read(`${url}/images/${image.id}`, { headers }, options), options) : image
}

async function untilFinal(read, { seconds = 300, signal }) {
  const deadline = Date.now() + seconds * 1000
  while (true) {
    const asked = Date.now()
    const image = await read({ Prefer: `wait=${Math.min(LONGEST_WAIT_SECONDS, Math.max(0, Math.ceil((deadline - asked) / 1000)))}` })
    // A rendition stays completed during a remake, and after one that failed.
    if (!image.remaking) {
      if (image.status === "failed" || image.remake_error) throw new ProcessingFailed(image)
      if (image.status === "completed") return image
    }
    if (Date.now() >= deadline) throw new NotFinished(image)
    // A busy service answers without waiting.
    if (Date.now() - asked < 1000) await pause(1, signal)
  }
}

// Returns what is for the service, and what is for the client. The service names a misspelt option when it refuses it.
function split(options) {
  for (const name of ["tag", "rendition"]) {
    if (name in options) throw new TypeError(`The option is called ${name}s, not ${name}.`)
  }
  const terms = { ...withTimesAsText(options), tags: typeof options.tags === "string" ? [options.tags] : options.tags }
  const sending = {}
  for (const name of ["signal", "onProgress", "onRetry", "maxAttempts", "maxSeconds", "idempotencyKey", "requestId"]) {
    if (name in terms) sending[name] = terms[name]
    delete terms[name]
  }
  return [terms, sending]
}

// The service would replace an id of another form with its own, without a word.
function requestIdHeader({ requestId }) {
  if (requestId == null) return {}
  if (!/^[\w.-]{1,128}$/.test(requestId)) throw new TypeError('A request id has 1 to 128 letters, digits, ".", "_" or "-", as in "order-4711".')
  return { "X-Request-ID": requestId }
}

// A file that can't be read fails like a broken connection, but sending it again can't help.
function readingAgain(picture, options) {
  const onRetry = async (error) => {
    if (picture instanceof Blob) await bytesOf(picture.slice(0, 1))
    await options.onRetry?.(error)
  }
  return { ...options, onRetry }
}

async function bytesOf(file) {
  try {
    return await file.arrayBuffer()
  } catch (cause) {
    throw new ImageProcessorError("This is a folder, or a file that was moved or changed. Choose the picture again.", { cause })
  }
}

function fileOf(picture, filename) {
  if (!(picture instanceof Blob || picture instanceof ArrayBuffer || ArrayBuffer.isView(picture))) {
    throw new TypeError("The picture must be a File, a Blob or bytes. For a path, give `await readFile(path)`.")
  }
  return picture.name && !filename ? picture : new File([picture], filename || "image", { type: picture.type })
}

function formOf(file, fields) {
  const form = new FormData()
  for (const [name, value] of pairsOf(fields)) form.append(name, value)
  form.append("image", file, nameInForm(file.name))
  return form
}

// The service decodes a name that looks percent-encoded once.
const nameInForm = (name) => (/%[0-9a-f]{2}/i.test(name) ? encodeURIComponent(name) : name)

// A list repeats its name.
const pairsOf = (fields) => Object.entries(fields).flatMap(([name, values]) => [values ?? []].flat().map((value) => [name, value]))

const pathOf = (image) => `${API}/images/${encodeURIComponent(image.id ?? image)}`

const hiddenPathOf = (image) => `${API}/hidden-files/${encodeURIComponent(image.id ?? image)}`

const webhookPathOf = (webhook) => `${API}/webhooks/${encodeURIComponent(webhook.id ?? webhook)}`

const accountPathOf = (account) => `${API}/accounts/${encodeURIComponent(account.account ?? account)}`

const hex = (bytes) => Array.from(new Uint8Array(bytes), (byte) => byte.toString(16).padStart(2, "0")).join("")

// Pages without HTTPS have no randomUUID.
const once = ({ idempotencyKey }) => ({ "Idempotency-Key": idempotencyKey ?? hex(crypto.getRandomValues(new Uint8Array(16))) })
