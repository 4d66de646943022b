"""Finds the time when a picture was taken among the times that its blocks have."""

import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import NamedTuple

from common.domain.images.embedded import is_taken_at

# XMP writes 2024-05-01T14:03:22.5+02:00, IPTC 20240501T140322+0200, and EXIF 2024:05:01 14:03:22+02:00.
_TIME = re.compile(
    r"(?P<year>\d{4})([-:]?(?P<month>\d\d)([-:]?(?P<day>\d\d)"
    r"([T ](?P<hour>\d\d):?(?P<minute>\d\d)(:?(?P<second>\d\d)(\.\d+)?)?"
    r"((?P<is_utc>Z)|(?P<offset_hours>[+-]\d\d):?(?P<offset_minutes>\d\d))?)?)?)?",
    re.ASCII,
)
_UTC = "+00:00"
_WIDEST_OFFSET = timedelta(hours=14)
_STEP_OF_OFFSETS = timedelta(minutes=15)


class _Time(NamedTuple):
    """`local` is as in `2024-05-01T14:03:22`, and may end after the year, the month or the day."""

    local: str
    offset: str = ""

    @property
    def has_day(self) -> bool:
        return self.local.count("-") == 2

    @property
    def has_hour(self) -> bool:
        return "T" in self.local

    @property
    def certain_part(self) -> str:
        """Programs write zeros for the seconds, or for the whole time of day, that they don't know."""
        return self.local.removesuffix("T00:00:00").removesuffix(":00")


def taken_at(texts: Iterable[str]) -> str:
    """The first time counts, unless it is only a worse copy of a later one. A time without a day gives nothing."""
    times = filter(None, map(_parsed, texts))
    best = next(times, _Time(""))
    for other in times:
        if other.local.startswith(best.certain_part) and len(other.local) >= len(best.local):
            best = _Time(other.local, _offset_of(best, other))
        elif _is_copy_in_utc(best, other):
            best = other
    return best.local + best.offset if best.has_day else ""


def _offset_of(copy: _Time, original: _Time) -> str:
    if copy.local != original.local and "T" not in copy.certain_part:
        return original.offset
    if copy.offset in ("", _UTC):
        return original.offset or copy.offset
    return copy.offset


def _is_copy_in_utc(copy: _Time, original: _Time) -> bool:
    if copy.offset != _UTC or not original.has_hour:
        return False
    copied, taken = datetime.fromisoformat(copy.local), datetime.fromisoformat(original.local)
    if not copied.second:
        taken = taken.replace(second=0)
    offset = taken - copied
    if original.offset:
        return offset == datetime.fromisoformat("".join(original)).utcoffset()
    return abs(offset) <= _WIDEST_OFFSET and not offset % _STEP_OF_OFFSETS


def _parsed(text: str) -> _Time | None:
    """Returns as much of a time as is valid. Cameras without a clock write zeros, as IPTC does for an unknown day."""
    found = _TIME.match(text)
    if found is None or found["year"] == "0000":
        return None
    if found["month"] in (None, "00"):
        return _Time(found["year"])
    month = f"{found['year']}-{found['month']}"
    if found["day"] in (None, "00"):
        return _Time(month) if is_taken_at(f"{month}-01") else None
    day = f"{month}-{found['day']}"
    local = f"{day}T{found['hour']}:{found['minute']}:{found['second'] or '00'}"
    offset = _UTC if found["is_utc"] else f"{found['offset_hours']}:{found['offset_minutes']}"
    if is_taken_at(local + offset):
        return _Time(local, offset)
    return next((_Time(part) for part in (local, day) if is_taken_at(part)), None)
