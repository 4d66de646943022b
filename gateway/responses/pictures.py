"""Respond with a picture's bytes, to its owner or to anybody.

The status and headers are decided first, so HEAD and 304 never ask the object store. A download opens its file before
the response begins, so a missing file gets an error response. Whatever it holds is released when the response ends.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, aclosing
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from fastapi import Request, Response

from common.domain.accounts.payer import Party, Payer
from common.domain.accounts.principal import Principal
from common.domain.delivery.link import seconds_left
from common.errors import ImageNotFound, NotYetPublic, ResultLost
from common.formats import Format
from common.ports.blob_store import CHUNK_BYTES
from gateway.http.caching import caching_headers
from gateway.http.conditions import is_known, last_modified, part_asked
from gateway.http.filenames import content_disposition
from gateway.http.streaming import Streamed
from gateway.images.fetch_content import Content, content_of, opened_in_parts, read_in_slots, reread_by_name
from gateway.problems import ANY_ORIGIN, MISSING_MAX_AGE, drop_traceback, problem_of
from gateway.requester import HttpRequester
from gateway.state import Gateway

# A browser that opens an SVG directly would otherwise run its scripts with this site's rights.
_SVG_POLICY = {"Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox"}
# Large reads are faster, but stay in memory while the client is slow. So only the first few downloads read this much at
# a time.
AHEAD_BYTES = 1024 * 1024
AHEAD_AT_ONCE = 32


class _Head(NamedTuple):
    """A response's status and headers, and the range of bytes that follows them. `part` is None for the whole file."""

    status: int
    headers: dict[str, str]
    part: range | None = None


async def content_response(
    request: Request, gateway: Gateway, caller: Principal, content: Content, headers: Mapping[str, str]
) -> Response:
    """Responds with the bytes of a file, or the part that the client asked for.

    Asks the object store only if bytes will be sent.

    Raises HTTPException (416), ImageNotFound and Unavailable.
    """
    name = content_disposition(content.filename, content.content_type, is_attachment=content.is_attachment)
    head = _head_of(request, content, {**headers, "Content-Disposition": name})
    if head.status == 304 or request.method == "HEAD":
        return Response(status_code=head.status, headers=head.headers)
    return await download(gateway, caller.payer, content, head.part, head.headers)


async def result_response(
    request: Request,
    gateway: Gateway,
    caller: Principal,
    content: Content,
    headers: Mapping[str, str],
    image_id: UUID,
    name: str | None = None,
) -> Response:
    """Responds with a rendition's picture. If that is lost, has it made again and sends the new one.

    `name` is the rendition's, or None for the image's first one.
    """

    async def send_again() -> Response:
        rendition = await reread_by_name(gateway.ports, gateway.limits, caller, image_id, name)
        return await content_response(request, gateway, caller, content_of(rendition), headers)

    try:
        return await content_response(request, gateway, caller, content, headers)
    except ResultLost as lost:
        drop_traceback(lost)
        return await gateway.repairs.repair(HttpRequester(request), caller.payer, lost, send_again)


async def picture_response(
    request: Request,
    gateway: Gateway,
    content: Content,
    body: bytes | None,
    headers: Mapping[str, str],
    *,
    as_missing: bool = False,
    is_lost: bool = False,
    payer: Payer | None = None,
    made_at: datetime | None = None,
) -> Response:
    """Responds with a picture that anybody may see and cache, by a link or by its path.

    Args:
        body: The picture, if it is in memory.
        as_missing: The picture is shown in place of a missing one, so it is sent whole with the status 404.
        is_lost: The stored picture is known to be gone. Raises ResultLost, unless the headers alone will do.
        payer: Whose limits the download counts against. By default, those that the owner's visitors share.
        made_at: The time for Last-Modified.
    """
    head = _head_of_missing(content, headers) if as_missing else _head_of(request, content, headers, made_at)
    if head.status == 304 or request.method == "HEAD":
        return Response(status_code=head.status, headers=head.headers)
    if is_lost and content.belongs_to:
        raise ResultLost(content.belongs_to, content.key)

    if body is not None:
        if head.part:
            body = body[head.part.start : head.part.stop]
        return Response(body, head.status, head.headers)

    payer = payer or Payer(content.owner, Party.VISITORS)
    if content.is_variant:
        response = await _download_variant(gateway, payer, content, head.part, head.headers)
    else:
        response = await download(gateway, payer, content, head.part, head.headers)
    if as_missing:
        response.status_code = head.status
    return response


def tag_headers(tags: Sequence[str]) -> dict[str, str]:
    """Returns the headers by which CDNs group responses for a purge: Cloudflare's, and Fastly's."""
    return {"Cache-Tag": ",".join(tags), "Surrogate-Key": " ".join(tags)}


def tagged_not_found(request: Request, error: ImageNotFound, tag: str) -> Response:
    """Returns a 404 with a cache tag, so that a CDN that keeps it can be told to purge it."""
    response = problem_of(request.scope, error)
    response.headers.update(tag_headers([tag]))
    if isinstance(error, NotYetPublic):
        response.headers.update(caching_headers("public", MISSING_MAX_AGE, error.public_from))
    drop_traceback(error)
    return response


def public_headers(
    max_age_seconds: int,
    expires_at: datetime | None,
    next_edge: datetime | None,
    *,
    picks_format: bool,
    is_immutable: bool = False,
    private: bool = False,
) -> dict[str, str]:
    """Returns the caching headers of a picture that needs no token.

    Args:
        next_edge: When a window opens or closes, so that the URL shows something else.
        picks_format: The format was chosen by the request's Accept header.
        private: Only the browser may keep the picture.

    Raises:
        LinkExpired: `expires_at` has passed.
    """
    left = seconds_left(expires_at)
    seconds = max_age_seconds if left is None else min(max_age_seconds, left)
    audience = "private" if private else "public"
    valid_until = min(filter(None, (expires_at, next_edge)), default=None)
    headers = caching_headers(audience, seconds, valid_until, is_immutable=is_immutable and not next_edge) | ANY_ORIGIN
    if picks_format:
        headers["Vary"] = "Accept"
    return headers


def policy_of(content: Content) -> Mapping[str, str]:
    """Returns the security headers that every response with this file needs."""
    return _SVG_POLICY if content.content_type == Format.SVG else {}


def _head_of(request: Request, content: Content, headers: Mapping[str, str], made_at: datetime | None = None) -> _Head:
    """Decides between 200, 206 and 304, by the request's conditions and range.

    With `made_at`, the response has a Last-Modified header. Raises HTTPException (416).
    """
    tag = f'"{content.sha256}"'
    size = content.size_bytes
    headers = {**headers, **policy_of(content), "ETag": tag}

    is_unmodified = False
    if made_at:
        headers["Last-Modified"], is_unmodified = last_modified(request.headers, made_at)
    if is_unmodified or is_known(request.headers, tag):
        return _Head(304, headers)

    headers["Accept-Ranges"] = "bytes"
    headers["Content-Type"] = content.content_type
    part = part_asked(request, tag, size)
    if not part:
        headers["Content-Length"] = str(size)
        return _Head(200, headers)

    headers["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{size}"
    headers["Content-Length"] = str(len(part))
    return _Head(206, headers, part)


def _head_of_missing(content: Content, headers: Mapping[str, str]) -> _Head:
    """Returns the head of a 404 that shows a picture. Conditions and ranges don't apply to it."""
    type_and_length = {"Content-Type": content.content_type, "Content-Length": str(content.size_bytes)}
    return _Head(404, {**headers, **policy_of(content), **type_and_length})


async def download(
    gateway: Gateway,
    payer: Payer,
    content: Content,
    part: range | None,
    headers: Mapping[str, str],
    *,
    afterwards: Callable[[], Awaitable[None]] | None = None,
) -> Streamed:
    """Opens the file, or a part of it, and returns the response that sends it.

    Raises ImageNotFound and Unavailable.

    `afterwards` is called when the download is over, however it ends.
    """
    limits = gateway.limits
    if content.belongs_to and gateway.repairs.is_damaged(content.key):
        raise ResultLost(content.belongs_to, content.key)

    # If opening fails, this block releases everything. Otherwise `pop_all` leaves that to the response.
    async with AsyncExitStack() as held:
        if afterwards:
            held.push_async_callback(afterwards)

        # A download slot is held to the end. A transfer slot is held only while the object store is at work.
        await held.enter_async_context(limits.downloads.slot(payer))
        read_bytes = _read_bytes(gateway)
        async with limits.transfers.slot(payer):
            blob = await held.enter_async_context(opened_in_parts(gateway.ports, content, part, read_bytes))
        chunks = await held.enter_async_context(aclosing(read_in_slots(blob.chunks, limits.transfers, payer)))

        # Damage that shows halfway can't become an error response, but it can start a repair.
        watched_chunks = await held.enter_async_context(aclosing(gateway.repairs.watch(chunks, payer)))
        return Streamed(watched_chunks, held.pop_all(), 206 if part else 200, headers)


async def _download_variant(
    gateway: Gateway, payer: Payer, content: Content, part: range | None, headers: Mapping[str, str]
) -> Streamed:
    """Sends a variant from a temporary file whose checksum has been compared, or else from the object store.

    Raises VariantLost, and what `download` does.
    """
    async with AsyncExitStack() as held:
        await held.enter_async_context(gateway.limits.downloads.slot(payer))
        temporary_file = gateway.variant_files.open(payer, content, part, _read_bytes(gateway))
        chunks = await held.enter_async_context(temporary_file)
        if chunks:
            return Streamed(chunks, held.pop_all(), 206 if part else 200, headers)

    # A checksum covers the whole picture, so without that file all of it is sent. A server may ignore a range
    # (RFC 9110, 14.2).
    whole_headers = {name: value for name, value in headers.items() if name != "Content-Range"}
    whole_headers["Content-Length"] = str(content.size_bytes)
    return await download(gateway, payer, content, part=None, headers=whole_headers)


def _read_bytes(gateway: Gateway) -> int:
    return AHEAD_BYTES if gateway.limits.downloads.running <= AHEAD_AT_ONCE else CHUNK_BYTES
