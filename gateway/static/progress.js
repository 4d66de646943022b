// The stream only tells of ends. So while pictures are unfinished, this asks which are being processed, and which are delayed.

import { IMAGES, service, sleep } from "./api.js"
import { awaited } from "./batch.js"
import { image as opened, refresh } from "./detail-state.js"
import { unfinishedRows } from "./list.js"
import { isFinal } from "./words.js"

const PAUSE_MILLISECONDS = 1500
// Delays are rare and last long, so only every third round asks for them.
const ROUNDS_FOR_DELAYS = 3

// `tell` gets an event for each end that the stream hasn't brought. Never returns.
export async function watchProgress(tell) {
  for (let round = 1; ; round++) {
    await sleep(PAUSE_MILLISECONDS)
    if (document.hidden) continue
    try {
      await findEnds(tell)
      await showStatus("processing")
      if (round % ROUNDS_FOR_DELAYS) continue
      await showStatus("queued")
      if (opened && (opened.delay || ![opened, ...Object.values(opened.renditions)].every(isFinal))) await refresh(opened.id)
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

async function showStatus(status) {
  if (!unfinishedRows().length) return
  const { items } = await service.read(IMAGES, { query: { status, limit: 100 } })
  const found = new Map(items.map((image) => [image.id, image]))
  for (const row of unfinishedRows()) if (found.has(row.image.id)) row.show(found.get(row.image.id))
}
