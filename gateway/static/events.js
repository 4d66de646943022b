// What happens to pictures, live: from the stream of events, or by asking every few seconds where a stream doesn't get through.

import { service, sleep } from "./api.js"
import { Unreachable } from "./client/index.js"
import { token } from "./session.js"

const PATH = "api/v1/events"
const ASK_MILLISECONDS = 3000
// The service sends something every 15 seconds.
const SILENT_MILLISECONDS = 35_000
const ASK_BEFORE_STREAM = 20

// Calls `begin` before the first event, and again if events were missed: then the list has to be read again. `say` is told "live",
// "asking" or "away". If `tell` fails, it gets the same event again. Never returns.
export async function follow({ begin, tell, say }) {
  let last = null

  async function ask() {
    const { items, next } = await service.read(last ? `${PATH}?after=${last}` : PATH, { headers: { Accept: "application/json" } })
    if (!last) await begin()
    for (const event of items) await tell(event)
    last = next
  }

  async function stream() {
    const stopping = new AbortController()
    let alarm
    const heard = () => {
      clearTimeout(alarm)
      alarm = setTimeout(() => stopping.abort(), SILENT_MILLISECONDS)
    }
    // A browser opens few connections to a server, and a page in the background would keep one.
    const hide = () => document.hidden && stopping.abort()
    document.addEventListener("visibilitychange", hide)
    try {
      heard()
      const headers = { Accept: "text/event-stream", "Last-Event-ID": last }
      const answer = await service.request(PATH, { headers, signal: stopping.signal })
      say("live")
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
      for (let text = ""; ; ) {
        const { value, done } = await reader.read()
        if (done) return
        heard()
        const blocks = (text + value).split("\n\n")
        text = blocks.pop()
        for (const data of blocks.map((block) => block.match(/^data: (.*)$/m)).filter(Boolean)) {
          const event = JSON.parse(data[1])
          await tell(event)
          last = event.id
        }
      }
    } finally {
      clearTimeout(alarm)
      document.removeEventListener("visibilitychange", hide)
    }
  }

  let asks = 1
  while (true) {
    try {
      await visible()
      await token()
      if (asks > 0) {
        await ask()
        asks -= 1
        if (asks > 0) {
          say("asking")
          await sleep(ASK_MILLISECONDS)
        }
      } else {
        await stream()
      }
    } catch (error) {
      if (document.hidden) continue
      if (error.status === 410) {
        last = null
        asks = 1
        continue
      }
      // The service may have begun to require a role. If a fresh token lacks it too, this waits for another login.
      if (error.slug === "forbidden") await token(true).catch(() => {})
      const isAway = error instanceof Unreachable || error instanceof TypeError
      say(isAway ? "away" : "asking")
      // When the service is back, one answer shows it, and the stream can go on.
      asks = isAway ? 1 : ASK_BEFORE_STREAM
      await sleep(ASK_MILLISECONDS / 3)
    }
  }
}

function visible() {
  if (!document.hidden) return
  return new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }))
}
