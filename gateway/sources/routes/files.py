"""Responds with a file that a source sends unchanged, or with the range of it that the client asks for.

A file's *validators* are its ETag and Last-Modified. They come from the origin, and decide a request's conditions.
"""

import time
from contextlib import AsyncExitStack
from datetime import datetime
from email.utils import parsedate_tz

from fastapi import Request, Response

from common.domain.delivery.byte_range import ByteRange
from common.domain.images.filenames import safe_name
from common.domain.sources.file_types import content_type_of, extension_of
from common.errors import PreconditionFailed
from common.ports.blob_store import CHUNK_BYTES
from common.ports.origin import FilePart
from common.ports.work_limits import Client
from gateway.dialects.url_parser import ParsedRequest
from gateway.http.conditions import is_known, matches_strongly, not_satisfiable, range_asked
from gateway.http.filenames import content_disposition
from gateway.http.streaming import Streamed, head_only
from gateway.responses.pictures import AHEAD_BYTES, public_headers, tag_headers
from gateway.state import Gateway

# A HEAD or a 304 needs only the file's headers. These few bytes are still fetched, to recognise an HTML error page.
_PROBE_RANGE = ByteRange(0, 255)
# Only this many downloads at once read in large chunks. Large chunks are faster, but tie up memory for slow clients.
_MAX_LARGE_CHUNK_DOWNLOADS = 4
_FILE_HEADERS = {
    # nginx then neither caches the file nor writes it to its disk.
    "X-Accel-Buffering": "no",
    # A viewer for PDFs on another origin reads these, to load only the pages that it shows.
    "Access-Control-Expose-Headers": "Accept-Ranges, Content-Range, ETag",
}


async def file_response(
    request: Request, gateway: Gateway, client: Client, parsed: ParsedRequest, tag: str
) -> Response:
    """Returns the response with a source's file, or with the range that was asked for.

    `tag` is the path's cache tag, for purges of a CDN.

    Raises HTTPException (416), PreconditionFailed, and what `SourceFiles.admit` and `open` do.
    """
    requested_range = range_asked(request)
    piece_bytes = AHEAD_BYTES if gateway.limits.files.running < _MAX_LARGE_CHUNK_DOWNLOADS else CHUNK_BYTES
    admitted = await gateway.files.admit(client, parsed)
    headers = _url_headers(parsed, tag, admitted.until)

    is_conditional = "If-None-Match" in request.headers or "If-Modified-Since" in request.headers
    if request.method == "HEAD" or is_conditional:
        async with gateway.files.open(client, admitted, _PROBE_RANGE, piece_bytes) as file:
            _check_preconditions(request, file)
            if _client_has_file(request, file):
                return head_only(304, headers | _validators(file))
            if request.method == "HEAD":
                whole_file = file._replace(part=None)  # describe the whole file, and not the probed range
                return head_only(200, headers | _validators(file) | _body_headers(parsed, whole_file))

    async with AsyncExitStack() as stack:
        file = await stack.enter_async_context(gateway.files.open(client, admitted, requested_range, piece_bytes))
        _check_preconditions(request, file)
        if not _matches_if_range(request, file):
            # The client has parts of another version, so it gets the whole file.
            requested_range = None
            if file.part:
                await stack.aclose()
                file = await stack.enter_async_context(gateway.files.open(client, admitted, None, piece_bytes))
        if requested_range and file.file_bytes is not None and not requested_range.within(file.file_bytes):
            raise not_satisfiable(file.file_bytes)

        stack.callback(_note_download_time, request, time.perf_counter())
        headers |= _validators(file) | _body_headers(parsed, file)
        status = 206 if file.part else 200
        # `pop_all` hands the open file to the response, which closes it after the last byte.
        return Streamed(file.chunks, stack.pop_all(), status, headers)


def _note_download_time(request: Request, began: float) -> None:
    """Keeps a download's time out of the latencies, because the client decides how long it takes."""
    request.state.waited_seconds = time.perf_counter() - began


def _check_preconditions(request: Request, file: FilePart) -> None:
    """Raises PreconditionFailed unless the file meets the request's If-Match or If-Unmodified-Since.

    Some clients resume a download with these headers. Without the check, they would join parts of two versions.
    """
    if "If-Match" in request.headers:
        has_changed = not matches_strongly(request.headers, file.etag)
    else:
        has_changed = _is_later(file.last_modified, than=request.headers.get("If-Unmodified-Since"))
    if has_changed:
        raise PreconditionFailed("The file has changed. Download it again from its beginning.")


def _is_later(last_modified: str | None, *, than: str | None) -> bool:
    """Compares a file's date with a client's. A file without a date counts as later, unless the client has none."""
    clients_date = parsedate_tz(than)
    if clients_date is None:
        return False
    files_date = parsedate_tz(last_modified)
    return files_date is None or files_date[:6] > clients_date[:6]  # from the year to the second


def _client_has_file(request: Request, file: FilePart) -> bool:
    """Whether the client's cached file is current, so that a 304 will do.

    If-Modified-Since must equal the file's date. A later date isn't enough, because the file may have been replaced
    with an older file.
    """
    if "If-None-Match" in request.headers:
        return is_known(request.headers, file.etag)
    return bool(file.last_modified) and request.headers.getlist("If-Modified-Since") == [file.last_modified]


def _matches_if_range(request: Request, file: FilePart) -> bool:
    """Whether a range of this file may be joined to the parts that the client has."""
    values = request.headers.getlist("If-Range")
    if not values:
        return True
    validator = values[0]
    is_weak = validator.startswith("W/")  # a weak tag doesn't promise the same bytes
    if len(values) > 1 or not validator or is_weak:
        return False
    return validator in (file.etag, file.last_modified)


def _url_headers(parsed: ParsedRequest, tag: str, public_until: datetime | None) -> dict[str, str]:
    """Returns the headers that don't depend on the file."""
    headers = public_headers(parsed.max_age_seconds, parsed.options.expires_at, public_until, picks_format=False)
    headers |= tag_headers([tag]) | _FILE_HEADERS
    if parsed.options.ignored:
        headers["Ignored-Parameters"] = ", ".join(map(str, parsed.options.ignored))
    return headers


def _validators(file: FilePart) -> dict[str, str]:
    validators = {"ETag": file.etag, "Last-Modified": file.last_modified}
    return {name: value for name, value in validators.items() if value}


def _body_headers(parsed: ParsedRequest, file: FilePart) -> dict[str, str]:
    """Returns the headers that describe the body."""
    options = parsed.options
    extension = extension_of(parsed.path)
    headers = {"Content-Type": content_type_of(extension, file.charset)}
    if file.has_ranges:
        headers["Accept-Ranges"] = "bytes"
    if file.part:
        headers["Content-Range"] = f"bytes {file.part.start}-{file.part.stop - 1}/{file.file_bytes}"
    if file.file_bytes is not None:
        headers["Content-Length"] = str(len(file.part) if file.part else file.file_bytes)
    if options.filename or options.is_attachment:
        name = safe_name(options.filename or parsed.path, "")
        # The name keeps the file's extension, so that no URL makes a visitor save the file as a program.
        if extension_of(name) != extension:
            name = f"{name}.{extension}"
        headers["Content-Disposition"] = content_disposition(name, "", is_attachment=options.is_attachment)
    return headers
