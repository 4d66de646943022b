"""Responses with a picture's bytes, for its owner or for anybody.

This covers their headers, and streaming from the object store.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, aclosing
from datetime import datetime
from uuid import UUID

from fastapi import Request, Response

from common.domain.link import seconds_left
from common.domain.principal import Principal, visitors_of
from common.errors import ImageNotFound, ResultLost
from common.formats import Format
from common.ports.blob_store import CHUNK_BYTES
from gateway.http.conditions import is_known, last_modified, part_asked
from gateway.http.filenames import content_disposition
from gateway.http.streaming import Streamed
from gateway.http_client import HttpClient
from gateway.images.fetch_content import Content, content_of, opened_in_parts, read_in_slots, reread_by_name
from gateway.problems import ANY_ORIGIN, drop_traceback, problem_of
from gateway.state import Gateway

# An SVG that is opened directly is a document of this origin. The middleware adds `nosniff`.
_SVG_POLICY = {"Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox"}
# Large reads are faster, but stay in memory while the client is slow. So only the first few downloads read this much at
# a time.
AHEAD_BYTES = 1024 * 1024
AHEAD_AT_ONCE = 32


async def picture_response(
    request: Request,
    gateway: Gateway,
    content: Content,
    body: bytes | None,
    headers: Mapping[str, str],
    *,
    as_missing: bool = False,
    is_lost: bool = False,
    account: str | None = None,
    made_at: datetime | None = None,
) -> Response:
    """Responds with a picture that anybody may see and cache, by a link or by its path.

    `body`: the picture, if it is in memory. `as_missing`: send all of it with the status 404, whatever the conditions.
    `is_lost`: raise ResultLost if bytes have to be sent.
    `made_at`: the time for Last-Modified. `account`: who the limits charge, if not the visitors of the owner's links.
    """
    if as_missing:
        status = 404
        part = None
        headers = {
            **headers,
            **policy_of(content),
            "Content-Type": content.content_type,
            "Content-Length": str(content.size_bytes),
        }
    else:
        status, headers, part = _head_of(request, content, headers, made_at)
    if status == 304 or request.method == "HEAD":
        return Response(status_code=status, headers=headers)
    if is_lost and content.job_id:
        raise ResultLost(content.job_id, content.key)
    if body is not None:
        return Response(body[part.start : part.stop] if part else body, status, headers)
    send = _download_variant if content.is_variant else download
    response = await send(gateway, account or visitors_of(content.owner), content, part, headers)
    if as_missing:
        response.status_code = status
    return response


def tag_headers(tags: Sequence[str]) -> dict[str, str]:
    """Returns the headers by which CDNs group responses for a purge: Cloudflare's, and Fastly's."""
    return {"Cache-Tag": ",".join(tags), "Surrogate-Key": " ".join(tags)}


def tagged_not_found(request: Request, error: ImageNotFound, tag: str) -> Response:
    """Returns the 404 with a tag, because caches keep it too."""
    response = problem_of(request.scope, error)
    response.headers.update(tag_headers([tag]))
    drop_traceback(error)
    return response


def public_headers(
    max_age_seconds: int,
    expires_at: datetime | None,
    *,
    picks_format: bool,
    is_immutable: bool = False,
    private: bool = False,
) -> dict[str, str]:
    """Returns the caching headers of a picture that needs no token.

    Raises LinkExpired after `expires_at`.

    `private`: only the browser may keep the picture.
    """
    left = seconds_left(expires_at)
    seconds = max_age_seconds if left is None else min(max_age_seconds, left)
    cache_control = f"{'private' if private else 'public'}, max-age={seconds}"
    return {
        "Cache-Control": f"{cache_control}, immutable" if is_immutable else cache_control,
        **ANY_ORIGIN,
        **({"Vary": "Accept"} if picks_format else {}),
    }


async def content_response(
    request: Request, gateway: Gateway, caller: Principal, content: Content, headers: Mapping[str, str]
) -> Response:
    """Responds with the bytes of a file, or the part that the client asked for.

    Asks the object store only if bytes will be sent.

    Raises HTTPException (416), ImageNotFound and Unavailable.
    """
    name = content_disposition(content.filename, content.content_type, is_attachment=content.is_attachment)
    status, headers, part = _head_of(request, content, {**headers, "Content-Disposition": name})
    if status == 304 or request.method == "HEAD":
        return Response(status_code=status, headers=headers)
    return await download(gateway, caller.subject, content, part, headers)


async def result_response(
    request: Request,
    gateway: Gateway,
    caller: Principal,
    content: Content,
    headers: Mapping[str, str],
    image_id: UUID,
    name: str | None = None,
) -> Response:
    """Does what `content_response` does for the first or the named rendition, and has a lost picture made again."""

    async def send_again() -> Response:
        rendition = await reread_by_name(gateway.ports, gateway.limits, caller, image_id, name)
        return await content_response(request, gateway, caller, content_of(rendition), headers)

    try:
        return await content_response(request, gateway, caller, content, headers)
    except ResultLost as lost:
        drop_traceback(lost)
        return await gateway.repairs.repair(HttpClient(request), caller.subject, lost, send_again)


def policy_of(content: Content) -> Mapping[str, str]:
    """Returns the security headers that every response with this file needs."""
    return _SVG_POLICY if content.content_type == Format.SVG else {}


def _head_of(
    request: Request, content: Content, headers: Mapping[str, str], made_at: datetime | None = None
) -> tuple[int, dict[str, str], range | None]:
    """Returns the status and headers with which to respond, and the bytes to send; None for all.

    Raises HTTPException (416).

    `made_at`: the time for Last-Modified, if the response has that header.
    """
    tag = f'"{content.sha256}"'
    size = content.size_bytes
    headers = {**headers, **policy_of(content), "ETag": tag}
    is_unmodified = False
    if made_at:
        headers["Last-Modified"], is_unmodified = last_modified(request.headers, made_at)
    if is_unmodified or is_known(request.headers, tag):
        return 304, headers, None
    headers["Accept-Ranges"] = "bytes"
    headers["Content-Type"] = content.content_type
    part = part_asked(request, tag, size)
    if part:
        headers["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{size}"
    headers["Content-Length"] = str(len(part) if part else size)
    return 206 if part else 200, headers, part


async def download(
    gateway: Gateway,
    account: str,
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
    if content.job_id and gateway.repairs.is_damaged(content.key):
        raise ResultLost(content.job_id, content.key)
    async with AsyncExitStack() as opening:
        if afterwards:
            opening.push_async_callback(afterwards)
        await opening.enter_async_context(limits.downloads.slot(account))
        read_bytes = _read_bytes(gateway)
        async with limits.transfers.slot(account):
            blob = await opening.enter_async_context(opened_in_parts(gateway.ports, content, part, read_bytes))
        chunks = await opening.enter_async_context(aclosing(read_in_slots(blob.chunks, limits.transfers, account)))
        chunks = await opening.enter_async_context(aclosing(gateway.repairs.watch(chunks, account)))
        return Streamed(chunks, opening.pop_all(), 206 if part else 200, headers)


async def _download_variant(
    gateway: Gateway, account: str, content: Content, part: range | None, headers: Mapping[str, str]
) -> Streamed:
    """Does what `download` does, from a checked temporary file.

    Also raises VariantLost.
    """
    async with AsyncExitStack() as opening:
        await opening.enter_async_context(gateway.limits.downloads.slot(account))
        if chunks := await opening.enter_async_context(
            gateway.variant_files.open(account, content, part, _read_bytes(gateway))
        ):
            return Streamed(chunks, opening.pop_all(), 206 if part else 200, headers)
    # Without a file, only all bytes can be checked. A server may ignore a range (RFC 9110, 14.2).
    whole = {name: value for name, value in headers.items() if name != "Content-Range"}
    return await download(gateway, account, content, None, whole | {"Content-Length": str(content.size_bytes)})


def _read_bytes(gateway: Gateway) -> int:
    return AHEAD_BYTES if gateway.limits.downloads.running <= AHEAD_AT_ONCE else CHUNK_BYTES
