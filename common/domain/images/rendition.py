"""A *rendition* is a picture that is made from an image. It has a status, and ends with a result or a failure.

Its *job* is the work of making it, and an *attempt* is one worker's try at that job. See jobs/job.py.

A *remake* renders a completed rendition again (see remake.py). A *name*, such as `thumb`, is how an owner refers to a
rendition. Renditions that only links have asked for have no name.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from datetime import datetime
from enum import StrEnum
from uuid import UUID

from common.domain.images.embedded import Embedded


class ImageStatus(StrEnum):
    """An image is `uploaded` once it is safe, `queued` once the broker has its message, then `processing`, and \
at last `completed`
    or `failed`."""

    UPLOADED = "uploaded"
    QUEUED = "queued"
    PROCESSING = "processing"
    COMPLETED = "completed"
    FAILED = "failed"

    @property
    def is_final(self) -> bool:
        return self in (ImageStatus.COMPLETED, ImageStatus.FAILED)

    @classmethod
    def of_all(cls, statuses: Iterable[ImageStatus]) -> ImageStatus:
        """Returns the status of several renditions taken together.

        The result is final only when every status is, and `failed` if any of them then is. Until then, it is
        `processing` as soon as work on any rendition has begun.
        """
        distinct = set(statuses)
        if distinct == {cls.COMPLETED}:
            return cls.COMPLETED
        if distinct <= {cls.COMPLETED, cls.FAILED}:
            return cls.FAILED
        if distinct & {cls.PROCESSING, cls.COMPLETED, cls.FAILED}:
            return cls.PROCESSING
        return cls.QUEUED if cls.QUEUED in distinct else cls.UPLOADED


class Priority(StrEnum):
    HIGH = "high"
    NORMAL = "normal"
    LOW = "low"


class AskedBy(StrEnum):
    """What asked for a rendition first: the upload itself, a later request that gave it a name, or a link, \
which gives none."""

    UPLOAD = "upload"
    NAME = "name"
    LINK = "link"


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """The size of a file's upright picture in pixels. For a PDF, that is one page at 96 dpi.

    Attributes:
        pages: A PDF's number of pages.
        duration: A video's length in seconds.
        cpu_seconds: What measuring cost. Only a worker's reply has it.
    """

    width: int
    height: int
    pages: int | None
    duration: float | None = None
    cpu_seconds: float | None = field(default=None, compare=False)


class FailureCode(StrEnum):
    """`error.code` of a failed image; part of the HTTP contract."""

    CORRUPT_IMAGE = "corrupt-image"
    LIMIT_EXCEEDED = "limit-exceeded"
    TIME_LIMIT = "time-limit"
    MEMORY_LIMIT = "memory-limit"
    ATTEMPTS_EXHAUSTED = "attempts-exhausted"
    SOURCE_MISSING = "source-missing"
    MISSING_FONT = "missing-font"
    MISSING_EXTRA = "missing-extra"
    CANCELLED = "cancelled"


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """Why a picture couldn't be made. The database doesn't store `mark_id`, `cpu_seconds` and `lacking`.

    Attributes:
        mark_id: The watermark whose file is to blame, if any.
        cpu_seconds: What the attempt cost. Only a worker's reply has it.
        lacking: An ability, such as a plugin, that this worker lacks. The job can be passed on to a worker that has it.
        is_unreadable: A remake couldn't read its original or watermark, which may still be in the store.
    """

    code: FailureCode
    detail: str
    mark_id: UUID | None = None
    cpu_seconds: float | None = field(default=None, compare=False)
    lacking: str | None = field(default=None, compare=False)
    is_unreadable: bool = False


class DelayCode(StrEnum):
    """`delay.code` of an image that pauses; part of the HTTP contract."""

    OUTAGE = "outage"
    MISSING_FILE = "missing-file"
    UNREADABLE_FILE = "unreadable-file"
    ARCHIVED_FILE = "archived-file"
    PASSED_ON = "passed-on"
    UNFIT_WORKER = "unfit-worker"
    MISSING_ABILITY = "missing-ability"
    OTHER_RENDITION = "other-rendition"
    WORKER_LOST = "worker-lost"
    PROGRAM_ERROR = "program-error"
    ATTEMPT_FAILED = "attempt-failed"


@dataclass(frozen=True, slots=True)
class Cause:
    """Why an attempt had no result.

    Attributes:
        detail: The image's owner can read it, so it names no host, path or secret.
        tried_by: The kinds of workers that lacked an ability and passed the job on, with spaces between them.
        since: When the cause began, if an earlier attempt had it too.
    """

    code: DelayCode
    detail: str
    tried_by: str = ""
    since: datetime | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Delay:
    """Why a job pauses before a retry, as a code and in words for its owner, and when the pause ends (UTC)."""

    code: DelayCode
    reason: str
    until: datetime


CANCELLATION = Failure(
    code=FailureCode.CANCELLED, detail="An admin has cancelled this job. Retry the image to process it."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class PictureFile:
    """A processed picture: its size in bytes, its SHA-256 in hex, and its width and height in pixels.

    `color` (its mean colour as `#rrggbb`) and `thumbhash` (in base64) are what a page shows while the picture loads.
    """

    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    color: str | None = None
    thumbhash: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendered(PictureFile):
    """A picture that was just made. `embedded` is what its original says about itself, if that was asked for."""

    embedded: Embedded | None = None

    def stored_as(self, key: str) -> Result:
        return Result(key=key, **{each.name: getattr(self, each.name) for each in fields(PictureFile)})


@dataclass(frozen=True, slots=True, kw_only=True)
class Result(PictureFile):
    """A processed picture that is stored: `key` in the processed bucket."""

    key: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Remake:
    """A request to render a completed rendition again.

    Attributes:
        name: The name that the request was for. If `processing` is new, only this name gets the new picture.
        is_for_link: A link's visitor has started the remake, so it counts in the visitors' share of the workers.
        reserved_bytes: The bytes that count in the owner's quota until the remake ends.
    """

    processing: str
    priority: Priority
    name: str | None = None
    status: ImageStatus = ImageStatus.QUEUED
    is_for_link: bool = False
    reserved_bytes: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendition:
    """One picture of an image, with all that it takes to describe or send it. Times are UTC.

    Attributes:
        owner, filename: The image's owner and file name.
        processing: A canonical text. An image has at most one rendition for each.
        attempts: The number of attempts since the rendition was asked for, or last retried.
        expected_bytes: How large a new rendition's result may become. A store counts this towards the quota, and
            needn't return it.
        is_legacy: An earlier release added the rendition. That release chose the format and quality for `format:auto`
            by other rules, so links may know the rendition under another processing than today's.
        version: Grows with each change that readers can see, except the end of a `delay`.
        remake: The remake that is waiting or running, if any.
        remake_failure: Why the last remake failed.
        remade_at: When a remake made the present result.
    """

    id: UUID
    image_id: UUID
    owner: str
    filename: str
    processing: str
    updated_at: datetime
    asked_by: AskedBy = AskedBy.UPLOAD
    status: ImageStatus = ImageStatus.UPLOADED
    attempts: int = 0
    expected_bytes: int = 0
    is_legacy: bool = False
    version: int = 1
    failure: Failure | None = None
    result: Result | None = None
    completed_at: datetime | None = None
    remake: Remake | None = None
    remake_failure: Failure | None = None
    remade_at: datetime | None = None
    delay: Delay | None = field(default=None, compare=False)

    @property
    def made_at(self) -> datetime | None:
        """When the present result was made, or None if there is none yet."""
        return self.remade_at or self.completed_at

    @property
    def awaits_new_steps(self) -> bool:
        """Whether a remake is under way that has another processing."""
        return self.remake is not None and self.remake.processing != self.processing

    def is_remaking(self, name: str) -> bool:
        """Whether a remake will give this name a new picture."""
        if self.remake is None:
            return False
        return self.remake.name == name or not self.awaits_new_steps

    def next_steps(self, name: str) -> str:
        """Returns the steps that this name has once its remake, if any, has ended."""
        return self.remake.processing if self.remake and self.is_remaking(name) else self.processing

    @property
    def is_first(self) -> bool:
        """Whether this is the first rendition that the upload asked for, which has the image's id."""
        return self.id == self.image_id
