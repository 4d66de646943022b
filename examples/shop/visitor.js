// Runs in the visitor's browser, which has no account and no secret.

import { drawThumbHash, uploadWithTicket } from "./client/index.js"

const say = (text) => (document.querySelector("[role=status]").textContent = text)

for (const canvas of document.querySelectorAll("canvas")) drawThumbHash(canvas, canvas.dataset.thumbhash)

document.querySelector("input").onchange = async ({ target }) => {
  try {
    const ticket = await fetch(`/tickets/${target.name}`, { method: "POST" })
    if (!ticket.ok) throw new Error("The shop can't take photos now. Try again later.")
    const onProgress = (part) => say(`Uploading ${Math.floor(part * 100)} %`)
    const { id } = await uploadWithTicket(await ticket.json(), target.files[0], { onProgress })
    say("Thank you. Your photo appears as soon as the shop has heard of it.")
    while (!(await (await fetch(`/photos/${id}`)).json())) await new Promise((done) => setTimeout(done, 500))
    location.reload()
  } catch (error) {
    say(error.message)
  }
  target.value = ""
}
