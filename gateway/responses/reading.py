"""Responses in JSON, and what all routes that read share: HEAD beside GET, and caching headers.

Clients may keep a response for themselves (`private`), and have to ask each time whether it is still current
(`no-cache`).
"""

import asyncio
import re
import time
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel

from common.domain.images.image import Image
from common.domain.images.rendition import Rendition
from common.formats import Format
from common.ports.blob_store import Bucket
from common.resources import IMAGES, Addresses, ImageResource
from gateway.http.conditions import is_known, tags_to_match
from gateway.http.filenames import content_disposition
from gateway.state import Gateway

CACHED = {"Cache-Control": "private, no-cache", "Vary": "Authorization"}
# For responses that also depend on what the client accepts.
NEGOTIATED = CACHED | {"Vary": "Accept, Authorization"}
# How long a client may reuse a resource with a presigned link in it.
LINK_WINDOW_SECONDS = 300
FEW_RENDITIONS = 4
_VERSION_TAG = re.compile(r'"([0-9]{1,18})(?:-[0-9]+)?"')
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
NO_STORE = {"Cache-Control": "no-store"}


def add_read(router: APIRouter, path: str, endpoint: Callable[..., Any], **documentation: Any) -> None:
    """Adds GET and HEAD.

    HEAD isn't repeated in the description.
    """
    router.add_api_route(path, endpoint, methods=["GET"], **documentation)
    router.add_api_route(path, endpoint, methods=["HEAD"], include_in_schema=False)


def json_response(content: BaseModel, headers: Mapping[str, str] = NO_STORE, status: int = 200) -> Response:
    return Response(content.model_dump_json(by_alias=True), status, headers, "application/json")


def addresses(gateway: Gateway, rendition: Rendition) -> Addresses:
    result = rendition.result
    link = gateway.settings.link(rendition.image_id, rendition.processing)
    # The object store can't send an SVG's policy.
    if result is None or result.content_type == Format.SVG:
        return Addresses(None, link)
    disposition = content_disposition(rendition.filename, result.content_type)
    return Addresses(gateway.ports.blobs.link(Bucket.PROCESSED, result.key, result.content_type, disposition), link)


async def image_resource(gateway: Gateway, image: Image) -> ImageResource:
    """Signing a link can take most of a millisecond.

    If the image has many renditions, this lets other requests run in between.
    """
    if len(image.names) <= FEW_RENDITIONS:
        return ImageResource.of(image, partial(addresses, gateway), gateway.settings.retention)
    signed = {}
    for rendition in (*image.renditions[:1], *image.named().values()):
        signed[rendition.id] = addresses(gateway, rendition)
        await asyncio.sleep(0)
    return ImageResource.of(image, lambda rendition: signed[rendition.id], gateway.settings.retention)


def entity_tag(image: Image, *, has_link: bool) -> str:
    """Returns the ETag of an image's JSON.

    The entity tag is weak: for the same version, the meaning is the same, but not every byte. With a presigned link in
    the resource (`has_link`), the tag changes every few minutes, so that no client keeps a link that has expired.
    """
    suffix = str(int(time.time()) // LINK_WINDOW_SECONDS) if has_link else ""
    if image.delay:  # it ends without a new version
        suffix += f"{image.delay.until:%H%M%S%f}"
    return f'W/"{image.version}-{suffix}"' if suffix else f'W/"{image.version}"'


def versions_matched(request: Request) -> frozenset[int] | None:
    """Returns the versions that If-Match names, or None if any will do.

    RFC 9110 lets no weak tag match. These do, because they name the version exactly, and clients have no others.
    """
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
