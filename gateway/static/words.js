// Sizes, formats and states in words.

import { pageOf } from "./document-pages.js"
import { user } from "./session.js"

const KB = 1024
const CLOCK_SKEW_MILLISECONDS = 2000
const number = new Intl.NumberFormat("en", { maximumFractionDigits: 1 })

export function bytes(count) {
  if (count < KB) return `${count} bytes`
  if (count >= KB ** 3) return `${number.format(count / KB ** 3)} GB`
  return count < KB * KB ? `${Math.round(count / KB)} KB` : `${number.format(count / KB / KB)} MB`
}

export const plural = (count, word) => `${number.format(count)} ${word}${count === 1 ? "" : "s"}`

export const outOf = (count, total) => `${number.format(count)} of ${number.format(total)}`

// A source without an owner has an account of its own, which is named after the source. To add a person's name, use `labelOf` in names.js.
export const accountName = (id) => id.replace(/^source:(.+)$/, "/s/$1/")

// An image's id begins with a time, so its end tells it from others.
export const shortId = (id) => id.slice(-8)

// "insects, red" is two tags. Arabic, Chinese and Japanese keyboards have other commas.
export const typedTags = (text) => text.split(/[,،，、]/).map((tag) => tag.trim()).filter(Boolean)

export const format = (type) => type.replace(/^\w+\//, "").replace("+xml", "").replace("x-icon", "ico").replace("quicktime", "mov").replace("x-matroska", "mkv").replace("x-dcraw", "raw").toUpperCase().replace("WEB", "Web")

const clock = (seconds) => `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`

// A document's pages may differ in size, so it is measured in pages.
export const extent = ({ width, height, pages, duration }) =>
  pages ? plural(pages, "page") : `${width} × ${height}${duration ? `, ${clock(Math.max(1, Math.round(duration)))}` : ""}`

export const allResults = (image) =>
  Object.entries(image.renditions).flatMap(([name, { result, processing }]) => (result ? [{ name, processing, ...result }] : []))

// The results that may stand for the image. Of a name's pages, that is only the first.
export const results = (image) => allResults(image).filter(({ name }) => pageOf(name, image.renditions[name]) <= 1)

// An original SVG or PDF may have scripts, so the page shows only what is made from it.
export const isShownAsOriginal = ({ content_type }) => /^image\/(jpeg|png|webp|gif|avif|bmp|x-icon)$/.test(content_type)

export const isShownByBrowsers = (result) => isShownAsOriginal(result) || result.content_type === "image/svg+xml"

export const isFinal = ({ status }) => status === "completed" || status === "failed"

const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" })

export const when = ({ created_at }) => times.format(new Date(created_at))

export function progress(status, delay) {
  if (delay) return `Delayed. ${delay.reason}`
  return status === "processing" ? "Processing …" : "Waiting …"
}

// An image keeps its `delay` after the pause, until a worker queues the job.
export const isPausing = (delay) => Date.parse(delay?.until) > Date.now() + CLOCK_SKEW_MILLISECONDS

export const nextAttempt = (delay) => `The next attempt is ${isPausing(delay) ? `at ${new Date(delay.until).toLocaleTimeString()}` : "due now"}.`

// The service throttles retries, so a pause may go on.
/** @param {import("./client/index.js").Image} image */
export const afterRetry = ({ filename, delay }) => `${filename} ${isPausing(delay) ? "was tried a moment ago, and is still delayed. Try again in a minute." : "is queued again."}`

// After these, the same can succeed without a change. An admin may also have raised a limit.
export const mayRetry = ({ code }) => (["attempts-exhausted", "cancelled"].includes(code) && !user().isReader) || (user().isAdmin && code !== "corrupt-image")

// The service's own words for `would-uncover` are for a program.
export const WOULD_UNCOVER = "The current picture hides an area or faces, and its path would show them again."
