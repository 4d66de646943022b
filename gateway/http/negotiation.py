"""Reads `Accept`: which of several media types the client prefers (RFC 9110, section 12.5.1).

Parameters of media types and malformed parts are ignored. If nothing is left, everything is acceptable, as without the header.
"""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import TypeVar

from starlette.datastructures import Headers

from common.errors import NotAcceptable

JSON = "application/json"
EVENT_STREAM = "text/event-stream"
_MEDIA_RANGE = re.compile(r"\*/\*|[\w!#$%&'+.^`|~-]+/(?:\*|[\w!#$%&'+.^`|~-]+)", re.ASCII)
_WEIGHT = re.compile(r";\s*q\s*=([^;]*)", re.IGNORECASE)
# The grammar requires a digit before the point, but some well-known clients leave it out.
_NUMBER = re.compile(r"[01](?:\.[0-9]*)?|\.[0-9]+")
# Only parameters have them. One that doesn't end goes on to the end of the header.
_QUOTED = re.compile(r'"(?:[^"\\]|\\.?)*(?:"|$)')
# The others are ignored. Browsers send about ten.
MOST_RANGES = 50

T = TypeVar("T", bound=str)


def wants_content(headers: Headers, content_type: str) -> bool:
    """Returns whether the client prefers content of that type to JSON. Raises NotAcceptable if it accepts neither."""
    json_quality, content_quality = _quality(headers, JSON), _quality(headers, content_type)
    if content_quality > json_quality:
        return True
    if json_quality > 0:
        return False
    raise NotAcceptable(f"This is available as {JSON} and {content_type}; accept one of them.")


def prefers_json(headers: Headers, content_type: str) -> bool:
    """Returns whether the client prefers JSON to content of that type, which it gets otherwise."""
    return _quality(headers, JSON) > _quality(headers, content_type)


def ranked_types(accept: str, if_named: Iterable[T], usual: T) -> list[T]:
    """Returns the types that the client takes, the one that it likes best first. A wildcard counts only for the `usual` type."""
    ranges = _ranges(accept)
    quality = {kind: ranges.get(kind, 0.0) for kind in if_named} | {usual: _best_match(ranges, usual)}
    return sorted((kind for kind in quality if quality[kind] > 0), key=lambda kind: -quality[kind])


def wants_stream(headers: Headers) -> bool:
    """Returns whether the client wants events as a stream, which it gets by default, or as JSON. Raises NotAcceptable if it accepts
    neither.

    Many clients send `application/json, */*`. So of two that are equally welcome, the one that is named counts."""
    ranges = _ranges(",".join(headers.getlist("Accept")))
    json, stream = ((_best_match(ranges, kind), kind in ranges) for kind in (JSON, EVENT_STREAM))
    if not json[0] and not stream[0]:
        raise NotAcceptable(f"This is available as {EVENT_STREAM} and {JSON}; accept one of them.")
    return stream >= json


def require_json(headers: Headers) -> None:
    """Raises NotAcceptable if the client doesn't accept JSON."""
    if _quality(headers, JSON) == 0:
        raise NotAcceptable(f"This is available only as {JSON}; accept it.")


def _quality(headers: Headers, content_type: str) -> float:
    return _best_match(_ranges(",".join(headers.getlist("Accept"))), content_type)


def _best_match(ranges: dict[str, float], content_type: str) -> float:
    """Returns how much the client wants that type, from 0 to 1. Of the ranges that match it, the most specific one counts."""
    matching = (content_type, f"{content_type.partition('/')[0]}/*", "*/*")
    return next((ranges[each] for each in matching if each in ranges), 0.0)


@lru_cache(maxsize=64)
def _ranges(accept: str) -> dict[str, float]:
    """Returns the weight of each media range. Cached, because clients send few different values. The middleware limits their
    length."""
    ranges: dict[str, float] = {}
    for element in _QUOTED.sub("", accept).split(",")[:MOST_RANGES]:
        media_range = element.partition(";")[0].strip().lower()
        weight = _WEIGHT.search(element)
        quality = weight[1].strip() if weight else "1"
        if _MEDIA_RANGE.fullmatch(media_range) and _NUMBER.fullmatch(quality):
            ranges[media_range] = max(ranges.get(media_range, 0.0), min(1.0, float(quality)))
    return ranges or {"*/*": 1.0}
