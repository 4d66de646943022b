"""What all routes that read share: HEAD beside GET, caching headers, and streaming from the object store.

Clients may keep a response for themselves (`private`), and have to ask each time whether it is still current (`no-cache`).
"""

import asyncio
import re
import time
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from typing import Any

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel

from common.domain.image import Image
from common.domain.principal import Principal
from common.domain.rendition import Rendition
from common.formats import Format
from common.ports.blob_store import Bucket
from common.resources import IMAGES, Addresses, ImageResource
from gateway.http.conditions import is_known, last_modified, part_asked, tags_to_match
from gateway.http.filenames import content_disposition
from gateway.images.fetch_content import Content
from gateway.responses.downloads import download
from gateway.state import Gateway

CACHED = {"Cache-Control": "private, no-cache", "Vary": "Authorization"}
# For responses that also depend on what the client accepts.
NEGOTIATED = CACHED | {"Vary": "Accept, Authorization"}
# An SVG that is opened directly is a document of this origin. The middleware adds `nosniff`.
_SVG_POLICY = {"Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; img-src data:; sandbox"}
# How long a client may reuse a resource with a presigned link in it.
LINK_WINDOW_SECONDS = 300
FEW_RENDITIONS = 4
_VERSION_TAG = re.compile(r'"([0-9]{1,18})(?:-[0-9]+)?"')


def add_read(router: APIRouter, path: str, endpoint: Callable[..., Any], **documentation: Any) -> None:
    """Adds GET and HEAD. HEAD isn't repeated in the description."""
    router.add_api_route(path, endpoint, methods=["GET"], **documentation)
    router.add_api_route(path, endpoint, methods=["HEAD"], include_in_schema=False)


def json_response(content: BaseModel, headers: Mapping[str, str]) -> Response:
    return Response(content.model_dump_json(by_alias=True), headers=headers, media_type="application/json")


def addresses(gateway: Gateway, rendition: Rendition) -> Addresses:
    result, link = rendition.result, gateway.settings.link(rendition.image_id, rendition.processing)
    # The object store can't send an SVG's policy.
    if result is None or result.content_type == Format.SVG:
        return Addresses(None, link)
    disposition = content_disposition(rendition.filename, result.content_type)
    return Addresses(gateway.ports.blobs.link(Bucket.PROCESSED, result.key, result.content_type, disposition), link)


async def image_resource(gateway: Gateway, image: Image) -> ImageResource:
    """Signing a link can take most of a millisecond. If the image has many renditions, this lets other requests run in between."""
    if len(image.names) <= FEW_RENDITIONS:
        return ImageResource.of(image, partial(addresses, gateway), gateway.settings.retention)
    signed = {}
    for rendition in (*image.renditions[:1], *image.named().values()):
        signed[rendition.id] = addresses(gateway, rendition)
        await asyncio.sleep(0)
    return ImageResource.of(image, lambda rendition: signed[rendition.id], gateway.settings.retention)


def entity_tag(image: Image, *, has_link: bool) -> str:
    """Returns the ETag of an image's JSON.

    The entity tag is weak: for the same version, the meaning is the same, but not every byte. With a presigned link in the resource
    (`has_link`), the tag changes every few minutes, so that no client keeps a link that has expired."""
    return f'W/"{image.version}-{int(time.time()) // LINK_WINDOW_SECONDS}"' if has_link else f'W/"{image.version}"'


def versions_matched(request: Request) -> frozenset[int] | None:
    """Returns the versions that If-Match names, or None if any will do.

    RFC 9110 lets no weak tag match. These do, because they name the version exactly, and clients have no others."""
    tags = tags_to_match(request.headers)
    return None if tags is None else frozenset(int(found[1]) for tag in tags if (found := _VERSION_TAG.fullmatch(tag)))


def resource_response(
    request: Request, image: Image, resource: BaseModel, headers: Mapping[str, str], *, has_link: bool = False
) -> Response:
    """Responds with a resource as JSON, or with 304 if the client already has this version."""
    tag = entity_tag(image, has_link=has_link)
    headers = {**NEGOTIATED, **headers, "ETag": tag}
    if not image.status.is_final:
        headers["Retry-After"] = "1"
    if is_known(request.headers, tag):
        return Response(status_code=304, headers=headers)
    return json_response(resource, headers)


async def content_response(
    request: Request, gateway: Gateway, caller: Principal, content: Content, headers: Mapping[str, str]
) -> Response:
    """Responds with the bytes of a file, or the part that the client asked for. Asks the object store only if bytes will be sent.

    Raises range_not_satisfiable, ImageNotFound and Unavailable."""
    name = content_disposition(content.filename, content.content_type, is_attachment=content.may_have_scripts)
    status, headers, part = head_of(request, content, {**headers, "Content-Disposition": name})
    if status == 304 or request.method == "HEAD":
        return Response(status_code=status, headers=headers)
    return await download(gateway, caller.subject, content, part, headers)


def policy_of(content: Content) -> Mapping[str, str]:
    """Returns the security headers that every response with this file needs."""
    return _SVG_POLICY if content.content_type == Format.SVG else {}


def head_of(
    request: Request, content: Content, headers: Mapping[str, str], made_at: datetime | None = None
) -> tuple[int, dict[str, str], range | None]:
    """Returns the status and headers with which to respond, and the bytes to send; None for all. Raises range_not_satisfiable.

    `made_at`: the time for Last-Modified, if the response has that header."""
    tag, size = f'"{content.sha256}"', content.size_bytes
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


async def accepted(gateway: Gateway, image: Image) -> Response:
    resource = await image_resource(gateway, image)
    headers = {"Location": resource.links.self_, "Cache-Control": "no-store"}
    return Response(resource.model_dump_json(by_alias=True), 202, headers, "application/json")


IMAGE = f"{IMAGES}/{{id}}"
PICTURE = {kind.value: {"schema": {"type": "string", "format": "binary"}} for kind in Format}
KNOWN: dict[int | str, dict[str, Any]] = {304: {"description": "The client already has this version (If-None-Match)"}}
BYTES: dict[int | str, dict[str, Any]] = {
    **KNOWN,
    200: {"description": "The bytes, streamed", "content": PICTURE},
    206: {"description": "The bytes of one range", "content": PICTURE},
}


# Pages have no entity tag, so keeping one would be of no use.
NOT_CACHED = NEGOTIATED | {"Cache-Control": "private, no-store"}
