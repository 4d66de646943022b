// Finds the source of a src by its beginning. If the source might not get the same picture as the browser, the src stays as it is.

import { readQuery } from "./next-queries.js"
import { isInSource, sourceAddress } from "./sources.js"

/** @typedef {{ host: string, segments: string[], address: string | null }} Prefix */

// Stands for the site's own address, which the loader doesn't know.
const SITE = new URL("https://site.invalid")
const PICTURE = /\.(jpe?g|jpe|jfif|a?png|webp|avif|gif|tiff?|bmp|hei[cf]|hif|jxl)$/i
const NOT_RESIZED = /\.(svg|ico)$/i
const SITE_PARAMETER = /^(v|ar|fit|crop|fp-[xy]|rect|bg|q|fm|auto)$/

/**
 * Text that can't be decoded, such as 100%.jpg, was never encoded.
 * @param {string} path
 */
export function segmentsOf(path) {
  const segments = path.replace(/^\//, "").split("/")
  try {
    return segments.map(decodeURIComponent)
  } catch {
    return segments
  }
}

/** @param {string} text */
function parsed(text) {
  try {
    return /^(\/|https?:\/\/)/i.test(text) ? new URL(text, SITE) : null
  } catch {
    return null
  }
}

/**
 * Returns the longest prefix first.
 * @param {Record<string, string | URL | null>} prefixes
 * @returns {Prefix[]}
 */
export function readPrefixes(prefixes) {
  const read = Object.entries(prefixes).map(([prefix, address]) => {
    const url = parsed(prefix)
    if (!url || /^\/\/|[?#]/.test(prefix)) throw new TypeError(`A prefix must be like /pictures/ or https://www.example.com/media/, and is "${prefix}".`)
    return { host: url.host, segments: segmentsOf(url.pathname).filter(Boolean), address: address === null ? null : sourceAddress(address) }
  })
  return read.sort((a, b) => b.segments.length - a.segments.length)
}

/**
 * @param {Prefix} prefix
 * @param {URL} url
 */
function covers(prefix, url) {
  const segments = segmentsOf(url.pathname)
  // The source of "/" may be the folder public/, which has no imported files.
  if (url.host === SITE.host && url.pathname.includes("/_next/static/") && !prefix.segments.includes("_next")) return false
  return url.host === prefix.host && prefix.segments.every((segment, index) => segment === segments[index])
}

/**
 * Returns undefined if no prefix covers the src, and null if it must stay as it is.
 * @param {Prefix[]} prefixes
 * @param {string} src
 */
export function locateByPrefix(prefixes, src) {
  const url = parsed(src)
  const prefix = url && prefixes.find((each) => covers(each, url))
  if (!prefix) return undefined
  const isOwn = url.host === SITE.host
  // A path of the site without such an ending is a route, which may need the visitor's cookies.
  if (!prefix.address || NOT_RESIZED.test(url.pathname) || (isOwn && !PICTURE.test(url.pathname))) return null
  // Next.js adds its deploymentId only to get past caches. The source wouldn't pass any other query on.
  const { dpl: _, ...query } = readQuery(url.search)
  if (!Object.keys(query).every((name) => (isOwn ? SITE_PARAMETER.test(name) : name === "v"))) return null
  // The path keeps its spelling, because a web server may tell + from %2B.
  const rest = url.pathname.split("/").slice(prefix.segments.length + 1)
  if (!rest.length || !isInSource(rest)) return null
  return { address: prefix.address, path: rest.join("/").replace(/%(?![0-9a-f]{2})/gi, "%25"), query }
}

/**
 * Returns the prefix that would get an unmapped src resized, or null if there is none.
 * @param {string} src
 */
export function missingPrefix(src) {
  const url = parsed(src)
  if (!url || url.searchParams.has("s") || NOT_RESIZED.test(url.pathname)) return null
  const path = url.pathname.match(/^.*\/_next\/static\//)?.[0] ?? "/"
  if (url.host !== SITE.host) return url.origin + path
  return PICTURE.test(url.pathname) ? path : null
}
