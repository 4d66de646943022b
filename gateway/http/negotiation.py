"""Chooses between JSON, content and a stream by a request's `Accept` header."""

from starlette.datastructures import Headers

from common.domain.delivery.accept_header import best_match, media_ranges
from common.errors import NotAcceptable

JSON = "application/json"
EVENT_STREAM = "text/event-stream"


def wants_content(headers: Headers, content_type: str) -> bool:
    """Returns whether the client prefers content of that type to JSON.

    Raises NotAcceptable if it accepts neither.
    """
    json_quality = _quality(headers, JSON)
    content_quality = _quality(headers, content_type)
    if content_quality > json_quality:
        return True
    if json_quality > 0:
        return False
    raise NotAcceptable(f"This is available as {JSON} and {content_type}; accept one of them.")


def prefers_json(headers: Headers, content_type: str) -> bool:
    """Returns whether the client prefers JSON to content of that type, which it gets otherwise."""
    return _quality(headers, JSON) > _quality(headers, content_type)


def wants_stream(headers: Headers) -> bool:
    """Returns whether the client wants events as a stream, which it gets by default, or as JSON.

    Raises NotAcceptable if it accepts neither.

    Many clients send `application/json, */*`. So of two that are equally welcome, the one that is named counts.
    """
    ranges = media_ranges(",".join(headers.getlist("Accept")))
    json, stream = ((best_match(ranges, kind), kind in ranges) for kind in (JSON, EVENT_STREAM))
    if not json[0] and not stream[0]:
        raise NotAcceptable(f"This is available as {EVENT_STREAM} and {JSON}; accept one of them.")
    return stream >= json


def require_json(headers: Headers) -> None:
    """Checks that the client accepts JSON.

    Raises NotAcceptable.
    """
    if _quality(headers, JSON) == 0:
        raise NotAcceptable(f"This is available only as {JSON}; accept it.")


def _quality(headers: Headers, content_type: str) -> float:
    return best_match(media_ranges(",".join(headers.getlist("Accept"))), content_type)
