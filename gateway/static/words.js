// Sizes, formats and states in words.

import { user } from "./session.js"

const KB = 1024
const number = new Intl.NumberFormat("en", { maximumFractionDigits: 1 })

export function bytes(count) {
  if (count < KB) return `${count} bytes`
  return count < KB * KB ? `${Math.round(count / KB)} KB` : `${number.format(count / KB / KB)} MB`
}

export const plural = (count, word) => `${number.format(count)} ${word}${count === 1 ? "" : "s"}`

export const format = (type) => type.replace("image/", "").toUpperCase().replace("WEBP", "WebP")

export const results = (image) =>
  Object.entries(image.renditions).flatMap(([name, { result, processing }]) => (result ? [{ name, processing, ...result }] : []))

export const isShownByBrowsers = ({ content_type }) => /^image\/(jpeg|png|webp|gif|avif|bmp)$/.test(content_type)

export const isFinal = ({ status }) => status === "completed" || status === "failed"

const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" })

export const when = ({ created_at }) => times.format(new Date(created_at))

// "3 pictures · 2.1 MB → 184 KB · 18 Dec 2026, 19:40", in parts. The grid has no room for the second and the fourth.
export function done(image) {
  const made = results(image)
  if (!made.length) return ["Original only · ", "", bytes(image.size_bytes), ` · ${when(image)}`]
  const total = made.reduce((sum, { size_bytes }) => sum + size_bytes, 0)
  const saved = total < image.size_bytes ? `${bytes(image.size_bytes)} → ` : ""
  return [`${plural(made.length, "picture")} · `, saved, bytes(total), ` · ${when(image)}`]
}

// `before`: how many of the user's pictures wait in front of this one.
export function progress(status, before = 0) {
  if (status === "processing") return "Processing …"
  return before < 5 ? "Waiting …" : `Waiting, with ${plural(before, "picture")} in front`
}

// After these, the same can succeed without a change. An admin may also have raised a limit.
export const mayRetry = ({ code }) => code === "attempts-exhausted" || (user().isAdmin && code !== "corrupt-image")
