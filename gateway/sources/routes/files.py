"""Responds with one of a source's `files`, or with the range of it that the client asks for."""

import time
from contextlib import AsyncExitStack
from email.utils import parsedate_tz

from fastapi import Request, Response

from common.dialects.url_parser import ParsedRequest
from common.domain.delivery.byte_range import ByteRange
from common.domain.images.filenames import safe_name
from common.domain.sources.file_types import content_type_of, extension_of
from common.errors import PreconditionFailed
from common.ports.blob_store import CHUNK_BYTES
from common.ports.origin import FilePart
from common.ports.work_limits import Client
from gateway.http.conditions import is_known, matches_strongly, not_satisfiable, range_asked
from gateway.http.filenames import content_disposition
from gateway.http.streaming import Streamed, head_only
from gateway.responses.pictures import AHEAD_BYTES, public_headers, tag_headers
from gateway.state import Gateway

# Where a response may have no body, the origin is asked only for enough to tell a file from a page.
_BEGINNING = ByteRange(0, 255)
# Large reads are faster, but stay in memory while the client is slow.
_AHEAD_AT_ONCE = 4
_OF_EVERY_FILE = {
    # nginx then neither caches the file nor writes it to its disk.
    "X-Accel-Buffering": "no",
    # A viewer for PDFs on another origin reads these, to load only the pages that it shows.
    "Access-Control-Expose-Headers": "Accept-Ranges, Content-Range, ETag",
}


async def file_response(
    request: Request, gateway: Gateway, client: Client, parsed: ParsedRequest, tag: str
) -> Response:
    """Returns the response with a source's file, or with the range that was asked for.

    `tag`: the path's, for purges of a CDN.

    Raises HTTPException (416), PreconditionFailed, and what `SourceFiles.open` does.
    """
    given = request.headers
    asked = range_asked(request)
    piece_bytes = AHEAD_BYTES if gateway.limits.files.running < _AHEAD_AT_ONCE else CHUNK_BYTES
    headers = public_headers(parsed.max_age_seconds, parsed.options.expires_at, picks_format=False)
    headers |= tag_headers([tag]) | _OF_EVERY_FILE
    if parsed.options.ignored:
        headers["Ignored-Parameters"] = ", ".join(map(str, parsed.options.ignored))

    if request.method == "HEAD" or "If-None-Match" in given or "If-Modified-Since" in given:
        async with gateway.files.open(client, parsed, _BEGINNING, piece_bytes) as file:
            _check_unchanged(request, file)
            if _is_unmodified(request, file):
                return head_only(304, headers | _validators(file))
            if request.method == "HEAD":
                return head_only(200, headers | _validators(file) | _about(parsed, file._replace(part=None)))

    async with AsyncExitStack() as opening:
        file = await opening.enter_async_context(gateway.files.open(client, parsed, asked, piece_bytes))
        _check_unchanged(request, file)
        if not _is_of_this_file(request, file):
            asked = None
            if file.part:
                await opening.aclose()
                file = await opening.enter_async_context(gateway.files.open(client, parsed, None, piece_bytes))
        if asked and file.file_bytes is not None and not asked.within(file.file_bytes):
            raise not_satisfiable(file.file_bytes)
        # The client decides how long a download takes, so that time stays out of the latencies.
        began = time.perf_counter()
        opening.callback(lambda: setattr(request.state, "waited_seconds", time.perf_counter() - began))
        headers |= _validators(file) | _about(parsed, file)
        return Streamed(file.chunks, opening.pop_all(), 206 if file.part else 200, headers)


def _check_unchanged(request: Request, file: FilePart) -> None:
    """Checks that the file meets the request's If-Match or If-Unmodified-Since.

    Raises PreconditionFailed otherwise.

    Some clients resume a download with these conditions, and would join two versions.
    """
    if "If-Match" in request.headers:
        has_changed = not matches_strongly(request.headers, file.etag)
    else:
        known = parsedate_tz(request.headers.get("If-Unmodified-Since"))
        actual = parsedate_tz(file.last_modified)
        has_changed = known is not None and (actual is None or actual[:6] > known[:6])
    if has_changed:
        raise PreconditionFailed("The file has changed. Download it again from its beginning.")


def _is_unmodified(request: Request, file: FilePart) -> bool:
    """Only the same date matches, because a path can return to an older file."""
    if "If-None-Match" in request.headers:
        return is_known(request.headers, file.etag)
    return bool(file.last_modified) and request.headers.getlist("If-Modified-Since") == [file.last_modified]


def _is_of_this_file(request: Request, file: FilePart) -> bool:
    """Whether the range may be joined to what the client has.

    A weak tag doesn't promise the same bytes.
    """
    known = request.headers.getlist("If-Range")
    return not known or (
        known in ([file.etag], [file.last_modified]) and bool(known[0]) and not known[0].startswith("W/")
    )


def _validators(file: FilePart) -> dict[str, str]:
    return {name: value for name, value in (("ETag", file.etag), ("Last-Modified", file.last_modified)) if value}


def _about(parsed: ParsedRequest, file: FilePart) -> dict[str, str]:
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
        # Nobody may make a visitor save the file as a program.
        name = safe_name(options.filename or parsed.path, "")
        name = name if extension_of(name) == extension else f"{name}.{extension}"
        headers["Content-Disposition"] = content_disposition(name, "", is_attachment=options.is_attachment)
    return headers
