"""Decides what an error in an attempt means for its job: it fails, is retried, is postponed or is released.

This only decides. end_attempt.py records the outcome.
"""

import asyncio
from dataclasses import dataclass
from enum import Enum, auto

from common.domain.images.rendition import Cause, DelayCode, Failure, FailureCode
from common.errors import (
    Archived,
    BlobNotFound,
    Full,
    InvalidProcessing,
    OriginalDeleted,
    PassedOn,
    PictureRefused,
    RemakePending,
    RenderInterrupted,
    Unavailable,
    Unreadable,
)
from common.observability.telemetry import PROGRAM_ERROR

_FILE_IS_GONE = "The uploaded file is gone from the store. Upload it again."
_OUR_BUG = (
    "An error in the service keeps it from processing this picture. The picture is not to blame. Tell the operator."
)


class Blame(Enum):
    """Whose fault an error is. Only the picture's own faults use up its attempts."""

    PICTURE = auto()
    SERVICE = auto()
    PROGRAM = auto()


@dataclass(frozen=True, slots=True)
class Fail:
    """No further attempt would help.

    Attributes:
        lacks_file: The store denied having a file. A degraded cluster may do so wrongly, so the job may wait first.
    """

    failure: Failure
    lacks_file: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Retry:
    """The job gets another attempt after a pause, unless it has had too many.

    Attributes:
        failure: What the job ends with if this was its last attempt.
        label: The cause's name in the metrics.
        reason: What the log says about an outage. Unlike the cause, it may name a host.
    """

    blame: Blame
    cause: Cause
    failure: Failure
    label: str
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Postpone:
    """The job waits for something that it needs. The attempt doesn't count."""

    cause: Cause


@dataclass(frozen=True, slots=True)
class PostponeForPeer:
    """The job waits for a worker that has the font, extra or plugin which this one lacks."""

    error: PassedOn


@dataclass(frozen=True, slots=True)
class PostponeUntilReadable:
    """The job waits for a file that the store has, but can't deliver now."""

    error: Unreadable | Archived


@dataclass(frozen=True, slots=True)
class Release:
    """The worker is stopping, so any other may claim the job at once."""


Outcome = Fail | Retry | Postpone | PostponeForPeer | PostponeUntilReadable | Release


def outcome_of(error: BaseException) -> Outcome:
    """Returns what becomes of the job whose attempt has raised this error."""
    match error:
        case PictureRefused():
            failure = Failure(code=error.failure_code, detail=error.detail)
            return Fail(failure, lacks_file=isinstance(error.__cause__, BlobNotFound))
        case BlobNotFound():
            return Fail(Failure(code=FailureCode.SOURCE_MISSING, detail=_FILE_IS_GONE), lacks_file=True)
        case OriginalDeleted():  # an earlier release has queued the job
            return Fail(Failure(code=FailureCode.SOURCE_MISSING, detail=error.detail))
        case RenderInterrupted():
            return _retry_after_interruption(error)
        case PassedOn():
            return PostponeForPeer(error)
        case InvalidProcessing():
            detail = f"A worker lacks a plugin, or is too old for {error.step_with_arguments or 'a step'}."
            return Postpone(Cause(DelayCode.MISSING_ABILITY, detail))
        case RemakePending():
            return Postpone(Cause(DelayCode.OTHER_RENDITION, error.reason))
        case Unreadable() | Archived():
            return PostponeUntilReadable(error)
        case Unavailable() if error.lacking:
            return Postpone(Cause(DelayCode.MISSING_ABILITY, error.reason))
        case Unavailable():
            return _retry_after_outage(error)
        case asyncio.CancelledError():
            return Release()
        case _:
            return _retry_after_bug(error)


def _retry_after_interruption(error: RenderInterrupted) -> Retry:
    """Returns the retry of a picture whose render has crashed, or has reached a limit."""
    return Retry(
        blame=Blame.PICTURE,
        cause=Cause(DelayCode.ATTEMPT_FAILED, error.detail),
        failure=Failure(code=error.failure_code, detail=error.detail),
        label=error.failure_code,
    )


def _retry_after_outage(error: Unavailable) -> Retry:
    state = "full" if isinstance(error, Full) else "unavailable"
    outage = f"The {error.service} was {state}"
    return Retry(
        blame=Blame.SERVICE,
        cause=Cause(DelayCode.OUTAGE, f"{outage}."),
        failure=Failure(code=FailureCode.ATTEMPTS_EXHAUSTED, detail=f"{outage} on every attempt. Try again later."),
        label=error.service,
        reason=error.reason,
    )


def _retry_after_bug(error: BaseException) -> Retry:
    return Retry(
        blame=Blame.PROGRAM,
        cause=Cause(DelayCode.PROGRAM_ERROR, f"An error in the program: {type(error).__name__}."),
        failure=Failure(code=FailureCode.ATTEMPTS_EXHAUSTED, detail=_OUR_BUG),
        label=PROGRAM_ERROR,
    )
