"""The response with a picture that anybody may see and cache, by a link or by its path."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from fastapi import Request, Response

from common.domain.principal import visitors_of
from common.errors import ImageNotFound
from gateway.images.fetch_content import Content
from gateway.links.check_link import seconds_left
from gateway.problems import ANY_ORIGIN, drop_traceback, problem_of
from gateway.responses.downloads import download
from gateway.responses.reading import head_of, policy_of
from gateway.state import Gateway


async def picture_response(
    request: Request,
    gateway: Gateway,
    content: Content,
    body: bytes | None,
    headers: Mapping[str, str],
    *,
    as_missing: bool = False,
    account: str | None = None,
    made_at: datetime | None = None,
) -> Response:
    """`body`: the picture, if it is in memory. `as_missing`: send all of it with the status 404, whatever the conditions.

    `made_at`: the time for Last-Modified. `account`: who the limits charge, if not the visitors of the owner's links."""
    if as_missing:
        status, part = 404, None
        headers = {**headers, **policy_of(content), "Content-Type": content.content_type, "Content-Length": str(content.size_bytes)}
    else:
        status, headers, part = head_of(request, content, headers, made_at)
    if status == 304 or request.method == "HEAD":
        return Response(status_code=status, headers=headers)
    if body is not None:
        return Response(body[part.start : part.stop] if part else body, status, headers)
    response = await download(gateway, account or visitors_of(content.owner), content, part, headers)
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
    max_age_seconds: int, expires_at: datetime | None, *, picks_format: bool, is_immutable: bool = False
) -> dict[str, str]:
    """Raises LinkExpired."""
    left = seconds_left(expires_at)
    cache_control = f"public, max-age={max_age_seconds if left is None else min(max_age_seconds, left)}"
    return {
        "Cache-Control": f"{cache_control}, immutable" if is_immutable else cache_control,
        **ANY_ORIGIN,
        **({"Vary": "Accept"} if picks_format else {}),
    }
