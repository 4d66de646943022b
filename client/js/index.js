// A client of the image processor, for Node.js and browsers. index.d.ts describes every argument.

export { Client, uploadWithTicket } from "./client.js"
export { ImageProcessorError, InvalidWebhook, NotFinished, ProcessingFailed, Refused, SomeOnHold, Unreachable } from "./errors.js"
export { Links, signWebhook, SourceUrls, verifyWebhook } from "./signatures.js"
export { text, watermark } from "./steps.js"
export { drawThumbHash } from "./thumbhash.js"
