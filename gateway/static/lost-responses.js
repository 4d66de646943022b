// Finds out whether a change has happened although its response was lost.

/** @typedef {import("./client/index.js").Image} Image */

// The service can't be asked either.
export class Unconfirmed extends Error {
  message = "The service didn't respond, so this may or may not have happened."
}

/**
 * Whether the service has said no. After any other error, the change may have happened.
 * @param {unknown} error
 */
export const isRefusal = (error) => (/** @type {{ status?: number }} */ (error).status ?? Infinity) < 500

/**
 * Returns the changed picture. If the response is lost, the picture's present state decides.
 * @template T
 * @param {Promise<T>} changing
 * @param {() => Promise<Image>} read
 * @param {(now: Image) => boolean} hasHappened
 * @returns {Promise<T | Image>}
 */
export async function outcomeOf(changing, read, hasHappened) {
  try {
    return await changing
  } catch (error) {
    if (isRefusal(error)) throw error
    const now = await read().catch((cause) => {
      throw cause.status === 404 ? cause : new Unconfirmed(undefined, { cause })
    })
    if (hasHappened(now)) return now
    throw error
  }
}
