// Asks who is there: by the issuer's login page if the service has one, and by a form for an API key.

import { adminView } from "./address.js"
import { button } from "./dom.js"
import { hasIssuer, logIn, logOut, login, settings, useKey } from "./session.js"

/** @param {string} id */
const part = (id) => /** @type {HTMLElement} */ (document.getElementById(id))

const field = /** @type {HTMLInputElement} */ (part("api-key"))
const refusal = Object.assign(document.createElement("p"), { role: "alert" })

/** @param {() => boolean} isInUse Whether the page has shown somebody's pictures. */
export function watchWelcome(isInUse) {
  part("log-in").onclick = part("log-in-again").onclick = logIn
  part("log-in").toggleAttribute("disabled", !isSecureContext)
  part("log-in").hidden = part("or-key").hidden = !hasIssuer
  part("insecure").hidden = isSecureContext || !hasIssuer
  part("no-key").hidden = settings.has_keys
  part("key-login").toggleAttribute("open", !hasIssuer)
  part("use-key").classList.toggle("main", !hasIssuer)
  part("key-form").onsubmit = submit
  login.addEventListener("needed", () => (isInUse() ? show("session-over") : showWelcome()))
  login.addEventListener("revoked", () => {
    part("key-login").setAttribute("open", "")
    part("key-problem").textContent = "Your key has expired or was revoked. Enter another one."
    showWelcome()
  })
  login.addEventListener("refused", (event) => {
    refusal.textContent = `The login failed: ${/** @type {CustomEvent<string>} */ (event).detail}`
    // After a redirect from the issuer, this comes before the welcome is shown.
    part(part("session-over").hidden ? "welcome" : "session-over").append(refusal)
  })
  login.addEventListener("rejected", (event) => {
    const reason = /** @type {CustomEvent<string>} */ (event).detail
    refusal.replaceChildren(`The service refused your login: ${reason} `, button("Log out", logOut))
    part("log-in").before(refusal)
    part("session-over").hidden = true
    showWelcome()
  })
  login.addEventListener("done", () => {
    refusal.remove()
    part("session-over").hidden = part("welcome").hidden = true
    if (isInUse()) showView(true)
  })
}

/** @param {boolean} isShown */
export function showView(isShown) {
  part(adminView() ?? "page").hidden = part("user").hidden = !isShown
  document.body.classList.toggle("logged-in", isShown && !adminView())
}

/** @param {string} id */
function show(id) {
  part(id).hidden = false
}

function showWelcome() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close()
  showView(false)
  show("welcome")
  field.focus()
}

/** @param {SubmitEvent} event */
async function submit(event) {
  event.preventDefault()
  part("key-problem").textContent = ""
  try {
    await useKey(field.value.trim())
    field.value = ""
  } catch (error) {
    part("key-problem").textContent = /** @type {Error} */ (error).message
    field.select()
  }
}
