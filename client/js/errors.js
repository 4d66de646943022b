// Every message is written for a person to read.

import { describe, problemOf } from "./proxies.js"

export class ImageProcessorError extends Error {
  name = "ImageProcessorError"
}

export class Refused extends ImageProcessorError {
  name = "Refused"

  // The service answers with a problem, an issuer with an OAuth error, and a proxy with a page.
  static async of(answer) {
    const text = await answer.text().catch(() => "")
    const problem = problemOf(text)
    const own = problem.detail ?? problem.error_description ?? problem.error
    // fetch drops the key when it follows a redirect to another origin.
    const advice = answer.redirected && answer.status === 401 ? ` ${describe(answer)}` : ""
    const detail = own ? own + advice : describe(answer, text)
    return Object.assign(new Refused(detail), {
      status: answer.status,
      slug: problem.type?.split(":").pop() ?? problem.error ?? null,
      code: problem.code ?? null,
      errors: problem.errors ?? [],
      requestId: problem.request_id ?? null,
      sendTo: problem.send_to ?? null,
      retryAfter: Number(answer.headers.get("Retry-After")) || null,
    })
  }
}

export class Unreachable extends ImageProcessorError {
  name = "Unreachable"
}

// A success isn't the service's. Sending the request again can't help.
export class WrongServer extends Unreachable {}

export class ProcessingFailed extends ImageProcessorError {
  name = "ProcessingFailed"

  constructor(image) {
    const { code, detail } = image.error ?? image.remake_error
    super(detail)
    this.code = code
    this.image = image
  }
}

export class NotFinished extends ImageProcessorError {
  name = "NotFinished"

  constructor(image) {
    super(`${image.filename ?? "The picture"} isn't ready yet. It will still be made.`)
    this.image = image
  }
}

export class SomeOnHold extends ImageProcessorError {
  name = "SomeOnHold"

  /**
   * @param {number} deleted
   * @param {number} held
   */
  constructor(deleted, held) {
    super(`Images on hold weren't deleted (${held} kept, ${deleted} deleted). An admin can end a hold.`)
    this.deleted = deleted
    this.held = held
  }
}

export class InvalidWebhook extends ImageProcessorError {
  name = "InvalidWebhook"
}
