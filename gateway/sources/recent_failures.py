"""How long a failure is remembered, so that a broken `<img>` neither asks the origin nor spends the budget each time."""

import time
from dataclasses import dataclass
from typing import Generic, TypeVar

from common.domain.cache_tags import key_digest
from common.domain.rendition import Failure, FailureCode
from common.domain.source import NO_PICTURE, Source
from common.errors import ImageNotFound, ImageProcessorError, OriginFailed, OriginRefused, TooLarge, UnsupportedMedia
from common.ports import Ports
from common.ports.variant_store import PURGES_KEPT
from common.ports.work_limits import WorkLimits

Reason = TypeVar("Reason")

# How long the gateway remembers that the origin has no picture at a path, unless `max_age` is less.
MISSING_SECONDS = 60
# How long it remembers any other failure.
FAILURE_SECONDS = 5
# How long a failure is used before the gateway checks whether another gateway has purged its path.
UNCHECKED_SECONDS = 3.0


@dataclass(slots=True)
class RecentFailure(Generic[Reason]):
    """A failure of work that began at `since`. All times are by the monotonic clock."""

    reason: Reason
    since: float
    until: float
    checked_at: float = 0

    async def still_holds(self, ports: Ports, limits: WorkLimits, owner: str, key: str, account: str) -> bool:
        """Returns whether the failure has neither expired nor been purged. Raises Unavailable."""
        now = time.monotonic()
        if now < self.until and now - max(self.since, self.checked_at) >= UNCHECKED_SECONDS:
            async with limits.reads.slot(account):
                if now - self.since > PURGES_KEPT.total_seconds() or await was_purged(ports, owner, key, self.since):
                    self.until = 0
            self.checked_at = now
        return now < self.until


async def was_purged(ports: Ports, owner: str, key: str, since: float) -> bool:
    """Returns whether the owner's key was purged since that time, by the monotonic clock. Raises Unavailable."""
    age = await ports.variants.purge_age(key_digest(owner, key))
    # The clock is read after the query, so a slow query can't hide a purge.
    return age is not None and age.total_seconds() <= time.monotonic() - since


def path_failure(source: Source, error: ImageProcessorError, since: float, *, is_brief: bool) -> RecentFailure[ImageProcessorError]:
    """Returns what to remember of a path's error, as visitors get it. `is_brief`: for FAILURE_SECONDS at most."""
    shown = _for_visitors(source, error) if isinstance(error, OriginRefused) else error
    seconds = min(MISSING_SECONDS, source.max_age_seconds) if isinstance(shown, ImageNotFound | TooLarge) else 0
    if not isinstance(error, ImageNotFound):
        seconds = max(seconds, FAILURE_SECONDS)
    return RecentFailure(unraised(shown), since, time.monotonic() + (min(seconds, FAILURE_SECONDS) if is_brief else seconds))


def render_failure(source: Source, failure: Failure, since: float) -> RecentFailure[Failure]:
    """Returns what to remember of a worker's failure: for some seconds, or for `max_age` if it ran into the time limit."""
    seconds = max(FAILURE_SECONDS, source.max_age_seconds if failure.code is FailureCode.TIME_LIMIT else 0)
    return RecentFailure(failure, since, time.monotonic() + seconds)


def unraised(error: ImageProcessorError) -> ImageProcessorError:
    """Returns a new error of the same kind. One that was raised keeps its traceback in memory."""
    return type(error)(error.reason if isinstance(error, OriginFailed) else error.detail)


def _for_visitors(source: Source, error: OriginRefused) -> ImageProcessorError:
    """S3 responds 403 for a missing file, unless the reader may list the bucket."""
    if error.kind == "403" or source.fallback is not None:
        return ImageNotFound(NO_PICTURE)
    if error.kind == "html":
        return UnsupportedMedia("The origin has a web page at this path, not a picture.")
    if error.kind == "empty":
        return UnsupportedMedia("The origin's file is empty.")
    return OriginFailed(error.reason)
