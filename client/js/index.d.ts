export type Status = "uploaded" | "queued" | "processing" | "completed" | "failed"
export type Priority = "high" | "normal" | "low"
export type Picture = Blob | ArrayBuffer | ArrayBufferView
/** An image, or its id. */
export type Id = string | { id: string }
/** Fractions from the left and the top. */
export type Point = [number, number]
/** If it is an image with a focus, a `fill` that names no position keeps that point. */
export type Focused = string | { id: string; focus?: Point | null }

export interface Content {
  content_type: string
  size_bytes: number
  sha256: string
  width: number
  height: number
}

export interface StepArgument {
  name: string
  kind: "integer" | "number" | "choice" | "color"
  minimum: number | null
  maximum: number | null
  choices: string[] | null
  default: number | string | null
}

export interface Step {
  name: string
  description: string
  examples: string[]
  is_plugin: boolean
  /** Null for a step with a grammar of its own, such as `resize`. */
  arguments: StepArgument[] | null
}

export type Hidden = "area" | "faces" | "detail"

export interface Rendition {
  status: Status
  processing: string
  /** The page that it shows, counted from 1, if its steps choose one. */
  page: number | null
  /** What its steps hide, and those that a remake is about to give it. */
  hides: Hidden[]
  attempts: number
  error: { code: string; detail: string } | null
  /** `url` works without a token, and is null if the image is private. Events and tickets have no `download_url`. */
  result: (Content & { url: string | null; download_url?: string }) | null
  /** Its steps with `fill:focus`, if it is remade whenever the image's focus changes. */
  focus_processing: string | null
  /** A new picture is being made, and `result` is the old one until then. */
  remaking: boolean
  /** Why the last remake failed. */
  remake_error: Rendition["error"]
  /** Only for a name with `page:all`, which has no `result` of its own: the renditions of its pages, in order. */
  page_names?: string[]
}

/** One of the renditions that `page:all` has made. `download` takes its `name`. */
export interface Page extends Rendition {
  name: string
  page: number
}

type TicketRendition = Omit<Rendition, "focus_processing" | "hides" | "remaking" | "remake_error" | "page_names">

/** What a visitor with a ticket sees. `processing`, `attempts` and `result` are those of the first rendition. */
export interface TicketImage extends Content, Omit<TicketRendition, "page"> {
  id: string
  filename: string
  /** How many an animation has, and 1 for a still picture. Null if it isn't known. */
  frames: number | null
  /** How many a PDF or a TIFF of several pages has. Null for a picture. */
  pages: number | null
  /** A video's, in seconds. Null for other files. */
  duration: number | null
  priority: Priority
  rendition: string | null
  renditions: Record<string, TicketRendition>
  placeholder: { color: string; thumbhash: string } | null
  created_at: string
  updated_at: string
  completed_at: string | null
}

/** What a file says about itself. */
export interface Embedded {
  title?: string
  headline?: string
  caption?: string
  keywords?: string[]
  /** Several names have `; ` between them. */
  creator?: string
  credit?: string
  copyright?: string
  /** The location, city, state and country, with `, ` between them. */
  place?: string
  /** Its maker and model. */
  camera?: string
  /** In degrees, where south and west are negative. It needs the service's setting `READ_POSITION`. */
  position?: { latitude: number; longitude: number }
  /** The camera's local time in ISO 8601. Its offset or its time of day may be missing. */
  taken_at?: string
}

export interface Image extends TicketImage {
  owner: string
  renditions: Record<string, Rendition>
  /** What its renditions hide, and a picture that you publish should too. */
  hides: Hidden[]
  /** Only in lists and events: how many pages of a long document `renditions` leaves out. */
  omitted_pages?: number
  /** The renditions that hide all of that, each with the steps for a link. */
  hiding_renditions: Record<string, string>
  /** Why it pauses before a retry, and until when. */
  delay: { code: string; reason: string; until: string } | null
  tags: string[]
  metadata: Record<string, unknown>
  /** Null until the file was read. */
  embedded: Embedded | null
  key: string | null
  /** The id of the image whose key this one takes when it is completed. */
  replaces: string | null
  /** The key that it has lost to a replacement. */
  former_key: string | null
  focus: Point | null
  /** Its links and paths work only between these two times. */
  public_from: string | null
  public_until: string | null
  /** Only a login and a private link show it, so the `url` of its results is null. */
  private: boolean
  /** A source has fetched it, and replaces or deletes it as its origin does. */
  is_copy: boolean
  trashed: boolean
  trashed_at: string | null
  /** The key that it gets back when it is restored. */
  trashed_key: string | null
  /** When it will be deleted from the trash. */
  purge_at: string | null
  /** When its original was deleted. Only its finished pictures are left then. */
  original_deleted_at: string | null
  /** Nothing deletes it or its original, until an admin ends the hold. */
  hold: boolean
  links: Record<"self" | "status" | "content" | "original", string>
}

/** If the image was deleted before the event was sent, `data` has only its id. */
export type Event = { id: string; timestamp: string } & (
  | { type: "image.completed" | "image.failed"; data: { id: string } & Partial<Image> }
  | { type: "image.deleted"; data: { id: string } }
  | { type: "image.invalidated"; data: { id: string | null; tags: string[] } }
  | { type: "rendition.completed" | "rendition.failed"; data: { image_id: string; name?: string } & Partial<Rendition> }
  | { type: "test"; data: Record<string, unknown> }
)

/** A file that can't be stored in the account again. If `sha256` is null, `image_id` names its redacted copy. */
export interface HiddenFile {
  image_id: string
  owner: string
  sha256: string | null
  /** The image key that a takedown has blocked too. */
  key: string | null
  reason: string | null
  /** An admin has taken it down, which binds every source. Only an admin can lift that. */
  binds_all: boolean
  created_at: string | null
  may_lift: boolean
  /** In a list or a takedown: its image's present name, unless that is deleted. */
  filename: string | null
  /** After lifting: an admin's takedown still binds the account, or only its sources. */
  still_refused_by: "account" | "sources" | null
}

export interface Takedown {
  hidden_file: HiddenFile
  /** The images that are now in the trash, or deleted because they were only a source's copies. */
  ended: { id: string; owner: string; key: string | null; filename: string; is_copy: boolean; is_deleted: boolean }[]
  /** The cache tags to purge from a CDN. */
  tags: string[]
  /** The uses that it couldn't end. `detail` says what to do. */
  remaining: { kind: "other-file" | "watermarked-image" | "more-watermarked-images" | "watermarking-source"; image_id: string | null; filename: string | null; source: string | null; detail: string }[]
  /** The seconds within which all gateways know. */
  effective_in: number
}

/** Anybody can download the ZIP from `url` until `expires_at`. */
export interface Archive {
  url: string
  expires_at: string
  count: number
  size_bytes: number
}

export interface Ticket {
  id: string
  url: string
  expires_at: string
}

/** Without `tokenUrl`, the service supplies the defaults of all three. */
export interface Issuer {
  tokenUrl?: string
  scope?: string
  audience?: string
}

/** A function is called before each request. After a 401, it is called again with the token that was refused. */
export type Login =
  | { apiKey: string }
  | (Issuer & { clientId: string; clientSecret: string })
  | (Issuer & { username: string; password: string; clientId?: string })
  | string
  | ((refused?: string) => string | Promise<string>)

/** How often (10) and how long (120 seconds) a request is sent while the service is busy or away. */
export interface Limits {
  maxAttempts?: number
  maxSeconds?: number
}

export interface Sending extends Limits {
  signal?: AbortSignal
  /** Gets the part that is sent, from 0 to 1. */
  onProgress?: (part: number) => void
  /** Is called before the request is sent again. */
  onRetry?: (error: Refused | Unreachable) => void
}

export interface Terms {
  /** Steps, as in `resize:800|format:webp`, or `none` to keep only the original. */
  processing?: string
  /** Steps by name. */
  renditions?: Record<string, string>
  priority?: Priority
  tags?: string | string[]
  metadata?: Record<string, unknown>
  /** The image's links and paths work only between these two times. A text needs a zone, as in `2030-01-31T18:00:00+01:00`. */
  public_from?: Date | string | null
  public_until?: Date | string | null
  /** Only a login and a private link show the image. If left out, it follows the image that it replaces, and PRIVATE_UPLOADS. */
  private?: boolean
}

export interface UploadOptions extends Terms, Sending {
  filename?: string
  /** Your own name for the image. The same key and bytes give the same image. */
  key?: string
  /** If other bytes have the `key`, the new image takes it when it is completed. If it fails, nothing changes. */
  replace?: boolean
  /** With `replace`, the new image may hide less than the old one. Otherwise that throws Refused (`would-uncover`, or `key-taken` for the same bytes). */
  uncover?: boolean
  /** Throws Refused (`trashed-file`) if the same bytes were trashed, or were closed to strangers at the `key`. */
  respect_trash?: boolean
  /** Keeps a TIFF whose pixels aren't square at its size in pixels, as in `1728x1100`. */
  original_size?: string
  /** By default, a random one for this call. */
  idempotencyKey?: string
  /** Finds the upload and its jobs in the service's logs and dead letters. It is sent as `X-Request-ID`, and has up to 128 letters, digits, `.`, `_` and `-`. */
  requestId?: string
}

export interface FormLimit {
  /** The service's MAX_UPLOAD_BYTES, if you know it. Otherwise the client assumes 10 MiB, and finds a lower limit by trying. */
  maxUploadBytes?: number
}

export interface Filter {
  /** An image must have all of them. */
  tags?: string | string[]
  key?: string
  keyPrefix?: string
  /** Only images that have lost this key to a replacement. */
  formerKey?: string
  sha256?: string
  name?: string
  /** Words, each of which is a part of the file name, the key, a tag, `metadata.alt` or a text in `embedded`. */
  q?: string
  /** `true` lists only the trash. */
  trashed?: boolean
  /** `false` leaves out the earlier versions of replaced images. */
  earlier?: boolean
  /** `true` lists only the images that are public now, and `false` only the others. */
  public?: boolean
  /** `true` lists only the images that are on hold, and `false` only the others. */
  hold?: boolean
  /** `true` lists only private images, and `false` only the others. */
  private?: boolean
  status?: Status
  owner?: string
  /** A whole keyword, credit or name in `embedded`, in upper or lower case. */
  keyword?: string
  credit?: string
  creator?: string
  /** The first and the last day on which the photos were taken, as in `2024-05-31`. */
  takenFrom?: string
  takenUntil?: string
  /** By default, `newest`. `taken` begins with the latest photo. */
  order?: "newest" | "oldest" | "taken"
}

export interface Source {
  name: string
  /** What its URLs begin with. */
  url: string
  key_prefix: string
  public: boolean
  pdf: boolean
  video: boolean
  raw: boolean
}

export interface RequestOptions extends Sending {
  method?: string
  query?: Record<string, string | number | boolean | string[] | null | undefined>
  headers?: Record<string, string>
  json?: object
}

/** `metadata` is merged, and the other values replace. Null removes a member of `metadata`, the focus or a time. */
export type Changes = Partial<Pick<Image, "tags" | "filename" | "metadata" | "focus" | "private" | "hold" | "trashed"> & Pick<Terms, "public_from" | "public_until"> & { key: string; replace: boolean; uncover: boolean }>

/** Every method can throw Refused and Unreachable. */
export class Client {
  /**
   * `login`: in Node.js, the default is the API key in IMAGE_PROCESSOR_KEY.
   * `publicUrl`: the service's PUBLIC_URL, if `url` is another address of the same proxy. Direct uploads then go to `url` too.
   */
  constructor(url: string | URL, login?: Login, limits?: Limits & FormLimit & { publicUrl?: string })
  /** Sends a form, or a large file as a direct upload. Returns as soon as the image is stored. */
  upload(picture: Picture, options?: UploadOptions & FormLimit): Promise<Image>
  /** Sends the bytes straight to the object store. */
  uploadDirect(picture: Picture, options?: UploadOptions): Promise<Image>
  /** Lets the service fetch the picture. IMPORT_HOSTS must allow its host. */
  importUrl(url: string | URL, options?: Omit<UploadOptions, "onProgress">): Promise<Image>
  /** Lets somebody without an account upload. `expiresIn` is in seconds. */
  ticket(terms?: Terms & { expiresIn?: number; maxUploads?: number; maxBytes?: number; minWidth?: number; minHeight?: number; svg?: boolean; pdf?: boolean; video?: boolean; raw?: boolean }): Promise<Ticket>
  /** Ends a ticket at once. The images that came by it stay. Throws Refused (`not-found`) if you have no such ticket. */
  deleteTicket(ticket: string | Ticket): Promise<void>
  /** Waits for the upload's renditions. Throws ProcessingFailed, or NotFinished after `seconds` (300). */
  wait(image: Id, options?: { seconds?: number; signal?: AbortSignal }): Promise<Image>
  get(image: Id): Promise<Image>
  /** A function gets the current image, and is called again if somebody else changes that meanwhile. */
  update(image: Id, changes: Changes | ((image: Image) => Changes | Promise<Changes>)): Promise<Image>
  /**
   * Gives an image another key. Its id and its links stay. Throws Refused (`key-taken`) if another image has that key.
   * With `replace`, that image becomes an earlier version instead. This is how you restore an earlier version.
   * Throws Refused (`would-uncover`) if that image hides something that this one doesn't, unless you also give `uncover`.
   */
  move(image: Id, key: string, options?: { replace?: boolean; uncover?: boolean }): Promise<Image>
  /** Its links stop working and its key is free. It is deleted at its `purge_at`. */
  trash(image: Id): Promise<Image>
  /** Takes an image out of the trash, with the key that it had or with `key`. Throws as `move` does. */
  restore(image: Id, key?: string | null): Promise<Image>
  /**
   * Ends every public use of an image's file. The image goes into the trash with its earlier versions and your other images of that file.
   * The file can't come back, by an upload or from an origin, until you call `allowFile`.
   */
  takeDown(image: Id, options?: { reason?: string }): Promise<Takedown>
  /** Does that for the file that a link or a source's URL shows. */
  takeDownUrl(url: string | URL, options?: { reason?: string }): Promise<Takedown>
  /** From now on, uploading, restoring or moving this image's file throws Refused (`hidden-file`). */
  refuseFile(image: Id): Promise<void>
  /** The files that your account refuses. An admin may name another `owner`, or `*` for all accounts. */
  hiddenFiles(filter?: { owner?: string }): AsyncGenerator<HiddenFile>
  /** Allows a refused file again, or lifts a takedown, by the `image_id` that the refusal or the list names. It restores no image. */
  allowFile(image: Id): Promise<void>
  /** An address at which the originals of these images, or of all that match, download as one ZIP for five minutes. */
  archive(images: Id[] | Omit<Filter, "order" | "formerKey" | "takenFrom" | "takenUntil">): Promise<Archive>
  /** Deletes for good. */
  delete(image: Id): Promise<void>
  /**
   * Deletes the original for good, and keeps the image with its finished pictures and their links.
   * Throws Refused (`original-needed`) unless it has a rendition, all are completed, and it is no watermark in use.
   * A document needs a rendition of each page.
   */
  deleteOriginal(image: Id): Promise<Image>
  /**
   * Puts your images with a tag, or in a folder, into the trash with their earlier versions, and returns their number.
   * `keyPrefix` ends with `/`. `forever` deletes them for good, also from the trash. `dryRun` only counts.
   */
  deleteImages(wanted: ({ tag: string; keyPrefix?: string } | { tag?: string; keyPrefix: string }) & { forever?: boolean; dryRun?: boolean }): Promise<number>
  download(image: Id, options?: { rendition?: string; original?: boolean; signal?: AbortSignal }): Promise<Blob>
  /** The renditions that `page:all` has made under a name (`default`), in the order of their pages. It doesn't wait for them. An unknown name is a RangeError. */
  pages(image: Id, name?: string): Promise<Page[]>
  /** Returns the rendition when it is final, or as it is after `waitSeconds` (0, at most 30). */
  addRendition(image: Id, name: string, processing: string, options?: { waitSeconds?: number }): Promise<Rendition>
  /**
   * Makes a rendition again, with its own steps or with `processing`, and waits for the new picture. The old one stays until then.
   * Throws ProcessingFailed, and NotFinished after `seconds` (no limit). Their `image` has only the fields of the rendition.
   */
  remake(image: Id, name: string, processing?: string | null, options?: { seconds?: number; signal?: AbortSignal }): Promise<Rendition>
  /** Its links keep working. Throws Refused (`rendition-of-upload`) for the upload's first rendition. */
  deleteRendition(image: Id, name: string, options?: { force?: boolean }): Promise<void>
  /** Returns the picture that a link would show. It isn't kept, so it costs no rendition and no quota. */
  preview(image: Focused, processing: string, options?: { signal?: AbortSignal }): Promise<Blob>
  /** Lists the steps that the service knows, with those of plugins. */
  steps(): Promise<Step[]>
  /** Finds the image that a link or a source's URL shows, and its processing. */
  readUrl(url: string): Promise<{ image_id: string; processing: string }>
  /** Returns the URL by which a source shows this picture, or null if no source shows the image. */
  sourceUrl(image: Focused, processing: string): Promise<string | null>
  /** Asks the service for a link. `Links` makes one without a request. */
  link(image: Focused, processing: string, options?: Omit<LinkOptions, "expiresAt">): Promise<string>
  /** A filter that is undefined or null is a TypeError. */
  images(filter?: Filter): AsyncGenerator<Image>
  /** The next level of keys below `keyPrefix`, split at `/`. */
  folders(filter?: { keyPrefix?: string }): AsyncGenerator<{ key_prefix: string }>
  /** The sources whose owner you are. */
  sources(): Promise<Source[]>
  /**
   * Makes the next request for a source's picture ask the origin. Takes any of its URLs, or its key. Returns the tags for a CDN.
   * With `force`, the path also forgets the files that were closed there, so the origin's same file shows again.
   */
  purge(picture: string | URL | { key: string }, options?: { force?: boolean }): Promise<string[]>
  /** Queues an image's failed renditions again. */
  retry(image: Id): Promise<Image>
  /** Does that for all accounts, or only for one error code, and returns the number of renditions. For admins. */
  retryAll(code?: string): Promise<number>
  /**
   * Keep the result's `secret` for `verifyWebhook`, because nothing returns it again. `types`: by default, all but `image.invalidated`.
   * With the `owner` `*`, an admin's API key gets everybody's events.
   * The request isn't repeated after an error, because the webhook may exist. Then look for it in `webhooks()`.
   */
  createWebhook(url: string | URL, options?: { types?: string[]; owner?: string }): Promise<Webhook & { secret: string }>
  webhooks(): Promise<Webhook[]>
  getWebhook(webhook: string | Webhook): Promise<Webhook>
  /** What you leave out stays. */
  updateWebhook(webhook: string | Webhook, changes: { url?: string | URL; types?: string[]; enabled?: boolean }): Promise<Webhook>
  /** Does nothing if there is no such webhook. */
  deleteWebhook(webhook: string | Webhook): Promise<void>
  /** Sends an event of the type `test`, and returns at once. `deliveries` says how it went. */
  testWebhook(webhook: string | Webhook): Promise<Delivery>
  /** What was sent to a webhook or will be, the newest event first. */
  deliveries(webhook: string | Webhook): AsyncGenerator<Delivery>
  /** Sends an event again, whether the receiver has it or not. */
  retryDelivery(webhook: string | Webhook, eventId: string): Promise<Delivery>
  /** Whether the workers keep up. For admins. */
  overview(): Promise<Overview>
  /** `account` is the `owner` of the images that you upload. */
  usage(): Promise<{ owner: string; account: string; role: "user" | "reader" | "admin"; images: number; stored_bytes: number; max_stored_bytes: number | null }>
  /** Every account that has images. This and the next two need the role admin. */
  accounts(): AsyncGenerator<Account>
  /** Is refused with `not-found` if nothing belongs to the account, as after its erasure. */
  getAccount(account: string | Account): Promise<Account>
  /** Gives an account its own quota. `null` returns to the service's MAX_STORED_BYTES. */
  setQuota(account: string | Account, maxStoredBytes: number | null): Promise<Account>
  /** Begins to erase all that belongs to an account, and returns its number of images. */
  eraseAccount(account: string | Account): Promise<number>
  /** The audit trail, newest first. `since` and `until` are in ISO 8601. For admins. */
  audit(filters?: { account?: string; actor?: string; target?: string; picture?: string; since?: string; until?: string }): AsyncGenerator<AuditEntry>
  tags(filter?: Pick<Filter, "earlier">): AsyncGenerator<{ tag: string; count: number }>
  /** Sends any other request with a token, and returns its JSON. */
  read<T = unknown>(path: string, options?: RequestOptions): Promise<T>
  /** Like `read`, but returns the answer unread. */
  request(path: string, options?: RequestOptions): Promise<Response>
}

/** It is `paused` while the API key `key_name` is revoked or expired. */
export interface Webhook {
  id: string
  owner: string
  url: string
  types: string[]
  enabled: boolean
  /** Why the service has disabled it. */
  disabled_reason: string | null
  created_at: string
  created_by: string | null
  key_name: string | null
  paused: boolean
}

/** An event on its way to a webhook. `last_status` is that of the receiver's last response. */
export interface Delivery {
  event_id: string
  type: string
  status: "pending" | "delivered" | "failed"
  attempts: number
  last_attempt_at: string | null
  last_status: number | null
  last_error: string | null
  next_attempt_at: string | null
}

/** A job is one rendition. `busy` is from 0 to 1. `minutes` has the last 60, the oldest first. */
export interface Overview {
  summary: { state: "keeping-up" | "busy" | "stalled" | "no-workers"; text: string; advice: string | null }
  workers: { id: string; name: string; host: string; version: string; processes: number; busy: number; is_sandboxed: boolean; reaches_store: boolean | null; fault: string | null; differences: string[]; started_at: string; seen_at: string }[]
  /** Null while no worker reports. */
  workers_wanted: number | null
  jobs: { waiting: number; running: number; delayed: number; failed: number; oldest_wait_seconds: number }
  accounts: { account: string; waiting: number }[]
  failures: { code: string; jobs: number; images: number }[]
  minutes: { at: string; completed: number; failed: number; variants: number; waiting: number }[]
  sources: { name: string; cached_bytes: number; max_bytes: number }[]
  /** The gateway's `checks` of `/health/ready`, as in `{ database: "ok" }`. */
  services: Record<string, string>
}

export interface AuditEntry {
  id: string
  at: string
  actor: string
  action: string
  account: string
  target: string | null
  request_id: string | null
  actor_name: string | null
  account_name: string | null
  /** It was found by `picture`, but made under another name. */
  by_earlier_name: boolean
}

/** `images` includes the trash. Only a source's own account has `source` and `cached_bytes`. */
export interface Account {
  account: string
  name: string | null
  images: number
  stored_bytes: number
  /** Only with its own quota. */
  max_stored_bytes?: number
  source?: string
  cached_bytes?: number
  erasing?: true
  /** The erasure can't end before an operator runs `claim-bucket`. */
  waits_for_claim?: true
}

/** Uploads without a token. Unless `wait` is false, it then waits like `Client.wait`. */
export function uploadWithTicket(
  ticket: string | Omit<Ticket, "id">,
  picture: Picture,
  options?: Sending & { filename?: string; idempotencyKey?: string; wait?: boolean; seconds?: number },
): Promise<TicketImage>

/** A name, or a point as fractions from the left and the top, such as `0.3x0.7`. */
export type Position = "center" | "top" | "bottom" | "left" | "right" | `${"top" | "bottom"}-${"left" | "right"}` | `${number}x${number}` | Point

/** Returns the step that lays one of your images over a picture. `scale` (0.2) is its width, as a fraction of the picture's. */
export function watermark(image: Id, options?: { position?: Position; scale?: number; opacity?: number }): string

/** Pixels, or percent of the picture's width, such as `6p`. */
export type Distance = number | `${number}p`

/** Colours are RRGGBB or RRGGBBAA. */
export interface TextOptions {
  size?: Distance
  color?: string
  background?: string
  at?: Position
  pad?: Distance
  width?: Distance
  /** A text that needs more lines ends with an ellipsis. */
  lines?: number
  align?: "left" | "center" | "right"
  font?: string
  weight?: "normal" | "bold"
}

/** Returns the step that draws up to 200 characters on a picture. Whatever the text contains, it is never read as a step. */
export function text(content: string, options?: TextOptions): string

export interface LinkOptions {
  /** In seconds. Without this or `expiresAt`, the link never expires. */
  expiresIn?: number
  /** A number is the seconds since 1970. The same time gives the same link, which a browser then finds in its cache. */
  expiresAt?: Date | number
  /** No CDN or proxy may cache the picture. Such a link must expire. */
  private?: boolean
}

export class Links {
  /** `url` and `keys` are the service's PUBLIC_URL and LINK_KEYS. */
  constructor(url: string | URL, keys: string)
  sign(image: Focused, processing: string, options?: LinkOptions): Promise<string>
  /**
   * Returns the value of a `srcset`. Given a whole image, it offers nothing wider than that.
   * `ratio` (width / height, or text such as `16:9`) crops, and `position` says what stays: by default the image's focus, and with `auto` the subject.
   * `processing` (`format:auto`) follows the resize.
   */
  srcset(image: Focused, widths: number[], options?: LinkOptions & { processing?: string; ratio?: number | string; position?: Position | "auto" }): Promise<string>
}

/** A source's parameters, as in `{ w: 400, auto: "format", "fp-x": 0.3 }`. Null leaves one out. The expiry is given as for a link. */
export type SourceParameters = Omit<LinkOptions, "private"> & Record<string, string | number | boolean | Date | null | undefined>

export class SourceUrls {
  /**
   * `url` is what the source's URLs begin with, as in `http://localhost:3000/s/photos`, or the address of its own `host`.
   * With `keys`, the service's LINK_KEYS, URLs are signed. That needs the name as `source`, if `url` doesn't end with it.
   */
  constructor(url: string | URL, keys?: string | null, options?: { source?: string })
  /** `path` is plain text, without percent-encoding. */
  url(path: string, parameters?: SourceParameters): Promise<string>
  /** Returns the value of a `srcset`. By default, each browser gets its best format, and nothing is enlarged. `ar: "16:9"` crops. */
  srcset(path: string, widths: number[], parameters?: SourceParameters): Promise<string>
}

/** Returns the event, if the service sent it in the last five minutes. Give the body as it came. Throws InvalidWebhook. */
export function verifyWebhook(
  body: string | ArrayBuffer | ArrayBufferView,
  headers: Headers | Record<string, string | string[] | undefined>,
  secret: string,
): Promise<Event>

/** Returns the headers with which the service would send this body now, for a test of your receiver. `body` is an event as JSON. */
export function signWebhook(body: string | ArrayBuffer | ArrayBufferView, secret: string): Promise<Record<string, string>>

/** Draws `placeholder.thumbhash` on a browser's canvas. Stretch that to the picture's size with CSS. */
export function drawThumbHash(canvas: { width: number; height: number; getContext(kind: "2d"): unknown }, thumbhash: string): void

export class ImageProcessorError extends Error {}
export class Refused extends ImageProcessorError {
  status: number
  slug: string | null
  /** Tells some errors from others with the same slug, as in `unreadable-file`. */
  code: string | null
  /** For the slug `validation`: each wrong field, and what is wrong with it. */
  errors: { field: string, message: string }[]
  requestId: string | null
  /** For a file that is too large: another route, which takes larger ones. */
  sendTo: string | null
  /** In seconds. */
  retryAfter: number | null
}
export class Unreachable extends ImageProcessorError {}
export class ProcessingFailed extends ImageProcessorError {
  code: string
  image: TicketImage
}
/** `deleteImages` with `forever` has left images in place, because they are on hold. It has deleted all others. */
export class SomeOnHold extends ImageProcessorError {
  deleted: number
  held: number
}
export class NotFinished extends ImageProcessorError {
  image: TicketImage
}
export class InvalidWebhook extends ImageProcessorError {}
