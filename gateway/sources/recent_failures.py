"""Decides how long a gateway remembers a failure, and what visitors get.

A purge makes it forget (see records.py).
"""

import time
from typing import NamedTuple

from common.domain.images.rendition import Failure, FailureCode
from common.domain.sources.source import NO_PICTURE, Source
from common.errors import (
    FileWithheld,
    ImageNotFound,
    ImageProcessorError,
    OriginFailed,
    OriginRefused,
    TooLarge,
    UnsupportedMedia,
)

# How long the gateway remembers that the origin has no picture at a path, unless `max_age` is less.
MISSING_SECONDS = 60
# How long it remembers any other failure.
FAILURE_SECONDS = 5


class RecentFailure[Reason](NamedTuple):
    """A failure that is remembered for a while.

    `until` is by the monotonic clock.
    """

    reason: Reason
    until: float

    @property
    def is_current(self) -> bool:
        return time.monotonic() < self.until


PathFailure = RecentFailure[ImageProcessorError]


def path_failure(source: Source, error: ImageProcessorError, *, is_brief: bool) -> PathFailure:
    """Returns what to remember of a path's error, as visitors get it.

    `is_brief`: for FAILURE_SECONDS at most.
    """
    shown = _for_visitors(source, error) if isinstance(error, OriginRefused) else error
    missing_seconds = min(MISSING_SECONDS, source.max_age_seconds)
    if isinstance(error, ImageNotFound):
        seconds = missing_seconds
    elif isinstance(shown, ImageNotFound | TooLarge):
        seconds = max(missing_seconds, FAILURE_SECONDS)
    else:
        seconds = FAILURE_SECONDS
    if is_brief:
        seconds = min(seconds, FAILURE_SECONDS)
    return RecentFailure(unraised(shown), time.monotonic() + seconds)


def render_failure(source: Source, failure: Failure) -> RecentFailure[Failure]:
    """Returns what to remember of a worker's failure.

    It is remembered for some seconds, or for `max_age` if it ran into the time limit.
    """
    seconds = FAILURE_SECONDS
    if failure.code is FailureCode.TIME_LIMIT:
        seconds = max(seconds, source.max_age_seconds)
    return RecentFailure(failure, time.monotonic() + seconds)


def unraised(error: ImageProcessorError) -> ImageProcessorError:
    """Returns a new error of the same kind.

    An error that was raised keeps its traceback in memory.
    """
    if isinstance(error, UnsupportedMedia):
        return UnsupportedMedia(error.detail, needs_opt_in=error.needs_opt_in)
    return type(error)(error.reason if isinstance(error, OriginFailed) else error.detail)


def _for_visitors(source: Source, error: OriginRefused) -> ImageProcessorError:
    """Returns the error for a path without a copy.

    S3 responds 403 for a missing file, unless the reader may list the bucket.
    """
    if error.kind == "denied":
        return OriginFailed(error.reason)
    if error.kind == "403" or source.fallback is not None:
        return FileWithheld(NO_PICTURE)
    if error.kind == "html":
        return UnsupportedMedia("The origin has a web page at this path, not a picture.")
    if error.kind == "empty":
        return UnsupportedMedia("The origin's file is empty.")
    return OriginFailed(error.reason)
