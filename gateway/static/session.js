// Who is logged in, by an API key or a token. Tokens come from the issuer by code and PKCE (RFC 7636).
// In the standalone mode, the demo user needs no login page.
// A request that needs a token waits in `token()` until somebody has logged in, so nothing is lost when a session ends.

import { adminView } from "./address.js"
import { Refused } from "./client/index.js"
import { jsonOf } from "./client/network.js"
import { isLeftBehind } from "./tab-history.js"

// The gateway writes these into the page.
export const settings = JSON.parse(document.querySelector("meta[name=settings]").content)
export const DEMO_USERS = ["user", "other", "admin-user"]
const LOGIN_ITEMS = ["tokens", "key", "user", "left"]
export const hasIssuer = Boolean(settings.issuer)

// Tells "needed" when somebody has to log in, "revoked" when that is because their key has stopped working, "done" when they have,
// "refused" with the issuer's reason, and "rejected" with the service's reason for refusing a fresh token.
export const login = new EventTarget()

// `settings.endpoints` is there if the issuer isn't Keycloak.
const endpoint = (name) => (settings.endpoints ? settings.endpoints[name] : `${settings.issuer}/protocol/openid-connect/${name}`)
const addressOf = (name, query) => endpoint(name) + (endpoint(name).includes("?") ? "&" : "?") + new URLSearchParams(query)
const refuse = (detail) => login.dispatchEvent(new CustomEvent("refused", { detail }))
const ownAddress = () => location.origin + location.pathname
// What this page wanted from the login page.
const asked = () => JSON.parse(sessionStorage.getItem("login"))
const returns = new BroadcastChannel("login")

let tokens = JSON.parse(sessionStorage.getItem("tokens"))
// Only this tab remembers it.
let key = sessionStorage.getItem("key")
// The account and the role, once the service has accepted the key or a token.
let holder = null
let renewing = null

// Returns the API key or a valid access token. `refused`: the service didn't accept the one before.
export async function token(refused = false) {
  // The page is about to go. A renewal would store its tokens over those of the next person.
  if (isLeftBehind()) return new Promise(() => {})
  if (holder && !refused && !renewing && (key || isCurrent())) return key ?? tokens.access
  renewing ??= renew().finally(() => (renewing = null))
  return renewing
}

const isCurrent = () => tokens && Date.now() < tokens.until

// Who the user is, and as `id`, their account, which several people may share. The service names the account and the role.
export function user() {
  const { account: id, role } = holder
  const person = tokens ? { ...claimsOf(tokens.id), ...claimsOf(tokens.access) } : { sub: id }
  const name = person.preferred_username ?? person.name ?? person.email ?? person.username ?? person.sub
  return { id, subject: person.sub, name, isAdmin: role === "admin", isReader: role === "reader" }
}

// Gives the tab to whoever is logged in. If it was another person's, forgets all but the login, and returns true.
export function takeOverTab() {
  const { id, subject } = user()
  const person = JSON.stringify([id, subject])
  const wasAnothers = (sessionStorage.getItem("person") ?? person) !== person
  if (wasAnothers) {
    for (const name of Object.keys(sessionStorage)) if (!LOGIN_ITEMS.includes(name)) sessionStorage.removeItem(name)
  }
  sessionStorage.setItem("person", person)
  return wasAnothers
}

// Returns null for a token that isn't a JWT.
function claimsOf(token) {
  try {
    const part = token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/")
    return JSON.parse(new TextDecoder().decode(Uint8Array.from(atob(part), (char) => char.charCodeAt(0))))
  } catch {
    return null
  }
}

async function renew() {
  if (key) {
    if (await accept(key)) return key
    key = null
    sessionStorage.removeItem("key")
    return nextLogin("revoked")
  }
  let refusal = null
  if (!holder && isCurrent()) {
    refusal = await introduce(tokens.access)
    if (!refusal) return tokens.access
  }
  const grants = tokens?.refresh ? [{ grant_type: "refresh_token", refresh_token: tokens.refresh }] : []
  if (settings.is_standalone) {
    grants.push({ grant_type: "password", username: sessionStorage.getItem("user") ?? DEMO_USERS[0], password: "password" })
  }
  for (const grant of grants) {
    if (!(await ask(grant))) continue
    const before = holder
    // A busy service doesn't hold up a session that it has accepted before.
    refusal = await introduce(tokens.access).catch((error) => (holder ? null : Promise.reject(error)))
    // As after another person's login, the page starts anew.
    if (before && before.account !== holder.account) login.dispatchEvent(new Event("done"))
    if (!refusal) return tokens.access
    break
  }
  return nextLogin(refusal ? "rejected" : "needed", refusal)
}

async function nextLogin(reason, detail) {
  const done = new Promise((resolve) => login.addEventListener("done", resolve, { once: true }))
  login.dispatchEvent(new CustomEvent(reason, { detail }))
  await done
  return key ?? tokens.access
}

// Logs in with an API key. Throws an error that says what is wrong.
export async function useKey(text) {
  // A password manager may have filled in something else, and that isn't sent.
  if (!/^ipk_[!-~]+$/.test(text)) throw new Error("An API key is one word that begins with ipk_.")
  if (!(await accept(text))) throw new Error("This key is wrong, has expired or was revoked.")
  login.dispatchEvent(new Event("done"))
}

// Asks the service whose key or token this is. Returns its reason if it refuses, or else null. Throws a TypeError if it can't say.
async function introduce(bearer) {
  const request = { headers: { Authorization: `Bearer ${bearer}` }, signal: AbortSignal.timeout(30_000) }
  const response = await fetch("api/v1/usage", request).catch(() => null)
  // A token with very many groups doesn't fit into the headers. That is a 431, or a 400 from nginx.
  if ([400, 401, 403, 431].includes(response?.status)) return (await Refused.of(response)).message
  if (!response?.ok) throw new TypeError("The service is unavailable. Try again in a moment.")
  holder = await jsonOf(response).catch((cause) => {
    throw new TypeError(cause.message, { cause })
  })
  return null
}

// Returns whether the service knows the key, and if so, keeps it.
async function accept(text) {
  if (await introduce(text)) return false
  key = text
  tokens = null
  sessionStorage.removeItem("tokens")
  sessionStorage.setItem("key", key)
  return true
}

// Returns whether the issuer gave tokens. Throws a TypeError if it can't be reached.
async function ask(grant) {
  const sent = Date.now()
  const answer = await fetch(endpoint("token"), { method: "POST", body: new URLSearchParams({ client_id: settings.client_id, ...grant }) })
  if (answer.status >= 500) throw new TypeError("The login service has a problem.")
  const given = await answer.json().catch(() => ({}))
  if (!answer.ok || !claimsOf(given.access_token)) {
    if (grant.code) refuse(given.error_description ?? given.error ?? "The issuer gave no JWT. Ask the operator to check OIDC_AUDIENCE.")
    return false
  }
  // A renewal need not repeat the other tokens.
  const kept = grant.refresh_token ? tokens : {}
  // A little early, because requests take time.
  const until = sent + (given.expires_in ?? 300) * 900
  tokens = { access: given.access_token, refresh: given.refresh_token ?? kept.refresh, id: given.id_token ?? kept.id, until }
  sessionStorage.setItem("tokens", JSON.stringify(tokens))
  return true
}

// Goes to the login page and comes back to the same folder and picture. If the page was in use, another window does that, and this one stays.
export async function logIn() {
  if (!endpoint("auth")) return refuse("The issuer has no login page.")
  const random = () => encoded(crypto.getRandomValues(new Uint8Array(32)))
  const verifier = random()
  const other = tokens && open("", "_blank", "popup,width=480,height=640")
  const state = (other ? "window-" : "page-") + random()
  sessionStorage.setItem("login", JSON.stringify({ verifier, state, place: location.search + location.hash }))
  const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))
  const query = new URLSearchParams({
    client_id: settings.client_id,
    response_type: "code",
    scope: "openid",
    ...settings.login_parameters,
    ...(sessionStorage.getItem("left") && { prompt: "login" }),
    redirect_uri: ownAddress(),
    state,
    code_challenge: encoded(new Uint8Array(challenge)),
    code_challenge_method: "S256",
  })
  ;(other || window).location.assign(addressOf("auth", query))
}

const encoded = (bytes) => btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")

// Takes up what the login page sent back, if this is where it leads. Returns false in a window that was only for the login.
export async function returned() {
  const answer = Object.fromEntries(new URLSearchParams(location.search))
  if (!answer.state) return true
  history.replaceState(null, "", location.pathname + (asked()?.place ?? ""))
  if (answer.state.startsWith("window-")) {
    returns.postMessage(answer)
    close()
    return false
  }
  await redeem(answer)
  return true
}

async function redeem({ code, state, error, error_description }) {
  if (asked()?.state !== state) return
  if (!code) return refuse(error_description ?? error)
  const grant = { grant_type: "authorization_code", code, redirect_uri: ownAddress(), code_verifier: asked().verifier }
  sessionStorage.removeItem("login")
  // A page that has only just loaded checks its token in `renew`.
  if (!(await ask(grant)) || !renewing) return
  const detail = await introduce(tokens.access)
  login.dispatchEvent(new CustomEvent(detail ? "rejected" : "done", { detail }))
}

returns.onmessage = ({ data }) => redeem(data).catch(({ message }) => refuse(message))

export async function logOut() {
  if (tokens) {
    if (settings.endpoints) return leaveIssuer()
    const session = new URLSearchParams({ client_id: settings.client_id, refresh_token: tokens.refresh })
    await fetch(endpoint("logout"), { method: "POST", body: session }).catch(() => {})
  }
  sessionStorage.clear()
  location.assign(location.pathname)
}

// OpenID Connect RP-Initiated Logout. Cognito takes the way back as `logout_uri`.
function leaveIssuer() {
  const query = { client_id: settings.client_id, post_logout_redirect_uri: ownAddress(), logout_uri: ownAddress() }
  sessionStorage.clear()
  if (endpoint("logout")) return location.assign(addressOf("logout", { ...query, ...(tokens.id && { id_token_hint: tokens.id }) }))
  // The session at the issuer goes on, so the next login has to ask who is there.
  sessionStorage.setItem("left", "yes")
  location.assign(location.pathname)
}

// In the standalone mode only.
export function become(name) {
  sessionStorage.clear()
  sessionStorage.setItem("user", name)
  location.assign(location.pathname + (adminView() ? location.search : ""))
}
