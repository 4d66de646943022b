"""Reads an HTTP server's response to a request for a file, or for a range of it.

Web servers and buckets share this code. A *part* is a range of a file's bytes. A server may ignore the requested range,
or send another one, so the response is checked before the caller gets it.
"""

import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, aclosing, asynccontextmanager
from http import HTTPStatus
from typing import NamedTuple

from common.adapters.compression import decompressed, is_compressed
from common.adapters.origins import silence_limit
from common.domain.delivery.byte_range import ByteRange
from common.errors import OriginFailed, OriginRefused
from common.ports.origin import FilePart, PartRequest
from common.ports.web_client import ResponseHead, declared_bytes

# Sends a request with these additional headers, and yields the response. It raises an error unless the status means
# a file, a part, or a range that is out of bounds.
SendRequest = Callable[[dict[str, str]], AbstractAsyncContextManager[tuple[ResponseHead, AsyncIterator[bytes]]]]

# Matches the start of a page, such as `<!DOCTYPE html>`, after an optional byte order mark.
HTML = re.compile(rb"(?:\xef\xbb\xbf)?\s*<(?:!doctype html|html|head|body)", re.IGNORECASE)
# This many bytes are enough to tell a file from a page of HTML.
BEGINNING_BYTES = 256
# `bytes 0-99/1234`: the first byte, the last byte, and the size of the file.
_CONTENT_RANGE = re.compile(r"bytes ([0-9]{1,19})-([0-9]{1,19})/([0-9]{1,19})", re.IGNORECASE)
# `"abc"` or `W/"abc"`
_ENTITY_TAG = re.compile(r'(?:W/)?"[!#-~]{0,200}"')
# Finds `utf-8` in `text/plain; charset=utf-8`.
_CHARSET = re.compile(r';[ \t]*charset="?([^\s";]{1,40})')
# `Sun, 06 Nov 1994 08:49:37 GMT`
_DATE = re.compile(r"\w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT", re.ASCII)
_RANGE_STATUSES = (HTTPStatus.PARTIAL_CONTENT, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)
_MAX_FILE_BYTES = 2**63 - 1


class _Extent(NamedTuple):
    """How much of a file a response holds.

    Attributes:
        part: The range in the response, or None if it holds the whole file.
        file_bytes: The size of the whole file, or None if it is unknown.
    """

    part: range | None
    file_bytes: int | None

    @property
    def body_bytes(self) -> int | None:
        return len(self.part) if self.part else self.file_bytes

    @property
    def starts_at_beginning(self) -> bool:
        return self.part is None or self.part.start == 0


@asynccontextmanager
async def open_part(send_request: SendRequest, request: PartRequest, silence_seconds: float) -> AsyncIterator[FilePart]:
    """Implements `Origin.open_part`. If the response to a range can't be used, asks again for the whole file."""
    for requested_range in (request.part, None):
        range_header = {"Range": requested_range.header} if requested_range else {}
        async with AsyncExitStack() as stack:
            async with silence_limit(silence_seconds):
                head, body = await stack.enter_async_context(send_request(range_header))

            extent = _extent_of(head, requested_range)
            if extent is not None:
                checked_body = _length_checked_chunks(body, extent.body_bytes, silence_seconds)
                chunks = await stack.enter_async_context(aclosing(checked_body))
                yield await _decoded_part(request.path, head, extent, chunks, stack)
                return

    raise OriginFailed("it responds with a part of a file, to a request for all of it")


async def _decoded_part(
    path: str, head: ResponseHead, extent: _Extent, chunks: AsyncIterator[bytes], stack: AsyncExitStack
) -> FilePart:
    """Decompresses a body if need be, and checks that it isn't a page of HTML. `stack` closes the result's chunks."""
    if _is_compressed(head):
        _check_not_gzip_file(path)
        chunks = await stack.enter_async_context(aclosing(decompressed(chunks)))
        extent = _Extent(part=None, file_bytes=None)  # The size after decompression is unknown.

    beginning = await read_beginning(chunks)
    _check_not_html(head, extent, beginning)
    chunks = await stack.enter_async_context(aclosing(with_beginning(beginning, chunks)))
    return _file_part(head, extent, chunks)


async def read_beginning(chunks: AsyncIterator[bytes]) -> bytes:
    """Takes at least BEGINNING_BYTES from a body, if it has that many."""
    beginning = b""
    async for chunk in chunks:
        beginning += chunk
        if len(beginning) >= BEGINNING_BYTES:
            break
    return beginning


async def with_beginning(beginning: bytes, chunks: AsyncIterator[bytes]) -> AsyncGenerator[bytes]:
    """Yields the whole body again, after `read_beginning` has taken its first bytes."""
    yield beginning
    del beginning  # Free these bytes now, or a stalled download would keep them in memory.
    async for chunk in chunks:
        yield chunk


def _extent_of(head: ResponseHead, requested_range: ByteRange | None) -> _Extent | None:
    """Returns how much of the file the response holds, or None if the response can't be used."""
    if head.status not in _RANGE_STATUSES:
        return _Extent(part=None, file_bytes=declared_bytes(head))

    # The range would refer to the compressed bytes, which can't be decompressed without the rest.
    if _is_compressed(head):
        return None
    if not requested_range or head.status != HTTPStatus.PARTIAL_CONTENT:
        return None

    content_range = _CONTENT_RANGE.fullmatch(head.headers.get("content-range", ""))
    if content_range is None:
        return None
    first, last, file_bytes = map(int, content_range.groups())
    if file_bytes > _MAX_FILE_BYTES:
        return None

    # A server may end the part early, but must begin it at the requested byte.
    expected_range = requested_range.within(file_bytes)
    if first != expected_range.start or last not in expected_range:
        return None
    part = range(first, last + 1)
    if declared_bytes(head) not in (None, len(part)):
        return None
    return _Extent(part, file_bytes)


async def _length_checked_chunks(
    body: AsyncIterator[bytes], size_bytes: int | None, silence_seconds: float
) -> AsyncGenerator[bytes]:
    """Yields the body's chunks. Raises OriginFailed if the body stalls, or doesn't have `size_bytes`.

    The last chunk is held back until the body has ended, so that a body that is too long never looks complete.
    """
    received_bytes = 0
    last_chunk = b""
    while True:
        async with silence_limit(silence_seconds):
            chunk = await anext(body, None)
        if chunk is None:
            break

        received_bytes += len(chunk)
        if size_bytes is None or received_bytes < size_bytes:
            yield chunk
        elif received_bytes == size_bytes:
            last_chunk += chunk
        else:
            raise _wrong_length()

    if size_bytes is not None and received_bytes != size_bytes:
        raise _wrong_length()
    yield last_chunk


def _wrong_length() -> OriginFailed:
    return OriginFailed("its file doesn't have the length that it has announced")


def _check_not_gzip_file(path: str) -> None:
    if path.lower().endswith((".gz", ".tgz")):
        raise OriginFailed("it sends a gzip file with Content-Encoding, so it is unclear which bytes are the file")


def _check_not_html(head: ResponseHead, extent: _Extent, beginning: bytes) -> None:
    """Raises OriginRefused for a page of HTML, which some servers send with the status 200 in place of a file."""
    looks_like_html = extent.starts_at_beginning and HTML.match(beginning) is not None
    if looks_like_html or "html" in _content_type(head):
        raise OriginRefused("html", "it responds with a page of HTML")


def _file_part(head: ResponseHead, extent: _Extent, chunks: AsyncIterator[bytes]) -> FilePart:
    """Describes a response for the port. A header whose value is malformed counts as absent."""
    date = head.headers.get("last-modified", "")
    charset = _CHARSET.search(_content_type(head))
    offers_ranges = extent.file_bytes is not None and "bytes" in head.headers.get("accept-ranges", "").lower()
    return FilePart(
        etag=_etag_of(head),
        last_modified=date if _DATE.fullmatch(date) else "",
        file_bytes=extent.file_bytes,
        part=extent.part,
        has_ranges=extent.part is not None or offers_ranges,
        chunks=chunks,
        charset=charset[1] if charset else "",
    )


def _etag_of(head: ResponseHead) -> str:
    etag = head.headers.get("etag", "")
    if not _ENTITY_TAG.fullmatch(etag):
        return ""
    if _is_compressed(head):
        # The ETag describes the compressed bytes, but the client gets other bytes. So mark the ETag as weak.
        return f"W/{etag.removeprefix('W/')}"
    return etag


def _is_compressed(head: ResponseHead) -> bool:
    """Whether the body is compressed with gzip. Raises OriginFailed for any other compression."""
    return is_compressed(head.headers.get("content-encoding", ""))


def _content_type(head: ResponseHead) -> str:
    return head.headers.get("content-type", "").lower()
