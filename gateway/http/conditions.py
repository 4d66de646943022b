"""Reads If-Match, If-None-Match and If-Modified-Since (RFC 9110, section 13.1), Range and If-Range (section 14).

Other conditions with dates are ignored.
"""

import re
from datetime import datetime
from email.utils import formatdate
from time import time

from fastapi import Request
from starlette.datastructures import Headers
from starlette.exceptions import HTTPException

from common.domain.delivery.byte_range import ByteRange

_ENTITY_TAG = re.compile(r'(?:W/)?("[\x21\x23-\x7e\x80-\xff]*")')
# Apache, Caddy and Jetty add the name of their compression to a tag. No tag of an image ends like that.
_COMPRESSION = re.compile(r'(?:--?(?:gzip|br|zstd|deflate)){1,3}"$')
_ONE_RANGE = re.compile(r"bytes=[ \t]*([0-9]{0,1000})-([0-9]{0,1000})[ \t]*", re.IGNORECASE)


def is_known(headers: Headers, tag: str) -> bool:
    """Returns whether the client has this version already.

    If-None-Match compares weakly.
    """
    given = ",".join(headers.getlist("If-None-Match"))
    return given.strip() == "*" or tag.removeprefix("W/") in _weak_tags(given)


def _weak_tags(given: str) -> list[str]:
    """Returns each tag as it was sent, and as it was before a proxy compressed the response.

    Not for ranges: the bytes differ.
    """
    tags = _ENTITY_TAG.findall(given)
    return tags + [plain for tag in tags if (plain := _COMPRESSION.sub('"', tag)) != tag]


def last_modified(headers: Headers, made_at: datetime) -> tuple[str, bool]:
    """Returns Last-Modified, and whether If-Modified-Since shows that the client has this version.

    If-None-Match overrules that.

    Only the same date matches, because a URL can return to an older picture. A date has whole seconds, so a newer
    picture could still get the same one. Until that is impossible, the date is an odd second, which never matches; then
    it is an even one.
    """
    seconds = int(made_at.timestamp()) // 2 * 2
    if time() < seconds + 2:
        return formatdate(seconds - 1, usegmt=True), False
    date = formatdate(seconds, usegmt=True)
    return date, "If-None-Match" not in headers and headers.getlist("If-Modified-Since") == [date]


def tags_to_match(headers: Headers) -> list[str] | None:
    """Returns the entity tags in If-Match, without `W/`, or None if any version will do."""
    given = ",".join(headers.getlist("If-Match"))
    return None if "If-Match" not in headers or given.strip() == "*" else _weak_tags(given)


def matches_strongly(headers: Headers, tag: str) -> bool:
    """Returns whether If-Match allows this version.

    A weak tag never matches, because it doesn't promise the same bytes.
    """
    given = ",".join(headers.getlist("If-Match"))
    return given.strip() == "*" or any(found[0] == found[1] == tag for found in _ENTITY_TAG.finditer(given))


def part_asked(request: Request, tag: str, size: int) -> range | None:
    """Returns the bytes to send, or None for all.

    All are sent if there is no range, several, an unknown form, or one of other content (If-Range).

    Raises HTTPException (416, RFC 9110, section 15.5.17).
    """
    asked = range_asked(request)
    if asked is None or (request.headers.getlist("If-Range") or [tag]) != [tag]:
        return None
    if not (part := asked.within(size)):
        raise not_satisfiable(size)
    return part


def range_asked(request: Request) -> ByteRange | None:
    """Returns the range of a GET.

    Returns None if it has none, several, or one of an unknown form.
    """
    given = _ONE_RANGE.fullmatch(",".join(request.headers.getlist("Range")))
    if request.method != "GET" or given is None:
        return None
    first, last = (int(end) if end else None for end in given.groups())
    is_wrong = last is None if first is None else last is not None and last < first
    return None if is_wrong else ByteRange(first, last)


def not_satisfiable(size: int) -> HTTPException:
    """Returns the 416 for content of this size."""
    detail = f"The content has {size} bytes; ask for a part that begins before its end."
    return HTTPException(416, detail, {"Content-Range": f"bytes */{size}"})
