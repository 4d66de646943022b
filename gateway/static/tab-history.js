// Keeps one person's part of the tab's history from the next person. An address may name a folder, a search or a picture.
// A page can't delete entries. So each entry carries the mark of a visit, and loses its address when it is reached in another visit.
// A visit ends when the tab changes hands, because session.js then empties the session's storage.

import { adminView } from "./address.js"

// Without HTTPS, there is no `crypto.randomUUID`.
const visit = sessionStorage.getItem("visit") ?? crypto.getRandomValues(new Uint32Array(2)).join("-")
sessionStorage.setItem("visit", visit)

// Whether this page still has the data and the login of somebody who has left.
export const isLeftBehind = () => sessionStorage.getItem("visit") !== visit

function claimEntry() {
  const mark = navigation.currentEntry?.getState()
  if (mark === visit) return
  // An admins' view stays, because this page may be showing it already.
  if (mark) history.replaceState(null, "", adminView() ? `?view=${adminView()}` : location.pathname)
  navigation.updateCurrentEntry({ state: visit })
}

// Older browsers have no Navigation API.
if (globalThis.navigation?.currentEntry) {
  claimEntry()
  // This comes before `popstate` and `hashchange`, so the page never reads the other person's address.
  navigation.addEventListener("currententrychange", claimEntry)
}

// The back/forward cache brings back a whole page as it was.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted || !isLeftBehind()) return
  document.documentElement.hidden = true
  document.title = "Image processor"
  window.onbeforeunload = null
  location.reload()
})
