// Who is logged in. Tokens come from the realm by code and PKCE (RFC 7636); in the embedded mode, the demo user needs no login page.
// A request that needs a token waits in `token()` until somebody has logged in, so nothing is lost when a session ends.

// The gateway writes these into the page.
export const settings = JSON.parse(document.querySelector("meta[name=settings]").content)
export const DEMO_USERS = ["user", "other", "admin-user"]

// Tells "needed" when somebody has to log in, and "done" when that has happened.
export const login = new EventTarget()

const endpoint = (name) => `${settings.issuer}/protocol/openid-connect/${name}`
const ownAddress = () => location.origin + location.pathname
// What this page wanted from the login page.
const asked = () => JSON.parse(sessionStorage.getItem("login"))
const returns = new BroadcastChannel("login")

let tokens = JSON.parse(sessionStorage.getItem("tokens"))
let renewing = null

// Returns a valid access token. `refused`: the service didn't accept the one before.
export async function token(refused = false) {
  if (tokens && !refused && !renewing && Date.now() < tokens.until) return tokens.access
  renewing ??= renew().finally(() => (renewing = null))
  return renewing
}

// What the token says of the user. The service checks it; the page only shows it.
export function user() {
  const part = tokens.access.split(".")[1].replaceAll("-", "+").replaceAll("_", "/")
  const claims = JSON.parse(new TextDecoder().decode(Uint8Array.from(atob(part), (char) => char.charCodeAt(0))))
  return { name: claims.preferred_username, isAdmin: Boolean(claims.realm_access?.roles.includes("admin")) }
}

async function renew() {
  const grants = tokens ? [{ grant_type: "refresh_token", refresh_token: tokens.refresh }] : []
  if (settings.embedded) {
    grants.push({ grant_type: "password", username: sessionStorage.getItem("user") ?? DEMO_USERS[0], password: "password" })
  }
  for (const grant of grants) {
    if (await ask(grant)) return tokens.access
  }
  const done = new Promise((resolve) => login.addEventListener("done", resolve, { once: true }))
  login.dispatchEvent(new Event("needed"))
  await done
  return tokens.access
}

// Returns whether the realm gave tokens. Throws a TypeError if it can't be reached.
async function ask(grant) {
  const sent = Date.now()
  const answer = await fetch(endpoint("token"), { method: "POST", body: new URLSearchParams({ client_id: settings.client_id, ...grant }) })
  if (answer.status >= 500) throw new TypeError("The login service has a problem.")
  if (!answer.ok) return false
  const given = await answer.json()
  // A little early, because requests take time.
  tokens = { access: given.access_token, refresh: given.refresh_token, until: sent + given.expires_in * 900 }
  sessionStorage.setItem("tokens", JSON.stringify(tokens))
  return true
}

// Goes to the login page and comes back to the same picture. If the page was in use, another window does that, and this one stays.
export async function logIn() {
  const random = () => encoded(crypto.getRandomValues(new Uint8Array(32)))
  const verifier = random()
  const other = tokens && open("", "_blank", "popup,width=480,height=640")
  const state = (other ? "window-" : "page-") + random()
  sessionStorage.setItem("login", JSON.stringify({ verifier, state, hash: location.hash }))
  const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))
  const query = new URLSearchParams({
    client_id: settings.client_id,
    response_type: "code",
    scope: "openid",
    redirect_uri: ownAddress(),
    state,
    code_challenge: encoded(new Uint8Array(challenge)),
    code_challenge_method: "S256",
  })
  ;(other || window).location.assign(`${endpoint("auth")}?${query}`)
}

const encoded = (bytes) => btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")

// Takes up what the login page sent back, if this is where it leads. Returns false in a window that was only for the login.
export async function returned() {
  const answer = Object.fromEntries(new URLSearchParams(location.search))
  if (!answer.state) return true
  history.replaceState(null, "", location.pathname + (asked()?.hash ?? ""))
  if (answer.state.startsWith("window-")) {
    returns.postMessage(answer)
    close()
    return false
  }
  await redeem(answer)
  return true
}

async function redeem({ code, state }) {
  if (!code || asked()?.state !== state) return
  const grant = { grant_type: "authorization_code", code, redirect_uri: ownAddress(), code_verifier: asked().verifier }
  sessionStorage.removeItem("login")
  if (await ask(grant)) login.dispatchEvent(new Event("done"))
}

returns.onmessage = ({ data }) => redeem(data)

export async function logOut() {
  const session = new URLSearchParams({ client_id: settings.client_id, refresh_token: tokens.refresh })
  await fetch(endpoint("logout"), { method: "POST", body: session }).catch(() => {})
  sessionStorage.clear()
  location.assign(location.pathname)
}

// In the embedded mode only.
export function become(name) {
  sessionStorage.clear()
  sessionStorage.setItem("user", name)
  location.assign(location.pathname)
}
