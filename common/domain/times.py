"""Reads a time that a user has written: in a request, a command or a list."""

import re
from datetime import UTC, datetime, timedelta

from common.errors import InvalidParameter

# RFC 3339. The seconds and the offset's colon or minutes may be missing. A badly encoded + arrives as a space.
_TIME = re.compile(
    r"(?P<local>\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d{1,20})?)?)"
    r"(?:Z|(?P<sign> ?[+-]| (?=.{4}))(?P<offset>\d\d(?::?[0-5]\d)?))",
    re.ASCII | re.IGNORECASE,
)
# People write opening hours as `2030-01-31 09:00-12:00`. A program's time has a T, seconds, or an offset like -0500.
_SPAN = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d[ \N{EN DASH}-]{1,3}\d\d(?::\d\d)?", re.ASCII)
_FARTHEST_ZONE = timedelta(hours=14)
# Every time in these years can be written in any zone, and as seconds since 1970.
_YEARS = range(1971, 9999)
_EXAMPLES = "such as 2030-01-31T17:00:00Z or 2030-01-31T18:00:00+01:00"
TIME_RULE = f"must be a time with its zone, in the years {_YEARS[0]} to {_YEARS[-1]}, {_EXAMPLES}"


def parsed_time(text: str) -> datetime:
    """Reads a time with its zone, and returns it in UTC. Raises ValueError, whose text says what to write."""
    text = text.strip()
    if _SPAN.fullmatch(text):
        raise ValueError(f"{text} may be a span of hours. Write one time with a T and its zone, {_EXAMPLES}")
    match = _TIME.fullmatch(text)
    if not match:
        raise ValueError(TIME_RULE)

    sign = (match["sign"] or "").strip() or "+"
    try:
        local = datetime.fromisoformat(match["local"] + sign + (match["offset"] or "00:00"))
        time = local.astimezone(UTC)
    except ValueError, OverflowError:
        raise ValueError(TIME_RULE) from None
    if abs(local.replace(tzinfo=UTC) - time) > _FARTHEST_ZONE:
        raise ValueError(f"no zone is more than 14 hours from UTC. Write one time with its zone, {_EXAMPLES}")
    if time.year not in _YEARS:
        raise ValueError(TIME_RULE)
    return time


def checked_time(text: str | None, field: str) -> datetime | None:
    """Reads an optional time, as `parsed_time` does. Raises InvalidParameter, in which `field` is its name."""
    try:
        return None if text is None else parsed_time(text)
    except ValueError as error:
        raise InvalidParameter(field, str(error)) from None
