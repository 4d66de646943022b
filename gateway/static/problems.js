// The service words its errors for programmers, and names fields and routes. This words them for the page's controls.
// It goes by a problem's type, code and fields, and never by its text. api.js sends every refusal through here.
// A problem that isn't listed keeps the service's words: they give a limit, name a step that the user typed, or are plain already.

import { Refused } from "./client/index.js"
import { plural, WOULD_UNCOVER } from "./words.js"

const AGAIN = "Try again."

/** @param {string} text */
const sentence = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`

/** @param {string} what */
const unusable = (what) => () => `${what} is too long, or has an invisible character. Shorten it, or type it by hand.`

/** @type {Record<string, string>} */
const BY_CODE = {
  "ends-before-start": "The end must be later than the start. Change one of the two times.",
  "missing-rendition": "This size doesn't exist any more.",
  overloaded: "The service is busy. Try again in a moment.",
  "shows-hidden": "That would show something that this picture hides. Keep the step that hides it, and the steps before it.",
  "stale-etag": "Somebody has changed this picture meanwhile. Look at it, and try again.",
  "trashed-image": "This picture is in the trash. Restore it first.",
  "unreadable-file": "The service can't read this picture's file. Tell its operator.",
}

/**
 * Each gets what the service says of the field, which has the limits.
 * @type {Record<string, (rule: string) => string>}
 */
const BY_FIELD = {
  actor: unusable("The name"),
  filename: () => "This name can't be used. Give it a shorter one, without invisible characters.",
  focus: () => "The focus must lie within the picture.",
  key: (rule) => `The folder and the name together ${rule}.`,
  key_prefix: unusable("The folder's name"),
  metadata: () => "The alt text and the picture's other metadata are too long together. Shorten the alt text.",
  owner: unusable("The account's name"),
  picture: unusable("The search"),
  public_from: () => "The start isn't a possible time. Check its year.",
  public_until: () => "The end isn't a possible time. Check its year.",
  q: unusable("The search"),
  reason: unusable("The reason"),
  rendition: (rule) => `A size's name can't be used: ${rule}.`,
  tag: sentence,
  tags: sentence,
  target: unusable("The search"),
  taken_until: () => "The last day must not be before the first day.",
  until: () => "The end must be later than the start.",
}

/**
 * Each gets the error, and the path of its request. If it returns nothing, the service's words stay.
 * @type {Record<string, (error: Refused, path: string) => string | undefined>}
 */
const BY_TYPE = {
  "headers-too-large": () => "That is too much text for one request. Shorten the search or the steps.",
  "hidden-file": () => "This file was taken down, or an area was hidden in it. Use another file, or lift that in Hidden files.",
  "idempotency-mismatch": () => `The file has changed while it was sent. ${AGAIN}`,
  internal: ({ requestId }) => `Something went wrong in the service. If it happens again, give its operator this number: ${requestId}`,
  "key-taken": () => "Another picture has this path. Choose another name or folder.",
  "not-ready": () => "The picture isn't finished yet. Try again in a moment.",
  "not-uploaded": () => `The file didn't arrive. ${AGAIN}`,
  "on-hold": () => "A picture that is on hold can't be deleted for good. Ask an admin to end the hold.",
  // For a ZIP, the service names the picture that has to be left out.
  "original-deleted": (_, path) =>
    path.endsWith("/archives") ? undefined : "The original of this picture, or of its watermark, was deleted. Use a size that it has, or upload the file again.",
  "private-image": () => "This picture is private, so only a private link shows it.",
  "rate-limited": ({ retryAfter }) => `That was too many requests in a short time. The service takes more in ${plural(retryAfter ?? 1, "second")}.`,
  "rendition-of-upload": () => "The first size stays with its picture, and so does a size whose upload has failed, until you choose Try again.",
  "ticket-expired": () => `The upload took too long. ${AGAIN}`,
  "too-many-renditions": () => "The picture would have too many sizes or pages. Delete a size, choose fewer, or split the document.",
  validation: ({ errors }, path) => [...new Set(errors.map((wrong) => aboutField(wrong, path)))].join(" ") || undefined,
  "would-uncover": () => WOULD_UNCOVER,
}

/**
 * @param {{ field: string, message: string }} wrong
 * @param {string} path
 */
function aboutField({ field, message }, path) {
  // An item of a list is named as in "tags.0".
  const [name] = field.split(".")
  if (name === "processing") return sentence(message)
  if (name === "url") return `This address can't be used: ${message}.`
  // The user has typed the parameters of the playground, so their names stay. There, `q` is the quality.
  const isTyped = path.endsWith("/processing")
  return !isTyped && Object.hasOwn(BY_FIELD, name) ? BY_FIELD[name](message) : `${field}: ${message}`
}

/**
 * Gives a refusal the page's words, and returns it. Other errors stay as they are.
 * @template T
 * @param {T} error
 * @param {string} [path] of the request
 */
export function reworded(error, path = "") {
  if (error instanceof Refused) error.message = BY_CODE[error.code ?? ""] ?? BY_TYPE[error.slug ?? ""]?.(error, path) ?? error.message
  return error
}
