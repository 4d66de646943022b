"""Finds and decodes a data URI in a body of any size, a slice at a time.

Every function here blocks.
"""

import binascii
import mmap
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from common.errors import BadRequest

SLICE_BYTES = 256 * 1024
Buffer = bytes | mmap.mmap
# By whether the body is JSON: what comes before the data URI, and what ends it.
_FIELD = {
    True: (re.compile(rb'"file"\s{0,16}:\s{0,16}"(?=data:)'), b'"'),
    False: (re.compile(rb"(?:^|&)file=(?=data[:%])"), b"&"),
}
_HEADER = re.compile(rb"data(?::|%3A).{0,250}?base64(?:,|%2C)", re.IGNORECASE)
# How forms and JSON write the signs of base64, and the spaces between them.
_FORMS = ("%%%02X", "%%%02x", "\\u%04X", "\\u%04x")
_ESCAPES = {
    **{(form % code).encode(): bytes([code]) for code in b"+/=-_ \t\n\v\f\r" for form in _FORMS},
    **dict.fromkeys((b"\\t", b"\\n", b"\\f", b"\\r"), b""),
    b"\\/": b"/",
}
_ADVICE = "A data URI must be in base64, as in data:image/png;base64,iVBOR…"
_LONGEST_ESCAPE = 6
_URL_SAFE = bytes.maketrans(b"-_", b"+/")
_NOT_BASE64 = bytes(code for code in range(256) if not re.fullmatch(rb"[\w+/-]", bytes([code])))


@contextmanager
def opened(content: bytes | Path) -> Iterator[Buffer]:
    """Yields a spool's content without reading it into memory."""
    if isinstance(content, bytes) or not content.stat().st_size:
        yield content if isinstance(content, bytes) else b""
        return
    with content.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped:
        yield mapped


def span_in(body: Buffer, *, is_json: bool, within_bytes: int) -> range:
    """Returns where the field `file` has a data URI that begins in the body's first bytes.

    The range is empty if it has none.
    """
    before, end = _FIELD[is_json]
    if (found := before.search(body[:within_bytes])) is None:
        return range(0)
    stop = body.find(end, found.end())
    return range(found.end(), len(body) if stop < 0 else stop)


def decoded(content: bytes | Path, span: range) -> Iterator[bytes]:
    """Yields the file in the data URI at `span`.

    Raises BadRequest.
    """
    with opened(content) as body:
        header = _HEADER.match(body[span.start : min(span.stop, span.start + 300)])
    if header is None:
        raise BadRequest(_ADVICE)
    start = span.start + header.end()
    left_over = b""
    while start < span.stop:
        with opened(content) as body:
            text = body[start : min(start + SLICE_BYTES, span.stop)]
        last_escape = max(text.rfind(mark, -_LONGEST_ESCAPE) for mark in (b"%", b"\\"))
        if last_escape > 0 and start + len(text) < span.stop:
            text = text[:last_escape]
        start += len(text)
        for escape, character in _ESCAPES.items():
            if escape[:1] in text:  # much faster than a search for the whole escape
                text = text.replace(escape, character)
        if b"%" in text or b"\\" in text:
            raise BadRequest(_ADVICE)
        text = left_over + text.translate(_URL_SAFE, _NOT_BASE64)
        whole = len(text) // 4 * 4
        left_over = text[whole:]
        yield binascii.a2b_base64(text[:whole])
    if len(left_over) > 1:
        yield binascii.a2b_base64(left_over + b"==")
