"""The ports: what the use cases need from other services, and what every adapter in common/adapters promises.

Any method may raise `Unavailable` if the service behind it doesn't answer in time. A library's own exception comes through only if
it shows a bug in this program. `check()` returns if the service can do its work now. Otherwise it raises `Unavailable` or
`NotMigrated`, or `WrongConfiguration` if only an operator can correct the cause.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from pathlib import Path
from typing import Protocol
from uuid import UUID

from common.events import EventLog
from common.formats import Size
from common.images import Failure, IdempotencyKey, Image, ImageStatus, Principal, Priority, Rendered, Result, Usage
from common.messages import Job
from common.processing import Processing
from common.webhooks import WebhookStore

# See `ImageStore.page`.
PAGE_ROWS = 500


class ImageStore(Protocol):
    """Stores the images' rows, which are the only source of truth. Each method is one transaction, except `mark_queued`
    and `resolve_add`.

    Times are given as durations from now and measured by the store's clock, because the clocks of workers differ.
    Every unfinished image has a time at which it is *due*: from then on, somebody should put it on the queue (again).
    A write that takes a `fence` succeeds only while the image has that fence and isn't final. Otherwise it changes nothing and
    returns None (or False). Each change that readers can see adds 1 to the version.
    Only `take_due` and `remove` find images that are marked as deleted."""

    async def add(
        self, image: Image, due_in: timedelta, key: IdempotencyKey | None = None, max_stored_bytes: int | None = None
    ) -> Image:
        """Stores a new image as `uploaded`, with its further `renditions`, and returns it. Once this returns, the rows survive any
        crash.

        If the owner has used `key` in the last 24 hours, and that image isn't deleted, this stores nothing and returns that image.
        Of concurrent calls with the same key, one stores its image.
        Raises IdempotencyMismatch if the key was used for a different upload.
        Raises QuotaExceeded if the owner would have more than `max_stored_bytes`. Concurrent calls can't exceed it either. Until
        a rendition is final, its result counts as its `expected_bytes`."""

    async def add_rendition(
        self, wanted: Image, name: str | None, due_in: timedelta, most: int, max_stored_bytes: int | None = None
    ) -> Image | None:
        """Stores a further rendition of an upload, and gives it the name, if any. Returns its row.

        If the upload has a rendition with the same processing already, this returns that one, whatever its status. Returns None if
        the upload is gone. Raises TooManyRenditions if the upload would have more than `most`, and QuotaExceeded as `add` does."""

    async def get(self, image_id: UUID) -> Image | None:
        """Returns an upload as readers see it, with all renditions that have a name (see `Image.as_whole`)."""

    async def row(self, row_id: UUID) -> Image | None:
        """Returns the row of one rendition, which may be the upload's own."""

    async def rendition(self, image_id: UUID, processing: str) -> Image | None:
        """Returns the row of an upload's rendition with this canonical processing."""

    async def page(
        self, *, owner: str | None, status: ImageStatus | None, before: UUID | None, limit: int, name: str | None = None
    ) -> Sequence[Image]:
        """Returns up to `limit` uploads older than `before`, newest first, each as `get` does. None means every owner, every
        status, from the newest on, or every name. `name`: a part of the file name, in capitals or not. If they have PAGE_ROWS
        renditions together or more, it may return fewer."""

    async def failures(self, *, owner: str | None, before: UUID | None, limit: int) -> Sequence[Image]:
        """Returns up to `limit` rows of failed renditions before that row, newest first."""

    async def usage(self, owner: str) -> Usage: ...

    async def mark_queued(self, image_id: UUID, fence: int, due_in: timedelta) -> Image | None:
        """Records that the broker has the image's message, and sets the status to `queued`. The image is due again after
        `due_in`. The same applies to all that `claim_others` would claim, because whoever receives the message takes them, too.
        `claim_next` leaves those out until then, because one message must not lead two workers to the same image."""

    async def claim(self, image_id: UUID, lease: timedelta, queued_within: timedelta | None = None) -> Image | None:
        """Claims an image for a worker: sets the status to `processing`, and the next fence. The image is due when the lease ends.

        Returns None if the image is gone or final, if its lease still runs, or if it waits for its next attempt. Of concurrent
        calls, at most one succeeds.

        With `queued_within`, a queued image is claimed only if its own message was recorded within that time. Otherwise
        `claim_next` finds it from now on, because the caller has a message for it."""

    async def claim_others(self, image: Image, lease: timedelta) -> list[Image]:
        """Claims the upload's other renditions that wait, for the worker that has claimed `image`. Leaves out those that must be
        processed alone."""

    async def next_owners(self, after: Mapping[Priority, str]) -> dict[Priority, str]:
        """Returns an owner for each queue in which images wait: the first one after the given owner by name, or else the first.

        An image waits while its message is in the queue and nobody has claimed it. Images that must be processed alone are left
        out."""

    async def claim_next(self, queue: Priority, owner: str, lease: timedelta) -> Image | None:
        """Claims the owner's oldest waiting image. Returns None if none waits. Concurrent calls get different images."""

    async def renew(self, image_id: UUID, fence: int, lease: timedelta) -> bool:
        """Extends the lease to `lease` from now."""

    async def complete(self, image_id: UUID, fence: int, result: Result) -> Image | None:
        """Stores the result, and sets the status to `completed`. The image is never due again."""

    async def give_back(self, image_id: UUID, fence: int) -> Image | None:
        """Undoes a claim whose worker hasn't begun: the attempt doesn't count. Sets the status to `queued`, due now."""

    async def requeue(self, image_id: UUID, fence: int, due_in: timedelta, error: str, *, outage: bool) -> Image | None:
        """Ends an attempt that had no result: stores the error, and sets the status to `queued`. The image is due after `due_in`.
        With `outage`, the attempt doesn't count against the picture."""

    async def fail(self, image_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None) -> Image | None:
        """Sets the status to `failed`. `error`: how the last attempt ended, if there was one. The image stays due until `finish`,
        so that its message reaches the dead-letter queue."""

    async def finish(self, image_id: UUID, fence: int) -> None:
        """Ends the care for a final image: it is never due again. Does nothing if the image was retried meanwhile."""

    async def retry_failed(self, image_id: UUID) -> Image | None:
        """Sets a failed image back to `queued`, due now, with 0 attempts and the next fence. Returns None if the image hasn't
        failed."""

    async def resolve_add(self, image: Image, due_in: timedelta) -> Image | None:
        """Finds out whether an `add` that ended without an answer has stored the image, and returns the image if so.

        If not, this stores a row with the same id that is marked as deleted, and due after `due_in`. So that `add` can't store the
        image any more, even if the database is still executing it."""

    async def mark_deleted(self, image_id: UUID, owner: str | None, due_in: timedelta) -> Image | None:
        """Hides an upload with its renditions from readers and workers, and frees its idempotency key. Returns all of their rows as
        `get` does. Each stays due until `remove`.

        Returns None if there is no such image, or if it has another owner (None: any owner will do). Of concurrent calls, one
        succeeds."""

    async def remove(self, image_id: UUID) -> None:
        """Deletes a row that is marked as deleted."""

    async def take_due(self, limit: int, hold: timedelta, *, deleted: bool = False) -> list[Image]:
        """Returns the images that have been due for longest, up to `limit`, and makes them due again after `hold`. With `deleted`,
        returns only images that are marked as deleted, else only the others. Concurrent calls get different images.

        An image in `processing` is due because its worker died. It becomes `queued`, and its attempt counts as an outage.
        `claim` can claim the images from now on, because a worker may receive the message before `mark_queued`. `claim_next`
        leaves out those without a message until `hold` is over."""

    async def make_all_due(self) -> int:
        """Makes every unfinished image due now, as if none had a message, and returns how many there are. For a process that is
        alone and starts with an empty queue."""

    async def check(self) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """How much waits: the number of images with each unfinished status, and how many seconds ago the oldest of them was uploaded.
    `overdue_seconds`: how long the most overdue image has been due; 0 if none is. `undelivered_seconds`: the age of the oldest
    event that an enabled webhook is still to get, or 0."""

    images: dict[ImageStatus, int]
    oldest_seconds: dict[ImageStatus, float]
    overdue_seconds: float
    undelivered_seconds: float = 0.0


class Upkeep(Protocol):
    """Cleans up the rows and measures them. Each method is one transaction, except `resolve_add`."""

    async def scan(self, after: UUID | None, limit: int) -> Sequence[Image]:
        """Returns up to `limit` images in the order of their ids, the oldest first, including those that are marked as deleted."""

    async def forget_expired_keys(self, limit: int) -> int:
        """Deletes up to `limit` expired idempotency keys, and returns how many."""

    async def forget_deliveries(self, keep_for: timedelta, limit: int) -> int:
        """Deletes up to `limit` deliveries of events that are older than `keep_for`, and returns how many."""

    async def claim_chore(self, name: str, every: timedelta) -> bool:
        """Returns True to one caller in each period of length `every`, so that one of many workers does the chore.

        If the next time is more than two periods away, it comes from a wrong clock or an earlier setting, and is ignored."""

    async def backlog(self) -> Backlog: ...

    async def now(self) -> datetime:
        """The store's clock."""


class Bucket(StrEnum):
    RAW = "raw-images"
    PROCESSED = "processed-images"


@dataclass(frozen=True, slots=True, kw_only=True)
class Blob:
    """An object, or a part of one, that is open for reading. Each chunk has at most about 64 KiB."""

    size_bytes: int
    chunks: AsyncIterator[bytes]


LINK_SECONDS = 15 * 60


class BlobStore(Protocol):
    """Stores objects by bucket and key. An object exists completely or not at all. Once `put` returns, it survives any crash."""

    async def put(self, bucket: Bucket, key: str, source: Path, content_type: str) -> None:
        """Stores the content of a file. Replaces the object if it exists."""

    async def fetch(self, bucket: Bucket, key: str, target: Path) -> None:
        """Writes the object's content to a file. Raises BlobNotFound."""

    def open(self, bucket: Bucket, key: str, part: range | None = None) -> AbstractAsyncContextManager[Blob]:
        """Opens the object for streaming, so that memory stays small whatever its size. Entering the context raises BlobNotFound.

        `part`: reads only these bytes. They have to be within the object, and at least one."""

    async def delete(self, bucket: Bucket, key: str) -> None:
        """Deletes the object. Does nothing if there is none."""

    def keys(self, bucket: Bucket) -> AsyncGenerator[str, None]:
        """Yields all keys, in the order of their bytes. An object that is stored or deleted meanwhile may be included or not."""

    def link(self, bucket: Bucket, key: str, content_type: str, disposition: str) -> str | None:
        """Returns a presigned URL that anybody can use for LINK_SECONDS, and whose answer has the given type and
        Content-Disposition. Returns None if clients can't reach the store. Makes no request."""

    async def check(self) -> None: ...


class JobQueue(Protocol):
    """Publishes messages. Returns once the broker has stored the message in a queue, and otherwise raises Unavailable within a
    limited time."""

    async def publish(self, job: Job, priority: Priority) -> None: ...

    async def publish_dead(self, image: Image) -> None:
        """Puts a failed image's message into the dead-letter queue, for people who look there. Its headers say why it failed:
        `x-failure-code`, `x-failure-detail`, `x-attempts`, `x-failed-at`, and `x-first-error`, `x-first-error-at`, `x-last-error`,
        `x-last-error-at` of the attempts before."""

    async def depths(self) -> dict[str, int]:
        """The number of messages that wait in each queue: `high`, `normal`, `low` and `dead`. Delivered messages don't count."""

    async def check(self) -> None: ...


class Delivery(Protocol):
    """A message that a worker has received. The worker calls one of `ack`, `requeue` and `reject`, once.

    If it calls none, or the connection is lost before, the broker delivers the message again."""

    @property
    def body(self) -> bytes: ...
    @property
    def request_id(self) -> str | None: ...
    @property
    def priority(self) -> Priority: ...
    @property
    def traceparent(self) -> str | None:
        """The span in which the message was sent, if any."""

    async def ack(self) -> None:
        """Acknowledges the message: the broker forgets it."""

    async def requeue(self) -> None:
        """Returns the message to its queue, for any worker."""

    async def reject(self) -> None:
        """Moves the message to the dead-letter queue."""


class JobSource(Protocol):
    """Receives messages."""

    @property
    def is_receiving(self) -> bool:
        """Whether messages of every priority can arrive now."""

    def deliveries(self, capacity: int) -> AsyncGenerator[Delivery, None]:
        """Yields messages without end, those of each priority in turn. The broker sends at most `capacity` unacknowledged messages
        of each priority. Connects again after an outage.

        Closing the iterator requeues what was received and not yielded. What was yielded can still be acknowledged."""


# How long a cache keeps an entry. So readers never see a status that is older than this, whatever goes wrong.
CACHED_SECONDS = 5


class StatusCache(Protocol):
    """Copies of rows for readers. It may lose entries at any time, and forgets each after CACHED_SECONDS."""

    async def get(self, image_id: UUID) -> Image | None:
        """The image may be marked as deleted."""

    async def version(self, image_id: UUID) -> int:
        """Returns the version that `get` would return, or 0. Reads little, however large the entry is."""

    async def put(self, image: Image) -> None:
        """Never replaces a newer version by an older one."""

    async def check(self) -> None: ...


class StatusNotifier(Protocol):
    """Wakes readers that wait for an image's final state, in every process. Notifications may get lost."""

    async def notify(self, image_id: UUID) -> None: ...

    def subscribe(self, image_id: UUID | None) -> AbstractContextManager[asyncio.Event]:
        """The event is set at each notification of that image, or with None, of any image."""


class RateLimiter(Protocol):
    """Limits how many requests a caller may make in a time."""

    async def admit(self, caller: str) -> None:
        """Counts a request. Raises RateLimited if it is one too many."""


class TokenVerifier(Protocol):
    """Checks access tokens."""

    async def verify(self, token: str) -> Principal:
        """Returns who the token speaks for. Raises Unauthorized, whose detail says what is wrong with the token, or Unavailable if
        the realm's keys could never be fetched."""

    async def check(self) -> None: ...


class Renderer(Protocol):
    """Renders pictures. All code that touches pixels is behind this port."""

    async def render(self, source: Path, target: Path, processing: Processing) -> Rendered:
        """Reads `source`, and writes the processed picture to `target`.

        Raises PictureRefused if the picture is at fault, and RenderInterrupted if the renderer crashed or hung. Other renders go
        on. Any other exception but Unavailable is an error in this program, and says nothing about the picture."""

    async def share(self, source: Path, size: Size, wanted: Sequence[Processing]) -> None:
        """Decodes a still picture once for several renders that follow, if that makes them cheaper. `size`: that of the upright
        picture. Writes beside `source`. If it fails, each render decodes the picture itself, and raises what there is to raise.

        Raises PictureRefused if it takes too long: a render would only take as long again."""


class WebClient(Protocol):
    """Calls addresses that users gave, and keeps them out of this network.

    An address has to begin with `https`, and its host has to be public. That is checked at each connection, for every IP address
    that DNS gives, and the connection goes to one of these. Hosts that an operator has listed may also be private and use `http`.
    Redirects aren't followed."""

    def check(self, url: str) -> None:
        """Raises AddressRefused as far as that can be said without DNS."""

    async def post(self, url: str, headers: Mapping[str, str], body: bytes) -> int:
        """Returns the answer's status, and reads no more of the answer. Sends no headers but these and what HTTP needs.

        Raises AddressRefused, and NoAnswer if there is none within a limited time."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Ports:
    """What `common.wiring.open_ports` opens. Nothing connects before its first use."""

    images: ImageStore
    upkeep: Upkeep
    events: EventLog
    blobs: BlobStore
    queue: JobQueue
    jobs: JobSource
    cache: StatusCache
    notifier: StatusNotifier
    tokens: TokenVerifier
    webhooks: WebhookStore
    web: WebClient
    limiter: RateLimiter | None = None
