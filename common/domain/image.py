"""The domain: images, their statuses, who may see them, and when they are tried again. No I/O and no clock."""

import random
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import StrEnum
from uuid import UUID

from common.domain.event import Event as Event
from common.domain.event import EventType as EventType
from common.domain.principal import Principal as Principal
from common.domain.rendition import FINAL as FINAL
from common.domain.rendition import AskedBy as AskedBy
from common.domain.rendition import Failure as Failure
from common.domain.rendition import FailureCode as FailureCode
from common.domain.rendition import ImageStatus as ImageStatus
from common.domain.rendition import Rendered as Rendered
from common.domain.rendition import Result as Result

# After this many deaths of workers in a row, an image is processed alone. One death proves nothing: workers die for many reasons.
DEATHS_BEFORE_ALONE = 2
# From this fence on, an owner can retry a rendition only once a minute: deleting it has to remove what each attempt left behind.
MANY_ATTEMPTS = 50
LEASE_ENDED = "The worker died or lost its connection while it processed the image."
# The name of a rendition that was asked for without one.
DEFAULT_NAME = "default"


class Priority(StrEnum):
    HIGH = "high"
    NORMAL = "normal"
    LOW = "low"


@dataclass(frozen=True, slots=True, kw_only=True)
class AttemptError:
    """Why an attempt failed, for operators, and when it ended (UTC)."""

    detail: str
    at: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class Image:
    """One row: an upload, and a picture that is made from it, called a rendition.

    Each further rendition of the upload is a row of its own, which repeats what the upload's row says of the file. Its `upload_id`
    is the id of that row. The upload's row has none, but `has_more` if there are further renditions. Its `names` say which name
    means which processing, in the order in which they were given. Without any, `default` means its own.
    `rows`: for readers, all rows that they can see, the upload's first (see `as_whole`).

    `width` and `height` are those of the upright picture, in pixels. `frames`: how many the file has; 0 if that isn't known. Times
    are UTC.
    `expected_bytes`: how large the result may become.
    `fence` grows with each claim and never goes back. A worker's writes carry the fence of its claim, so they fail once another
    worker has claimed the image.
    `attempts` counts how often the image was tried since its upload, or since an operator last retried it. `outages` of them ended
    without being the picture's fault: a service was away, the program had an error, or the worker died. `first_error` and
    `last_error` say how attempts ended. `deaths` counts the workers in a row that died while they processed it.
    `traceparent` identifies the trace of the upload (W3C Trace Context).
    `version` grows with each change that readers can see. Readers don't find an image that is `deleted`."""

    id: UUID
    owner: str
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    processing: str
    priority: Priority
    created_at: datetime
    updated_at: datetime
    request_id: str
    traceparent: str | None = None
    status: ImageStatus = ImageStatus.UPLOADED
    fence: int = 0
    attempts: int = 0
    outages: int = 0
    deaths: int = 0
    first_error: AttemptError | None = None
    last_error: AttemptError | None = None
    version: int = 1
    failure: Failure | None = None
    result: Result | None = None
    completed_at: datetime | None = None
    deleted: bool = False
    frames: int = 1
    expected_bytes: int = 0
    upload_id: UUID | None = None
    has_more: bool = False
    asked_by: AskedBy = AskedBy.UPLOAD
    names: dict[str, str] = field(default_factory=dict, hash=False)
    rows: tuple["Image", ...] = ()

    @property
    def image_id(self) -> UUID:
        """The id by which clients know the upload."""
        return self.upload_id or self.id

    def as_whole(self, further: Sequence["Image"]) -> "Image":
        """Returns the upload's row as readers see it, together with its further renditions.

        Status, failure and time of completion are those of all renditions that the upload asked for. Attempts and result stay those
        of the first."""
        asked = [self, *(each for each in further if each.asked_by is AskedBy.UPLOAD)]
        status = ImageStatus.of_all(each.status for each in asked)
        failures = [each.failure for each in asked if each.failure] if status is ImageStatus.FAILED else []
        return replace(
            self,
            status=status,
            failure=failures[0] if failures else None,
            completed_at=max(each.updated_at for each in asked) if status is ImageStatus.COMPLETED else None,
            updated_at=max(each.updated_at for each in (self, *further)),
            version=self.version + sum(each.version for each in further),
            rows=(self, *further),
        )

    def named(self) -> dict[str, "Image"]:
        """Returns the renditions by their names."""
        made = {each.processing: each for each in self.rows or (self,)}
        names = self.names or {DEFAULT_NAME: self.processing}
        return {name: made[processing] for name, processing in names.items() if processing in made}

    def may_be_retried(self, now: datetime) -> bool:
        return self.status is ImageStatus.FAILED and (self.fence < MANY_ATTEMPTS or now - self.updated_at > timedelta(minutes=1))

    @property
    def is_tried_alone(self) -> bool:
        """Whether a worker processes nothing else meanwhile, because this image may be what kills workers."""
        return self.deaths >= DEATHS_BEFORE_ALONE

    @property
    def message_group(self) -> tuple[UUID, bool]:
        """The renditions of one group need only one message. Those that links asked for are a group of their own, because a
        stranger can keep their message waiting."""
        return self.image_id, self.asked_by is AskedBy.LINK

    @property
    def raw_key(self) -> str:
        """The upload's key in the raw bucket."""
        return str(self.image_id)

    @property
    def result_key(self) -> str:
        """The key of this attempt's result. It contains the fence, so a late worker can't overwrite another one's result."""
        return f"{self.id}/{self.fence}"

    @property
    def rendition_count(self) -> int:
        """Two names for the same processing share a row, and count as two."""
        return max(1, len(self.rows), len(self.names))

    @property
    def result_keys(self) -> list[str]:
        """Every key under which an attempt may have stored a result."""
        return [f"{self.id}/{fence}" for fence in range(1, self.fence + 1)]


@dataclass(frozen=True, slots=True, kw_only=True)
class IdempotencyKey:
    """`text` is the key that the caller chose. `fingerprint` identifies the upload that it was used for."""

    text: str
    fingerprint: str


# A rendition takes about this much in the database, however small its picture is. An owner's first ones don't count for that.
RENDITION_BYTES, FREE_RENDITIONS = 8192, 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class Usage:
    """What an owner has stored: how many images, and the bytes of their originals and results together."""

    images: int
    stored_bytes: int

    @classmethod
    def of(cls, *, images: int, renditions: int, picture_bytes: int) -> "Usage":
        """Very many tiny or failed renditions count for their rows instead, so that a quota also protects the database."""
        return cls(images=images, stored_bytes=max(picture_bytes, RENDITION_BYTES * (renditions - FREE_RENDITIONS)))


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryPolicy:
    """How often an image is tried, and how long it waits in between.

    An image fails after `max_attempts` attempts of its own, after `max_outages` that weren't its fault, or after `max_deaths`
    workers in a row have died while they processed it, nearly always alone."""

    max_attempts: int = 5
    max_outages: int = 2000
    max_deaths: int = 20
    first_delay: timedelta = timedelta(seconds=1)
    longest_delay: timedelta = timedelta(minutes=5)

    def gives_up(self, image: Image, *, outage: bool) -> bool:
        """Whether the attempt that has just ended was the last one. `outage`: that attempt wasn't the picture's fault."""
        outages = image.outages + outage
        own = image.attempts - outages
        return own >= self.max_attempts or outages >= self.max_outages or image.deaths >= self.max_deaths

    def delay(self, image: Image) -> timedelta:
        """How long to wait before the next attempt.

        Exponential backoff with full jitter: uniform between 0 and min(longest, first · 2ⁿ⁻¹).
        Source: M. Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015."""
        factor: int = 2 ** min(max(image.attempts - 1, 0), 30)
        ceiling = min(self.longest_delay, self.first_delay * factor)
        return ceiling * random.random()  # noqa: S311 - spreads load, guards nothing
