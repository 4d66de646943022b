// The loader for next/image. It runs in the browser, so it can't sign.

import { encoded, isInSource, queryOf, sourceAddress } from "./sources.js"

const FULL_URL = /^([a-z][a-z0-9]*:)?\/\//i

// Text that can't be decoded, such as 100%.jpg, was never encoded.
function segmentsOf(path) {
  const segments = path.replace(/^\//, "").split("/")
  try {
    return segments.map(decodeURIComponent)
  } catch {
    return segments
  }
}

// Returns the segments that follow the prefix, and the query. Returns null if the URL doesn't begin with the prefix.
function below(prefix, src) {
  try {
    const [url, start] = [new URL(src, prefix), new URL(prefix)]
    const [segments, first] = [segmentsOf(url.pathname), segmentsOf(start.pathname).filter(Boolean)]
    if (url.host !== start.host || first.some((segment, index) => segment !== segments[index])) return null
    return { segments: segments.slice(first.length), query: Object.fromEntries(url.searchParams) }
  } catch {
    return null
  }
}

// Returns null for a picture that isn't the source's, or whose URL is signed and so can't be changed.
function locate(src, address, origin) {
  if (!FULL_URL.test(src)) {
    if (src.includes("/_next/static/")) return null
    const start = src.search(/\?[\w-]+=/)
    if (start < 0) return { segments: segmentsOf(src), query: {} }
    return { segments: segmentsOf(src.slice(0, start)), query: Object.fromEntries(new URLSearchParams(src.slice(start))) }
  }
  const own = below(address, src)
  if (own) return "s" in own.query ? null : own
  const found = origin && below(origin, src)
  // The origin's parameters mean something else than the source's.
  return found && { ...found, query: { v: found.query.v } }
}

export function createLoader(url, { origin, parameters } = {}) {
  const address = sourceAddress(url)
  if (origin && !/^[a-z][a-z0-9]*:\/\/[^/]/i.test(origin)) throw new TypeError("The origin must be a full URL, as in https://www.example.com/media/.")
  return ({ src, width, quality }) => {
    const found = locate(src, address, origin)
    if (!found) return src
    // An error would take the whole page down. The service responds to an encoded slash with 404.
    const path = isInSource(found.segments) ? found.segments.map(encoded).join("/") : encoded(`/${found.segments.join("/")}`)
    const given = { ...parameters, ...found.query }
    return `${address}/${path}${queryOf({ auto: "format", fit: given.ar ? "min" : "max", ...given, w: width, q: quality ?? given.q })}`
  }
}
