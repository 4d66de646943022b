"""Ranks media types by the text of an `Accept` header (RFC 9110, section 12.5.1).

Parameters of media types and malformed parts are ignored. If nothing is left, everything is acceptable, as without the
header.
"""

import re
from collections.abc import Iterable
from functools import lru_cache

_MEDIA_RANGE = re.compile(r"\*/\*|[\w!#$%&'+.^`|~-]+/(?:\*|[\w!#$%&'+.^`|~-]+)", re.ASCII)
_WEIGHT = re.compile(r";\s*q\s*=([^;]*)", re.IGNORECASE)
# The grammar requires a digit before the point, but some well-known clients leave it out.
_NUMBER = re.compile(r"[01](?:\.[0-9]*)?|\.[0-9]+")
# Only parameters have them. One that doesn't end goes on to the end of the header.
_QUOTED = re.compile(r'"(?:[^"\\]|\\.?)*(?:"|$)')
# The others are ignored. Browsers send about ten.
MAX_RANGES = 50


def ranked_types[T: str](accept: str, if_named: Iterable[T], usual: T) -> list[T]:
    """Returns the types that the client takes, the one that it likes best first.

    A wildcard counts only for the `usual` type.
    """
    ranges = media_ranges(accept)
    quality = {kind: ranges.get(kind, 0.0) for kind in if_named} | {usual: best_match(ranges, usual)}
    return sorted((kind for kind in quality if quality[kind] > 0), key=lambda kind: -quality[kind])


def best_match(ranges: dict[str, float], content_type: str) -> float:
    """Returns how much the client wants that type, from 0 to 1.

    Of the ranges that match it, the most specific one counts.
    """
    matching = (content_type, f"{content_type.partition('/')[0]}/*", "*/*")
    return next((ranges[each] for each in matching if each in ranges), 0.0)


@lru_cache(maxsize=64)
def media_ranges(accept: str) -> dict[str, float]:
    """Returns the weight of each media range.

    Cached, because clients send few different values. The middleware limits their length.
    """
    ranges: dict[str, float] = {}
    for element in _QUOTED.sub("", accept).split(",")[:MAX_RANGES]:
        media_range = element.partition(";")[0].strip().lower()
        weight = _WEIGHT.search(element)
        quality = weight[1].strip() if weight else "1"
        if _MEDIA_RANGE.fullmatch(media_range) and _NUMBER.fullmatch(quality):
            ranges[media_range] = max(ranges.get(media_range, 0.0), min(1.0, float(quality)))
    return ranges or {"*/*": 1.0}
