// Keeps the page from sending too many requests.

import { sleep } from "./api.js"

const PAUSE_MILLISECONDS = 2000

// Returns a function that runs the actions that it is given in their order, at most `most` at a time.
export function limited(most) {
  const waiting = []
  let running = 0
  return async (action) => {
    if (running < most) running += 1
    else await new Promise((resolve) => waiting.push(resolve))
    try {
      return await action()
    } finally {
      if (waiting.length) waiting.shift()()
      else running -= 1
    }
  }
}

// Returns a function that runs the action soon, with a pause between two runs, however often it is called.
export function throttled(action) {
  let isStale = false
  let isRunning = false
  return async () => {
    isStale = true
    if (isRunning) return
    isRunning = true
    while (isStale) {
      isStale = false
      const began = Date.now()
      // If the service is unavailable, the corner says so.
      await action().catch(() => {})
      await sleep(PAUSE_MILLISECONDS + 3 * (Date.now() - began))
    }
    isRunning = false
  }
}
