// Requests to the service's public API. Every error is a Problem, whose message a person can read.

import { token } from "./session.js"

// `status` is 0 if the service can't be reached. `after`: seconds until it makes sense to try again.
export class Problem extends Error {
  constructor(status, detail, after = null) {
    super(detail)
    this.status = status
    this.after = after
  }

  // Whether the same request may succeed later.
  get passes() {
    return [0, 429, 502, 503, 504].includes(this.status)
  }
}

export const AWAY = "The service can't be reached."

// From the answer's text, because XMLHttpRequest and fetch both have that. Proxies answer with pages, not with JSON.
export function problemOf(status, text, after) {
  let detail = `The service answered with the error ${status}.`
  try {
    detail = JSON.parse(text).detail
  } catch {}
  return new Problem(status, detail, Number(after) || null)
}

// `path` is relative, so the page also works below a path of a proxy.
export async function request(path, { json, headers, ...options } = {}) {
  for (let refused = false; ; refused = true) {
    let answer
    try {
      const given = { Authorization: `Bearer ${await token(refused)}`, ...(json && { "Content-Type": "application/json" }), ...headers }
      answer = await fetch(path, { ...options, headers: given, body: json && JSON.stringify(json) })
    } catch (error) {
      if (error.name === "AbortError") throw error
      throw new Problem(0, AWAY)
    }
    if (answer.ok) return answer
    if (answer.status !== 401 || refused) throw problemOf(answer.status, await answer.text(), answer.headers.get("Retry-After"))
  }
}

export const read = async (path, options) => (await request(path, options)).json()

export const imagePath = (id) => `api/v1/images/${encodeURIComponent(id)}`

export const addRendition = (id, name, processing) => request(`${imagePath(id)}/renditions/${name}`, { method: "PUT", json: { processing } })

// A public link on this page's own origin, whatever PUBLIC_URL is.
export const shown = (url) => url.slice(url.lastIndexOf("/i/") + 1)

export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))
