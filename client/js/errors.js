// Every message is written for a person to read.

export class ImageProcessorError extends Error {
  name = "ImageProcessorError"
}

export class Refused extends ImageProcessorError {
  name = "Refused"

  // The service answers with a problem, an issuer with an OAuth error, and a proxy with a page.
  static async of(answer) {
    const problem = (await answer.json().catch(() => null)) ?? {}
    const detail = problem.detail ?? problem.error_description ?? problem.error ?? `The service responded with the error ${answer.status}.`
    return Object.assign(new Refused(detail), {
      status: answer.status,
      slug: problem.type?.split(":").pop() ?? problem.error ?? null,
      code: problem.code ?? null,
      requestId: problem.request_id ?? null,
      // Services up to 0.12 name the route only in their text.
      sendTo: problem.send_to ?? (answer.status === 413 ? /\(POST (\/api\/v1\/\w+)\)/.exec(detail)?.[1] : null) ?? null,
      retryAfter: Number(answer.headers.get("Retry-After")) || null,
    })
  }
}

export class Unreachable extends ImageProcessorError {
  name = "Unreachable"
}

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

export class InvalidWebhook extends ImageProcessorError {
  name = "InvalidWebhook"
}
