"""The ports: what the use cases need from other services, and what every adapter in common/adapters promises.

Any method may raise `Unavailable` if the service behind it doesn't answer in time. A library's own exception comes through only if
it shows a bug in this program. `check()` returns if the service can do its work now. Otherwise it raises `Unavailable` or
`NotMigrated`, or `WrongConfiguration` if only an operator can correct the cause.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Protocol
from uuid import UUID

from common.domain.image import Image, Principal, Priority, Rendered
from common.domain.message import Job
from common.domain.processing import Processing
from common.domain.webhook import WebhookStore
from common.formats import Size
from common.ports.event_log import EventLog
from common.ports.image_store import ImageStore, Upkeep


class Bucket(StrEnum):
    RAW = "raw-images"
    PROCESSED = "processed-images"


@dataclass(frozen=True, slots=True, kw_only=True)
class Blob:
    """An object, or a part of one, that is open for reading. Each chunk has at most about 64 KiB."""

    size_bytes: int
    chunks: AsyncIterator[bytes]


CHUNK_BYTES = 64 * 1024
LINK_SECONDS = 15 * 60


class BlobStore(Protocol):
    """Stores objects by bucket and key. An object exists completely or not at all. Once `put` returns, it survives any crash."""

    async def put(self, bucket: Bucket, key: str, source: Path, content_type: str) -> None:
        """Stores the content of a file. Replaces the object if it exists."""

    async def fetch(self, bucket: Bucket, key: str, target: Path) -> None:
        """Writes the object's content to a file. Raises BlobNotFound."""

    def open(
        self, bucket: Bucket, key: str, part: range | None = None, read_bytes: int = CHUNK_BYTES
    ) -> AbstractAsyncContextManager[Blob]:
        """Opens the object for streaming, so that memory stays small whatever its size. Entering the context raises BlobNotFound.

        `part`: reads only these bytes. They have to be within the object, and at least one.
        `read_bytes`: how much is read at a time, and stays in memory until it is used."""

    async def delete(self, bucket: Bucket, key: str) -> None:
        """Deletes the object. Does nothing if there is none."""

    def keys(self, bucket: Bucket, folder: str = "") -> AsyncGenerator[str, None]:
        """Yields all keys, in the order of their bytes. An object that is stored or deleted meanwhile may be included or not.

        `folder`: yields only keys that begin with this and a slash, and doesn't read the others."""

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

    async def render(self, source: Path, target: Path, processing: Processing, owner: str) -> Rendered:
        """Reads `source`, and writes the processed picture to `target`. Pictures of different owners never share any memory.

        Raises PictureRefused if the picture is at fault, and RenderInterrupted if the renderer crashed or hung. Other renders go
        on. Any other exception but Unavailable is an error in this program, and says nothing about the picture."""

    async def share(self, source: Path, size: Size, wanted: Sequence[Processing], owner: str) -> None:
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

    async def post(self, url: str, headers: Mapping[str, str], body: bytes, owner: str) -> int:
        """Returns the answer's status, and reads no more of the answer. Sends no headers but these and what HTTP needs.

        `owner`: who gave the address. A server that takes much computing delays only this owner's calls.
        Raises AddressRefused, and NoAnswer if there is none within a limited time. A DNS lookup or TLS handshake ends first."""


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
