// Says so if a script of the page fails to load. It is no module and imports nothing, so that it runs then, too.

{
  let hasFailed = false

  /** @param {Event} event */
  const noteFailure = (event) => {
    const ownFiles = new URL("static/", location.href).href
    const isLost = event.target instanceof HTMLScriptElement
    // A script that is cut off, or too new for the browser, arrives and then throws. A browser's extensions throw here, too.
    const isBroken = event instanceof ErrorEvent && event.filename.startsWith(ownFiles)
    if (isLost || isBroken) hasFailed = true
  }

  const showNotice = () => {
    const notice = document.createElement("p")
    notice.id = "load-failure"
    notice.className = "notice"
    notice.setAttribute("role", "alert")
    const reload = document.createElement("button")
    reload.textContent = "Reload"
    reload.onclick = () => location.reload()
    notice.append("This page didn't load completely. Check your connection, and reload it. If that doesn't help, update your browser. ", reload)
    document.querySelector("main")?.before(notice)
  }

  // An element's error doesn't bubble, so it is caught on its way down.
  addEventListener("error", noteFailure, { capture: true })
  // By then, all modules have run or failed.
  addEventListener("DOMContentLoaded", () => hasFailed && showNotice())
}
