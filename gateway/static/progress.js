// The stream only tells of ends. So while pictures are unfinished, this asks which are being processed, and how many wait.

import { IMAGES, service, sleep } from "./api.js"
import { awaited } from "./batch.js"
import { unfinishedRows } from "./list.js"
import { isFinal } from "./words.js"

const PAUSE_MILLISECONDS = 1500

// `tell` gets an event for each end that the stream hasn't brought. Never returns.
export async function watchProgress(tell) {
  while (true) {
    await sleep(PAUSE_MILLISECONDS)
    if (document.hidden) continue
    try {
      await findEnds(tell)
      await showQueue()
    } catch {
      // The corner says that the service is unavailable.
    }
  }
}

// A long transaction in the database holds events back. Pictures end about in their order, so this stops at the first unfinished one.
async function findEnds(tell) {
  const ids = new Set([...unfinishedRows().map(({ image }) => image), ...awaited()].map(({ id }) => id))
  for (const id of [...ids].sort()) {
    const image = await service.get(id).catch((error) => {
      if (error.status !== 404) throw error
    })
    if (image && !isFinal(image)) return
    await tell({ type: `image.${image?.status ?? "deleted"}`, data: image ?? { id } })
  }
}

async function showQueue() {
  if (!unfinishedRows().length) return
  const { items } = await service.read(IMAGES, { query: { status: "processing", limit: 100 } })
  const begun = new Map(items.map((image) => [image.id, image]))
  let before = 0
  for (const row of unfinishedRows().sort((a, b) => (a.image.id < b.image.id ? -1 : 1))) {
    row.show(begun.get(row.image.id) ?? row.image, before)
    if (!begun.has(row.image.id)) before += 1
  }
}
