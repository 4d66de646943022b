"""Translates the rows and responses of releases up to 1.31.0, which have a sentence in place of a code.

No other module reads one.

The sentence for an unreadable file keeps its wording: a failed remake is judged by it once its row's fence has moved
on.
"""

import re
from typing import Any

from common.domain.images.rendition import Cause, DelayCode, Failure, FailureCode
from common.errors import Overloaded, Unreadable

# These were stored as `limit-exceeded`, with the true code before the detail.
PREFIXED_CODES = FailureCode.MISSING_FONT, FailureCode.CANCELLED
_TRIED_BY = " Tried by: "
_UNREADABLE = "The image's file is unreadable in the object store."
_PHRASES = {
    "The object store can't find the original or a watermark.": DelayCode.MISSING_FILE,
    _UNREADABLE: DelayCode.UNREADABLE_FILE,
    "The image's file is archived.": DelayCode.ARCHIVED_FILE,
    ", and leaves the picture to others.": DelayCode.PASSED_ON,
    "A worker lacks a plugin": DelayCode.MISSING_ABILITY,
    "need models that the worker lacks": DelayCode.MISSING_ABILITY,
    "It waits for another rendition of the image.": DelayCode.OTHER_RENDITION,
    " while it processed the image.": DelayCode.WORKER_LOST,
    "An error in the program: ": DelayCode.PROGRAM_ERROR,
}


def shown_sentence(stored: str) -> str:
    """Returns a stored error without the kinds of workers that have tried, which releases up to 1.39.0 append."""
    return stored.partition(_TRIED_BY)[0]


def read_cause(stored: str) -> Cause:
    detail, _, tried_by = stored.partition(_TRIED_BY)
    if says_outage(detail):
        return Cause(DelayCode.OUTAGE, detail)
    code = next((code for phrase, code in _PHRASES.items() if phrase in detail), DelayCode.ATTEMPT_FAILED)
    return Cause(code, detail, tried_by)


def says_outage(stored: Any) -> Any:
    """Tests a `last_error`.

    For a text, it returns a bool, and for an SQL column a condition.
    """
    return stored.endswith(" was unavailable.") | stored.endswith(" was full.")


def begins_with_code(failure_detail: Any, code: FailureCode) -> Any:
    """Tests a text or an SQL column for one of PREFIXED_CODES."""
    return failure_detail.startswith(f"{code}: ")


def read_failure(failure_code: str, failure_detail: str) -> Failure:
    for code in PREFIXED_CODES:
        if failure_code == FailureCode.LIMIT_EXCEEDED and begins_with_code(failure_detail, code):
            return Failure(code=code, detail=failure_detail.removeprefix(f"{code}: "))
    return Failure(code=FailureCode(failure_code), detail=failure_detail)


def says_unreadable(detail: str) -> bool:
    return _UNREADABLE in detail


def problem_code(detail: str) -> str | None:
    """Returns the `code` of a 503 that has none."""
    if says_unreadable(detail):
        return Unreadable.code
    return Overloaded.code if re.match(r"Too many [^,]+ are under way", detail) else None
