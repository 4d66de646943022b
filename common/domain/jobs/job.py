"""A *job* is the work of making one rendition. This module has its states, its tasks, and the rules for retries.

A worker *claims* a job for a limited time, its *lease*, and then makes one *attempt*. Each claim raises the job's
*fence*, a number by which the database refuses the writes of a worker whose claim is out of date.

A job that keeps crashing workers is *quarantined*: a worker runs it alone, so that other jobs don't die with it.
"""

import random
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import StrEnum
from typing import NamedTuple, cast
from uuid import UUID

from common.domain.images.image import NO_PROCESSING, Image, Original, Priority, Upload, readability_checks
from common.domain.images.rendition import AskedBy, Cause, DelayCode, ImageStatus, Remake, Rendition

# A job is quarantined after this many worker crashes in a row. One crash proves nothing: workers crash for many
# reasons.
CRASHES_BEFORE_QUARANTINE = 2
# From this fence on, an owner can retry a rendition only once a minute. Each attempt may leave a file that a deletion
# has to remove, so endless quick retries would make the deletion slow.
THROTTLED_FROM_FENCE = 50
THROTTLED_FOR = timedelta(minutes=1)
# A worker claims so many of a document's jobs at once, and leaves the next ones to any worker.
PAGES_PER_CLAIM = 8
LEASE_ENDED = Cause(DelayCode.WORKER_LOST, "The worker died or lost its connection while it processed the image.")
FILE_DENIED = (
    "The object store can't find the original or a watermark. Workers keep trying for a while. Check the store's nodes."
)
# More doublings of a delay could overflow a timedelta.
_MAX_DOUBLINGS = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class AttemptError:
    """Why an attempt failed, and when it ended (UTC).

    The image's owner can read it, so it names no host, path or secret.
    """

    detail: str
    at: datetime


class JobState(StrEnum):
    """Where a job is until it ends. Clients see the coarser ImageStatus. docs/architecture.md has the diagram."""

    NEW = "new"  # the broker hasn't confirmed its first message
    QUEUED = "queued"  # has a message, so the dispatcher leaves it alone
    OFFERED = "offered"  # may be claimed, but gets a message when it is due: none is confirmed, or it is quarantined
    RUNNING = "running"  # a worker has it until it is due
    DELAYED = "delayed"  # pauses until it is due
    FAILING = "failing"  # has failed, but the broker hasn't confirmed its dead letter


@dataclass(frozen=True, slots=True)
class Render:
    """The task of making a rendition's first picture."""

    processing: str


@dataclass(frozen=True, slots=True)
class Check:
    """The task of proving that a replacement without renditions can be read. See `readability_checks`."""

    processing = "resize:32x32:down|format:webp"  # decodes all frames, and encodes nearly nothing


Task = Render | Remake | Check


class Lane(NamedTuple):
    """A party that gets its own share of the workers.

    An owner has up to three: their own requests, the visitors of their links, and the visitors who ask their sources
    without a signature. So visitors can't delay the owner, and unsigned URLs can't delay links.
    """

    owner: str
    is_linked: bool = False
    is_unsigned: bool = False


class MessageGroup(NamedTuple):
    """The jobs of an image that can share one message.

    Jobs that links ask for form a separate group. Their message may wait long behind other visitors' work, and the
    owner's jobs must not wait with it.
    """

    image_id: UUID
    is_linked: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Job[Known: Original = Original]:
    """The work of making one rendition, with what workers and operators need to know about it.

    Attributes:
        original: The image's file. In a `Job[Upload]` it is the whole upload, with its names and labels. A plain `Job`
            doesn't promise those, because they can take 100 kilobytes and the store reads them only for a first job.
        state: None once the job has ended. Its rendition says how.
        has_others: The image has other jobs too.
        fence: Grows with each claim. A worker's writes carry the fence of its claim, so they fail once another worker
            has claimed the job. Retries and remakes raise it too, so it says nothing about how long a job has waited.
        outages: The number of attempts that failed through no fault of the picture: a service was unavailable, the
            program had an error, or the worker crashed.
        crashes: The number of attempts in a row in which the worker crashed.
        cause_code, tried_by: The `Cause` of `last_error`.
        is_retried: An operator or the owner has retried the failed job, and it hasn't failed since.
        repair_asked_at: When a request last started a remake because the result was lost.
    """

    rendition: Rendition
    original: Known = field(compare=False)
    priority: Priority
    created_at: datetime
    state: JobState | None = field(default=JobState.NEW, compare=False)
    has_others: bool = False
    fence: int = 0
    outages: int = 0
    crashes: int = 0
    first_error: AttemptError | None = None
    last_error: AttemptError | None = None
    cause_code: DelayCode | None = None
    tried_by: str = ""
    is_retried: bool = False
    repair_asked_at: datetime | None = None

    @property
    def id(self) -> UUID:
        return self.rendition.id

    @property
    def image_id(self) -> UUID:
        return self.rendition.image_id

    @property
    def owner(self) -> str:
        return self.rendition.owner

    @property
    def task(self) -> Task:
        if self.rendition.remake:
            return self.rendition.remake
        if self.rendition.processing == NO_PROCESSING:
            return Check()
        return Render(self.rendition.processing)

    @property
    def reads_embedded(self) -> bool:
        """Whether its render also reads what the file says about itself. Only an image's first job does."""
        is_read = isinstance(self.original, Upload) and self.original.embedded is not None
        return self.id == self.image_id and not is_read

    @property
    def is_of_document(self) -> bool:
        """Whether it is one of several jobs of a file with several pages. Such an image may have a thousand."""
        return self.has_others and (self.original.pages or 1) > 1

    @property
    def has_outcome(self) -> bool:
        """Whether the job has completed or failed, so that no worker will claim it."""
        return self.state in (None, JobState.FAILING)

    @property
    def request_id(self) -> str:
        """Logs and messages about the job carry the id of the upload's request."""
        return self.original.request_id

    @property
    def image(self) -> Image | None:
        """The image as readers see it, or None if that has to be read from the store."""
        if self.has_others or not isinstance(self.original, Upload):
            return None
        return Image.of(self.original, [self.rendition], self.priority, self.created_at)

    @property
    def stands_alone(self) -> bool:
        """Whether it is known that the job's image has no other job, and replaces no other image."""
        return isinstance(self.original, Upload) and not (self.has_others or self.original.replaces)

    def with_upload(self, upload: Upload) -> Job[Upload]:
        job: Job = self
        return cast("Job[Upload]", replace(job, original=upload))

    def may_be_retried(self, now: datetime) -> bool:
        return self.rendition.status is ImageStatus.FAILED and not self.is_throttled(now)

    def is_throttled(self, now: datetime) -> bool:
        """Whether the job has had so many attempts that a retry must wait a minute after the last change."""
        return self.fence >= THROTTLED_FROM_FENCE and now - self.rendition.updated_at <= THROTTLED_FOR

    @property
    def queue(self) -> Priority:
        """The queue that the job's message goes to."""
        task = self.task
        return task.priority if isinstance(task, Remake) else self.priority

    @property
    def age_seconds(self) -> float:
        """The time from the upload (by the gateway's clock) to the last change (by the database's)."""
        return max(0.0, (self.rendition.updated_at - self.created_at).total_seconds())

    @property
    def is_quarantined(self) -> bool:
        """Whether a worker must run this job alone, because its image may be what crashes workers."""
        return self.crashes >= CRASHES_BEFORE_QUARANTINE

    @property
    def denied_since(self) -> datetime | None:
        """Since when the object store has reported a file as missing, if that is why the last attempts failed."""
        return self.delayed_since(DelayCode.MISSING_FILE)

    def delayed_since(self, code: DelayCode) -> datetime | None:
        """Returns the time of the last error if its cause has this code, and else None."""
        return self.last_error.at if self.last_error and self.cause_code is code else None

    @property
    def lane(self) -> Lane:
        task = self.task
        is_linked = task.is_for_link if isinstance(task, Remake) else self.rendition.asked_by is AskedBy.LINK
        return Lane(self.owner, is_linked)

    @property
    def message_group(self) -> MessageGroup:
        return MessageGroup(self.image_id, is_linked=self.rendition.asked_by is AskedBy.LINK)

    @property
    def claim_id(self) -> str:
        return f"{self.id}/{self.fence}"

    @property
    def result_key(self) -> str:
        """The key for this attempt's result, which no other attempt uses. Read it from the job that the claim returned.

        The fence isn't enough, because a database that loses a claim in a failover gives out the same fence again. So
        the time of the claim follows it: fence 3 at 14:05:09.000123 gives `ID/3140509000123`. The sweep for orphaned
        files only recognises keys that end in digits.
        """
        return f"{self.id}/{self.fence}{self.rendition.updated_at:%H%M%S%f}"


def new_job[Known: Original](
    original: Known, rendition: Rendition, priority: Priority, created_at: datetime, *, has_others: bool = True
) -> Job[Known]:
    """Returns the job for a rendition that isn't stored yet."""
    return Job(rendition=rendition, original=original, priority=priority, created_at=created_at, has_others=has_others)


def jobs_of(image: Image) -> list[Job]:
    """Returns the jobs to store for a new image. Without renditions it has none, or only a check."""
    renditions = image.renditions or readability_checks(image, image.created_at)
    has_others = len(renditions) > 1
    return [new_job(image, each, image.priority, image.created_at, has_others=has_others) for each in renditions]


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryPolicy:
    """How often a job is tried, and how long it waits in between.

    Attributes:
        max_attempts: A job fails after this many attempts, not counting outages.
        max_outages: It also fails after this many attempts that failed through no fault of the picture.
        max_crashes: It also fails after this many workers in a row have crashed while they processed it.
        waits_for_files: A missing file is worth a retry, because this object store may report a file as missing
            although it exists.
    """

    max_attempts: int = 5
    max_outages: int = 2000
    max_crashes: int = 20
    first_delay: timedelta = timedelta(seconds=1)
    longest_delay: timedelta = timedelta(minutes=5)
    waits_for_files: bool = False

    def gives_up(self, job: Job, *, outage: bool) -> bool:
        """Whether the attempt that has just ended was the last one.

        `outage` says that the attempt failed through no fault of the picture.
        """
        outages = job.outages + 1 if outage else job.outages
        own_failures = job.rendition.attempts - outages
        return own_failures >= self.max_attempts or outages >= self.max_outages or job.crashes >= self.max_crashes

    def delay(self, job: Job) -> timedelta:
        """How long to wait before the next attempt.

        Exponential backoff with full jitter: uniform between 0 and min(longest, first · 2ⁿ⁻¹).
        Source: M. Brooker, "Exponential Backoff And Jitter", AWS Architecture Blog, 2015.
        """
        doublings = min(max(job.rendition.attempts - 1, 0), _MAX_DOUBLINGS)
        factor: int = 2**doublings
        return self.delay_up_to(self.first_delay * factor)

    def delay_up_to(self, ceiling: timedelta) -> timedelta:
        """Returns a random delay below the ceiling, and below `longest_delay`."""
        return min(self.longest_delay, ceiling) * random.random()  # noqa: S311 - spreads load, guards nothing
