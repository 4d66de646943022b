// First, so that no module reads the address of the person before.
import "./tab-history.js"
import { watchActivity } from "./activity.js"
import { adminView } from "./address.js"
import { sleep } from "./api.js"
import { hasUnsent, tell as tellBatch } from "./batch.js"
import { isWorking } from "./bulk.js"
import { openAddressed, tell as tellDetail, watchDetail } from "./detail.js"
import { button, find, make, sayError } from "./dom.js"
import { follow } from "./events.js"
import { takeFiles } from "./files.js"
import { recount, watchFilter } from "./filter.js"
import { watchFolderMenu } from "./folder-menu.js"
import { rereadFolders } from "./folders.js"
import { watchHiddenFiles } from "./hidden-files.js"
import { watchKeys } from "./keys.js"
import { readList, tell as tellList } from "./list.js"
import { watchDragging } from "./move.js"
import { openUrl } from "./playground.js"
import { watchProgress } from "./progress.js"
import { watchColleagues } from "./recheck.js"
import { narrowSelection, watchSelection } from "./selection.js"
import { DEMO_USERS, become, logOut, login, returned, settings, takeOverTab, token, user } from "./session.js"
import { showSizes } from "./sizes.js"
import { isSending } from "./uploads.js"
import { showView, watchWelcome } from "./welcome.js"
import { watchUploadWindow } from "./window-uploads.js"
import { watchWorkers } from "./workers.js"

const CONNECTION = {
  live: "",
  asking: "Live updates don't get through. Checking every few seconds.",
  away: "The service can't be reached. Trying again …",
}

// For whom the page was set up.
let viewer = null

// The address may name the folder, the search or the picture of the person before.
const startAtTop = () => location.replace(location.pathname)

function watchLogin() {
  watchWelcome(() => Boolean(viewer))
  login.addEventListener("done", (event) => {
    if (!viewer || ["id", "subject", "isAdmin", "isReader"].every((each) => viewer[each] === user()[each])) return
    // Nobody else may get these pictures.
    event.stopImmediatePropagation()
    onbeforeunload = null
    if (takeOverTab()) startAtTop()
    else location.reload()
  })
}

function showUser() {
  viewer = user()
  const { name, isAdmin, isReader } = viewer
  document.body.classList.toggle("reader", isReader)
  document.body.classList.toggle("admin", isAdmin)
  if (settings.is_standalone) {
    const names = DEMO_USERS.map((each) => make("option", { selected: each === name }, each))
    find("user").append(make("select", { "aria-label": "Demo user", autocomplete: "off", onchange: ({ target }) => become(target.value) }, ...names))
  } else {
    find("user").append(make("span", {}, isReader ? `${name} (read only)` : name), button("Log out", logOut))
  }
}

function watchFrame() {
  find("open-sizes").onclick = () => find("sizes-dialog").showModal()
  find("skip").onclick = () => find("pictures").querySelector(".name[tabindex='0']")?.focus()
  addEventListener("click", ({ target }) => target.closest("[data-does=close]")?.closest("dialog").close())
  onbeforeunload = () => hasUnsent() || isSending() || isWorking() || null
}

// The picture from the banner of `standalone --source`. The demo user "other" can't see a source's pictures.
function offerExample() {
  const url = settings.example_url
  if (!url || !(viewer.isAdmin || viewer.name === DEMO_USERS[0])) return
  const { pathname, search } = new URL(url)
  const picture = make("img", { src: url, alt: "", loading: "lazy", onerror: () => picture.remove() })
  const words = make("span", {}, make("b", {}, "Try your source's picture"), make("code", {}, pathname + search))
  find("empty").append(make("button", { type: "button", id: "try-source", onclick: () => openUrl(url).catch(sayError) }, picture, words))
}

function onFilter() {
  narrowSelection()
  // The list shows its own failure.
  readList().then(() => scrollTo(0, 0), () => {})
}

function reread() {
  recount()
  rereadFolders()
}

async function tell(event) {
  try {
    if (event.type.startsWith("image.")) reread()
    tellList(event)
    tellBatch(event)
    await tellDetail(event)
  } catch (error) {
    // Deleted meanwhile.
    if (error.status !== 404) throw error
  }
}

// Tries again while the service can't be reached.
async function reached(action) {
  while (true) {
    try {
      return await action()
    } catch {
      showConnection("away")
      await sleep(3000)
    }
  }
}

const showConnection = (state) => (find("connection").textContent = CONNECTION[state])

async function start() {
  find("open-help").onclick = () => find("help").showModal()
  find("options").onclick = ({ target, currentTarget }) => target.closest("button") && currentTarget.hidePopover()
  watchLogin()
  if (!(await reached(returned))) return
  await reached(token)
  if (takeOverTab()) return startAtTop()
  showUser()
  find(`to-${adminView() ?? "pictures"}`).ariaCurrent = "page"
  if (adminView()) {
    showConnection("live")
    showView(true)
    return adminView() === "workers" ? watchWorkers() : watchActivity()
  }
  await reached(showSizes)
  showView(true)
  if (!viewer.isReader) takeFiles()
  if (!viewer.isReader) watchDragging()
  watchUploadWindow()
  watchFolderMenu()
  watchFrame()
  offerExample()
  watchFilter(onFilter)
  watchSelection()
  watchHiddenFiles()
  watchKeys()
  watchDetail()
  openAddressed()
  watchProgress(tell)
  watchColleagues()
  await follow({
    begin() {
      reread()
      return readList()
    },
    tell,
    say: showConnection,
  })
}

start()
