// Writes the parts of a source's URL. It imports nothing, because the loader for next/image brings it into every page.

export function sourceAddress(url) {
  if (!/^https?:\/\/[^/?#\s][^?#\s]*$/i.test(url)) throw new TypeError(`The source's address must be like http://localhost:3000/s/photos, and is ${url}.`)
  return String(url).replace(/\/+$/, "")
}

// Leaves only the characters that no browser, proxy or srcset treats specially.
export const encoded = (text) => encodeURIComponent(text).replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)

// A browser would resolve dots, and then ask for something else.
export const isInSource = (segments) => !segments.some((segment) => ["", ".", ".."].includes(segment))

export function queryOf(parameters) {
  const pairs = Object.entries(parameters).filter(([, value]) => value != null)
  return pairs.length ? `?${pairs.map((pair) => pair.map(encoded).join("=")).join("&")}` : ""
}
