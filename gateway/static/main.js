import { sleep } from "./api.js"
import { openAddressed, tell as tellDetail, watchDetail } from "./detail.js"
import { button, find, make, sayError } from "./dom.js"
import { follow } from "./events.js"
import { recount, watchFilter } from "./filter.js"
import { add, readList, tell as tellList, watchProgress } from "./list.js"
import { watchSelection } from "./selection.js"
import { DEMO_USERS, become, logIn, logOut, login, returned, settings, token, user } from "./session.js"
import { showSizes } from "./sizes.js"
import { isSending } from "./uploads.js"

const CONNECTION = {
  live: "",
  asking: "Live updates don't get through. Checking every few seconds.",
  away: "The service can't be reached. Trying again …",
}

// Whose pictures the page shows.
let owner = null

function watchLogin() {
  find("log-in").onclick = find("log-in-again").onclick = logIn
  find("log-in").disabled = !isSecureContext
  find("insecure").hidden = isSecureContext
  login.addEventListener("needed", () => {
    find(owner ? "session-over" : "welcome").hidden = false
  })
  const refusal = make("p", { role: "alert" })
  login.addEventListener("refused", ({ detail }) => {
    refusal.textContent = `The login failed: ${detail}`
    find(owner ? "session-over" : "welcome").append(refusal)
  })
  login.addEventListener("done", (event) => {
    refusal.remove()
    find("session-over").hidden = find("welcome").hidden = true
    if (!owner || owner === user().id) return
    // Nobody else may get these pictures.
    event.stopImmediatePropagation()
    onbeforeunload = null
    location.reload()
  })
}

function showUser() {
  const { id, name } = user()
  owner = id
  if (settings.embedded) {
    const names = DEMO_USERS.map((each) => make("option", { selected: each === name }, each))
    find("user").append(make("select", { "aria-label": "Demo user", onchange: ({ target }) => become(target.value) }, ...names))
  } else {
    find("user").append(make("span", {}, name), button("Log out", logOut))
  }
}

function takeFiles() {
  find("files").onchange = ({ target }) => {
    add(target.files)
    target.value = ""
  }
  find("choose").onclick = () => find("files").click()
  find("try-sample").onclick = async () => add([await sample()])
  addEventListener("paste", ({ clipboardData }) => clipboardData.files.length && add(clipboardData.files))
  addEventListener("dragover", (event) => {
    event.preventDefault()
    document.body.classList.toggle("dropping", event.dataTransfer.types.includes("Files"))
  })
  for (const end of ["dragleave", "drop"]) addEventListener(end, () => document.body.classList.remove("dropping"))
  addEventListener("drop", (event) => {
    event.preventDefault()
    add(event.dataTransfer.files)
  })
  onbeforeunload = () => isSending() || null
}

// The sample is a drawing, and the service takes no SVG.
async function sample() {
  const picture = make("img", { src: "static/sample.svg" })
  await picture.decode()
  const canvas = new OffscreenCanvas(picture.width, picture.height)
  canvas.getContext("2d").drawImage(picture, 0, 0)
  return new File([await canvas.convertToBlob({ type: "image/jpeg", quality: 0.95 })], "sample.jpg")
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
  watchLogin()
  if (!(await reached(returned))) return
  await reached(token)
  showUser()
  await reached(showSizes)
  find("page").hidden = false
  takeFiles()
  watchFilter(() => readList().catch(sayError))
  watchSelection()
  watchDetail()
  openAddressed()
  watchProgress()
  await follow({
    begin() {
      recount()
      return readList()
    },
    async tell(event) {
      try {
        if (event.type.startsWith("image.")) recount()
        tellList(event)
        await tellDetail(event)
      } catch (error) {
        // Deleted meanwhile.
        if (error.status !== 404) throw error
      }
    },
    say: showConnection,
  })
}

start()
