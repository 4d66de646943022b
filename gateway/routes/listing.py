"""Routes that list the caller's images, and say how much they have stored."""

import asyncio
from typing import Annotated

from fastapi import APIRouter, Query, Request, Response
from pydantic import StringConstraints

from common.domain.rendition import ImageStatus
from common.domain.resources import IMAGES
from common.usecases.get_usage import get_usage
from common.usecases.list_images import list_images
from gateway.answers.reading import NEGOTIATED, add_read, image_resource, json_response
from gateway.answers.schemas import USAGE, ImagePage, UsageResource
from gateway.auth import Caller
from gateway.http.negotiation import require_json
from gateway.inputs.cursors import cursor_of, position_in
from gateway.state import InGateway

Status = Annotated[ImageStatus | None, Query(description="only images with this status")]
Limit = Annotated[int, Query(ge=1, le=100, description="images per page")]
# Without control characters, which no subject and no file name has, and PostgreSQL refuses NUL.
PRINTABLE = StringConstraints(min_length=1, max_length=255, pattern=r"^[^\x00-\x1f\x7f]+$")
Owner = Annotated[str | None, PRINTABLE, Query(description="only this subject's images; somebody else's need the role admin")]
Name = Annotated[str | None, PRINTABLE, Query(description="only images whose file name contains this, in capitals or not")]
Cursor = Annotated[str | None, Query(max_length=100, description="`next_cursor` of the previous page")]


# Pages have no entity tag, so keeping one would be of no use.
NOT_KEPT = NEGOTIATED | {"Cache-Control": "private, no-store"}


def listing_router() -> APIRouter:
    router = APIRouter(tags=["Images"])
    add_read(router, IMAGES, list_page, response_model=ImagePage)
    add_read(router, USAGE, usage, response_model=UsageResource)
    return router


async def list_page(
    caller: Caller,
    gateway: InGateway,
    request: Request,
    status: Status = None,
    limit: Limit = 20,
    cursor: Cursor = None,
    owner: Owner = None,
    name: Name = None,
) -> Response:
    """The caller's images, newest first; with the role `admin`, everybody's."""
    require_json(request.headers)
    query = (caller.subject, owner, status, *([name] if name else []))
    after = None if cursor is None else position_in(cursor, *query)
    async with gateway.limits.searches.slot(caller.subject):
        page = await list_images(gateway.ports, caller, owner=owner, status=status, name=name, after=after, limit=limit)
        # Within the slot, because a page can take megabytes of memory.
        items = []
        for image in page.items:
            items.append(await image_resource(gateway, image))
            # Signing a link can take most of a millisecond. This lets other requests run in between.
            await asyncio.sleep(0)
    return json_response(ImagePage(items=items, next_cursor=cursor_of(page.last, *query) if page.last else None), NOT_KEPT)


async def usage(caller: Caller, gateway: InGateway, request: Request, owner: Owner = None) -> Response:
    """How much the caller has stored, and may store. An upload that would exceed the limit is refused with `409`."""
    require_json(request.headers)
    async with gateway.limits.searches.slot(caller.subject):
        found = await get_usage(gateway.ports, caller, owner)
    content = UsageResource(
        images=found.images, stored_bytes=found.stored_bytes, max_stored_bytes=gateway.settings.max_stored_bytes
    )
    return json_response(content, NOT_KEPT)
