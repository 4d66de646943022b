// The page's client of the public API.

import { Client, Unreachable } from "./client/index.js"
import { settings, token } from "./session.js"

export const IMAGES = "api/v1/images"

const login = (refused) =>
  token(Boolean(refused)).catch((cause) => {
    throw new Unreachable("The login service can't be reached.", { cause })
  })

const known = { maxUploadBytes: settings.max_upload_bytes, publicUrl: settings.public_url }

// The address is relative, so the page also works below a path of a proxy. A click that fails says so at once.
export const service = new Client(".", login, { ...known, maxAttempts: 1 })
// For many requests in a row, which may have to wait for the rate limit.
export const patient = new Client(".", login, known)

// A public link on this page's own origin, whatever PUBLIC_URL is.
export const shown = (url) => url.slice(url.lastIndexOf("/i/") + 1)

// An image may have no rendition. Its link then shows it in full size.
export async function linkOf(image) {
  const result = image.result ?? Object.values(image.renditions).find((each) => each.result)?.result
  return result?.url ?? patient.link(image, "format:auto")
}

export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))
