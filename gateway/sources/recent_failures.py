"""Remembers why a path has no picture, so that a broken `<img>` neither asks the origin nor spends the budget each time."""

import math
import time
from collections.abc import Collection, Hashable
from typing import NamedTuple
from uuid import UUID

from common.domain.cache_tags import key_digest
from common.domain.image import Upload
from common.domain.rendition import Failure, FailureCode
from common.domain.source import NO_PICTURE, SourcePath
from common.errors import ImageNotFound, ImageProcessorError, OriginFailed, OriginRefused, TooLarge, UnsupportedMedia
from common.ports import Ports
from common.ports.variant_store import PURGES_KEPT
from common.ports.work_limits import WorkLimits
from common.runtime.cache import Cache
from gateway.sources.unsigned_budget import Visitor

# How long the gateway remembers that the origin has no picture at a path, unless `max_age` is less.
MISSING_SECONDS = 60
# How long it remembers any other failure.
FAILURE_SECONDS = 5
# For each cache by path. An entry takes up to 4 KiB.
MAX_PATHS = 4096
# How long a failure is used before the gateway checks whether another gateway has purged its path.
UNCHECKED_SECONDS = 3.0


class _Failure(NamedTuple):
    """A remembered failure. It doesn't hold the exception, which would keep its traceback in memory.

    `since`, when the origin was asked, and `until` are by the monotonic clock."""

    kind: type[ImageProcessorError]
    detail: str
    since: float
    until: float


async def was_purged(ports: Ports, owner: str, key: str, since: float) -> bool:
    """Returns whether the owner's key was purged since that time, by the monotonic clock. Raises Unavailable."""
    age = await ports.variants.purge_age(key_digest(owner, key))
    # The clock is read after the query, so a slow query can't hide a purge.
    return age is not None and age.total_seconds() <= time.monotonic() - since


class RecentPurges:
    """Tells whether a purge has cleared a remembered failure. Only requests that would get such a failure cause a query."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._ports, self._limits = ports, limits
        self._unpurged: Cache[tuple[str, float], bool] = Cache(MAX_PATHS, UNCHECKED_SECONDS)

    async def has_any(self, owner: str, key: str, since: float, account: str) -> bool:
        """Returns whether the owner's key may have been purged since that time, by the monotonic clock. Raises Unavailable."""
        seconds, digest = time.monotonic() - since, key_digest(owner, key)
        if seconds < UNCHECKED_SECONDS or self._unpurged.get((digest, since)):
            return False
        async with self._limits.reads.slot(account):
            if seconds > PURGES_KEPT.total_seconds() or await was_purged(self._ports, owner, key, since):
                return True
        self._unpurged.put((digest, since), True)
        return False


class RecentFailures:
    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._purges = RecentPurges(ports, limits)
        self._failures: Cache[SourcePath, _Failure] = Cache(MAX_PATHS, MISSING_SECONDS)

    def remember(
        self, source_path: SourcePath, error: ImageProcessorError, since: float, *, is_brief: bool = False
    ) -> ImageProcessorError:
        """Remembers a path's failure, and returns the error that visitors get. `is_brief`: for FAILURE_SECONDS at most."""
        shown = _for_visitors(source_path, error) if isinstance(error, OriginRefused) else error
        seconds = min(MISSING_SECONDS, source_path.source.max_age_seconds) if isinstance(shown, ImageNotFound | TooLarge) else 0
        if not isinstance(error, ImageNotFound):
            seconds = max(seconds, FAILURE_SECONDS)
        if is_brief:
            seconds = min(seconds, FAILURE_SECONDS)
        self._failures.put(source_path, _Failure(type(shown), shown.detail, since, time.monotonic() + seconds))
        return shown

    async def of(self, source_path: SourcePath, account: str) -> ImageProcessorError | None:
        """Returns the path's recent failure, unless it has none or was purged since."""
        failure = self._failures.get(source_path)
        if failure is None or time.monotonic() >= failure.until:
            return None
        if await self._purges.has_any(source_path.source.owner, source_path.key, failure.since, account):
            self.forget(source_path)
            return None
        return failure.kind(failure.detail)

    def forget(self, source_path: SourcePath) -> None:
        self._failures.discard(source_path)

    def forget_all(self, paths: Collection[SourcePath]) -> None:
        """Forgets the failures of these plain paths, in any spelling and with any query."""
        self._failures.discard_if(lambda each: each.plain in paths)


class RenderFailures:
    """Remembers what workers couldn't do with an image: for some seconds, or for `max_age` if it ran into the time limit."""

    def __init__(self, ports: Ports, limits: WorkLimits) -> None:
        self._purges = RecentPurges(ports, limits)
        # Each with the times from which and until which it counts, by the monotonic clock.
        self._failures: Cache[tuple[UUID, Hashable], tuple[Failure, float, float]] = Cache(MAX_PATHS, math.inf)

    def remember(self, upload: Upload, visitor: Visitor, task: Hashable, failure: Failure, since: float) -> None:
        seconds = max(FAILURE_SECONDS, visitor.source.max_age_seconds if failure.code is FailureCode.TIME_LIMIT else 0)
        self._failures.put((upload.id, task), (failure, since, time.monotonic() + seconds))

    async def of(self, upload: Upload, visitor: Visitor, task: Hashable) -> Failure | None:
        """Returns the task's recent failure, unless the image was purged since."""
        failure, since, until = self._failures.get((upload.id, task)) or (None, 0, 0)
        if time.monotonic() < until and not await self._purges.has_any(upload.owner, upload.key or "", since, visitor.account):
            return failure
        self._failures.discard((upload.id, task))
        return None

    def forget(self, image_ids: Collection[UUID]) -> None:
        self._failures.discard_if(lambda each: each[0] in image_ids)


def _for_visitors(source_path: SourcePath, error: OriginRefused) -> ImageProcessorError:
    """S3 responds 403 for a missing file, unless the reader may list the bucket."""
    if error.kind == "403" or source_path.source.fallback is not None:
        return ImageNotFound(NO_PICTURE)
    if error.kind == "html":
        return UnsupportedMedia("The origin has a web page at this path, not a picture.")
    if error.kind == "empty":
        return UnsupportedMedia("The origin's file is empty.")
    return OriginFailed(error.reason)
