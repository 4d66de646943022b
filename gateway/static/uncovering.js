// Asks the service whether a picture would show what its image hides.

import { patient } from "./api.js"

export const UNCOVERS = "This shows what a size of this picture hides."

/**
 * Returns a warning, or "" if the picture hides as much as its image.
 * @param {{ url: string } | { image: string, processing: string }} query
 */
export async function uncoveringWarning(query) {
  const answer = /** @type {{ would_uncover: boolean }} */ (await patient.read("api/v1/processing", { query }))
  return answer.would_uncover ? UNCOVERS : ""
}
