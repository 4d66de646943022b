// Recognizes and describes the responses of proxies and other servers. The Python client has the same rules.

// The service, or a proxy in front of it, is busy or restarting. Those from 520 on are Cloudflare's.
export const BUSY = [429, 502, 503, 504, 520, 521, 522, 523, 524, 530]
const MAX_QUOTED_CHARACTERS = 200
const MAX_SEARCHED_CHARACTERS = 2000

/** Returns the service's problem or an issuer's OAuth error. For anybody else's response, the result is empty.
 * @param {string} text */
export function problemOf(text) {
  const body = fieldsOf(text)
  // The types of the service's problems are URNs.
  const isForeign = typeof (body.type ?? "") !== "string" || /^(http|about:)/.test(body.type)
  const hasText = ["type", "code", "detail", "error", "error_description"].some((name) => typeof body[name] === "string")
  return hasText && !isForeign ? body : {}
}

/** @param {Response} response */
export const isWebPage = (response) => response.status !== 204 && /^text\/html/i.test(response.headers.get("Content-Type") ?? "")

/** Returns one line, without markup, about a response that isn't the service's.
 * @param {Response} response */
export function describe(response, text = "") {
  const { ok, status } = response
  if (status === 413) return "A proxy refused the file as too large. Its operator must raise its limit (client_max_body_size in nginx)."
  const target = redirectTarget(response)
  if (target) return `The request was redirected to ${target}. Use the service's final address, or let API requests through the proxy.`
  if (ok) {
    const found = isWebPage(response) ? "a web page" : "something that isn't JSON"
    return `This address responds with ${found}, so it is not the service. Check the address, and any proxy in front of it.`
  }
  const reason = reasonIn(text)
  const advice = BUSY.includes(status) ? "The service may be busy or restarting. Try again." : "Check the address, and that server's settings."
  return `A proxy or another server responded with ${status}${reason && ` ("${reason}")`}. ${advice}`
}

/** @param {string} text */
function fieldsOf(text) {
  try {
    return JSON.parse(text) ?? {}
  } catch {
    return {}
  }
}

/** Leaves out the password, the query and a ticket, because they may be secrets.
 * @param {Response} response */
function redirectTarget({ status, headers, redirected, url }) {
  const location = status >= 300 && status < 400 && headers.get("Location")
  if (!location && !redirected) return ""
  try {
    const { origin, pathname } = new URL(location || url, url)
    return (origin + pathname.replace(/\/t\/[^/]+/g, "/t/...")).slice(0, MAX_QUOTED_CHARACTERS)
  } catch {
    return ""
  }
}

/** Returns the message in plain text, in JSON or in an object store's XML.
 * @param {string} body */
function reasonIn(body) {
  const { message, detail } = fieldsOf(body)
  const text = ([message, detail].find((each) => typeof each === "string") ?? body).slice(0, MAX_SEARCHED_CHARACTERS)
  const words = text.includes("<") ? [...text.matchAll(/<(?:Code|Message)>([^<]*)/g)].map((match) => match[1]).join(": ") : text
  return words.replace(/[\s\p{C}]+/gu, " ").trim().slice(0, MAX_QUOTED_CHARACTERS)
}
