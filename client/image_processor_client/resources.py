"""The types of the service's responses.

They are dictionaries, whose fields the service's documentation describes.
"""

from typing import Any, Literal, NotRequired, TypedDict

Status = Literal["uploaded", "queued", "processing", "completed", "failed"]
Priority = Literal["high", "normal", "low"]
Order = Literal["newest", "oldest", "taken"]
Hidden = Literal["area", "faces", "detail"]


class Failure(TypedDict):
    """Why a picture couldn't be made: `code` is for programs, `detail` for people."""

    code: str
    detail: str


class Delay(TypedDict):
    """Why an image pauses before a retry, and until when."""

    code: str
    reason: str
    until: str


class Result(TypedDict):
    """A picture that the service has made. `url` shows it to everybody, or is None if the image is private."""

    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    download_url: str
    url: str | None


class Rendition(TypedDict):
    """A picture that is made from an image.

    While it is `remaking`, `result` is the old picture. `remake_error` says why the last remake failed.

    `hides` is what its steps hide, and those that a remake is about to give it. `focus_processing` is its steps with
    `fill:focus`, if it is remade whenever the image's focus changes.

    A name with `page:all` stands for all of its pages. It has no `result`, and `page_names` lists their renditions.
    """

    status: Status
    processing: str
    page: int | None
    focus_processing: str | None
    hides: list[Hidden]
    attempts: int
    error: Failure | None
    result: Result | None
    remaking: bool
    remake_error: Failure | None
    links: dict[str, str]
    page_names: NotRequired[list[str]]


class Page(Rendition):
    """One of the renditions that `page:all` has made. `download` and `save` take its `name`."""

    name: str


class Placeholder(TypedDict):
    """What a page can show while it loads the picture."""

    color: str
    thumbhash: str


class Position(TypedDict):
    """Where a picture was taken, in degrees. South and west are negative."""

    latitude: float
    longitude: float


class Embedded(TypedDict, total=False):
    """What a file says about itself. It has only the members that the file has.

    `taken_at` is the camera's local time in ISO 8601. Its offset or its time of day may be missing.
    `position` needs the service's setting READ_POSITION.
    """

    title: str
    headline: str
    caption: str
    keywords: list[str]
    creator: str
    credit: str
    copyright: str
    place: str
    camera: str
    position: Position
    taken_at: str


class Image(TypedDict):
    """An uploaded file, with its labels and the pictures that are made from it.

    `status` and `error` sum up all pictures that the upload asked for. `result` is the first of those pictures.

    `key` is the user's own name for the image, and `former_key` is a key that it has lost to a replacement. `focus` is
    the point that crops keep, as fractions of the width and the height. A trashed image is deleted at `purge_at`.
    Its links and paths work only from `public_from` until `public_until`. `embedded` is None until its file was read.
    Only a login and a private link show a `private` image, so the `url` of its results is None.
    With `original_deleted_at`, only its finished pictures are left.

    `hides` is what its renditions hide, and a picture that you publish should too. `hiding_renditions` names those that
    hide all of that, each with the steps for a link.

    In lists and events, a long document has only the first page of each name, and `omitted_pages` counts the rest.
    """

    id: str
    status: Status
    owner: str
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    frames: int | None
    pages: int | None
    duration: float | None
    priority: Priority
    processing: str
    attempts: int
    error: Failure | None
    delay: Delay | None
    tags: list[str]
    metadata: dict[str, Any]
    embedded: Embedded | None
    key: str | None
    former_key: str | None
    replaces: str | None
    focus: list[float] | None
    public_from: str | None
    public_until: str | None
    private: bool
    is_copy: bool
    trashed: bool
    trashed_at: str | None
    trashed_key: str | None
    purge_at: str | None
    original_deleted_at: str | None
    hold: bool
    rendition: str | None
    result: Result | None
    renditions: dict[str, Rendition]
    omitted_pages: NotRequired[int]
    hides: list[Hidden]
    hiding_renditions: dict[str, str]
    placeholder: Placeholder | None
    created_at: str
    updated_at: str
    completed_at: str | None
    links: dict[str, str]


class Event(TypedDict):
    """A notice of something that happened to an image or rendition.

    `type` says what happened, as in `image.completed`.

    `data` is the image or rendition as it was when the event was sent.
    """

    id: str
    type: str
    timestamp: str
    data: dict[str, Any]


class EventPage(TypedDict):
    """One page of events.

    `next` is the position from which to read the following page.
    """

    items: list[Event]
    next: str


class TagCount(TypedDict):
    """A tag, and the number of images that have it."""

    tag: str
    count: int


class Folder(TypedDict):
    """A folder of image keys. The keys in it begin with `key_prefix`, which ends with a slash."""

    key_prefix: str


class LinkedImage(TypedDict):
    """An image with a link. `url` is None if the image is private, or the link's picture can't be made of it."""

    image: Image
    url: str | None


class HiddenFile(TypedDict):
    """A file that `refuse_file` or a takedown has blocked from being stored in the account again.

    If `sha256` is None, `image_id` names the redacted copy of the file. `key` is the image key that a takedown has
    blocked too. `binds_all` marks an admin's takedown, which binds every source.
    """

    image_id: str
    owner: str
    sha256: str | None
    key: str | None
    reason: str | None
    binds_all: bool
    created_at: str | None
    may_lift: bool
    filename: str | None
    still_refused_by: Literal["account", "sources"] | None


class EndedImage(TypedDict):
    """An image that a takedown has put into the trash, or has deleted because it was only a source's copy."""

    id: str
    owner: str
    key: str | None
    filename: str
    is_copy: bool
    is_deleted: bool


class RemainingUse(TypedDict):
    """A use of a file that a takedown couldn't end. `detail` says what to do."""

    kind: Literal["other-file", "watermarked-image", "more-watermarked-images", "watermarking-source"]
    image_id: str | None
    filename: str | None
    source: str | None
    detail: str


class Takedown(TypedDict):
    """The result of a takedown.

    `tags` are the cache tags to purge from a CDN. All gateways know of the takedown within `effective_in` seconds.
    """

    hidden_file: HiddenFile
    ended: list[EndedImage]
    tags: list[str]
    remaining: list[RemainingUse]
    effective_in: float


class AuditEntry(TypedDict):
    """An entry of the audit log: who did what, when, and in which account."""

    id: str
    at: str
    actor: str
    action: str
    account: str
    target: str | None
    request_id: str | None
    actor_name: str | None
    account_name: str | None
    by_earlier_name: bool


class Account(TypedDict):
    """An account and how much it stores.

    `images` includes the trash.

    Only an account that belongs to a source has `source` and `cached_bytes`. `erasing` is present, and True, only while
    the account is being erased.
    """

    account: str
    images: int
    stored_bytes: int
    name: str | None
    source: NotRequired[str]
    cached_bytes: NotRequired[int]
    max_stored_bytes: NotRequired[int]  # only if the account has a quota of its own
    erasing: NotRequired[bool]
    waits_for_claim: NotRequired[bool]  # only if the erasure can't end before an operator runs `claim-bucket`


class Usage(TypedDict):
    """What an account stores, and its limit.

    `owner`: whose figures these are. `role` is `user`, `reader` or `admin`. `max_stored_bytes` is None if there is no
    limit.
    """

    owner: str
    account: str
    role: str
    images: int
    stored_bytes: int
    max_stored_bytes: int | None


class Source(TypedDict):
    """A source, which shows pictures by their paths.

    The URL `{url}/{path}` shows the image with the key `{key_prefix}{path}`. It must be signed unless the source is
    `public`.
    """

    name: str
    url: str
    key_prefix: str
    public: bool
    pdf: bool
    video: bool
    raw: bool


class Archive(TypedDict):
    """A ZIP of `count` originals, which anybody can download from `url` until `expires_at`."""

    url: str
    expires_at: str
    count: int
    size_bytes: int


class Ticket(TypedDict):
    """A permission to upload without a token. Anybody can post a picture to `url`, as a multipart form."""

    id: str
    url: str
    expires_at: str


class UploadRequest(TypedDict):
    """The request that sends a direct upload's file as its body. It needs no token."""

    method: str
    url: str
    headers: dict[str, str]


class DirectUpload(TypedDict):
    """An announced file. `upload` says how to send its bytes."""

    id: str
    upload: UploadRequest
    expires_at: str
    links: dict[str, str]


class Webhook(TypedDict):
    """An address to which events are sent.

    `disabled_reason` says why the service has disabled it.
    `key_name` is the API key that last made, changed or enabled the webhook. When that key is revoked or expires, the
    webhook is `paused`.
    """

    id: str
    owner: str
    url: str
    types: list[str]
    enabled: bool
    disabled_reason: str | None
    created_at: str
    created_by: str | None
    key_name: str | None
    paused: bool


class NewWebhook(Webhook):
    """A webhook that has just been created.

    The receiver needs `secret` to verify the signatures of the events.
    """

    secret: str


class Delivery(TypedDict):
    """An event on its way to a webhook.

    `last_status` is the HTTP status of the receiver's last response.
    """

    event_id: str
    type: str
    status: Literal["pending", "delivered", "failed"]
    attempts: int
    last_attempt_at: str | None
    last_status: int | None
    last_error: str | None
    next_attempt_at: str | None


class Overview(TypedDict):
    """Figures for admins that show whether the workers keep up.

    A job is one rendition. docs/reference/api.md lists the fields of each part.
    """

    summary: dict[str, Any]
    workers: list[dict[str, Any]]
    jobs: dict[str, Any]
    accounts: list[dict[str, Any]]
    failures: list[dict[str, Any]]
    minutes: list[dict[str, Any]]
    sources: list[dict[str, Any]]
    services: dict[str, str]
