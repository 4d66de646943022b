"""Links, by which anybody can see a picture: making them, and following one."""

import asyncio
from datetime import UTC, datetime, timedelta
from typing import Annotated

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, ConfigDict, Field, StrictBool

from common.domain.accounts.payer import Party, Payer
from common.domain.delivery.link import PREFIX, Link, is_private
from common.domain.images.label_checks import LONGEST_KEY, checked_key
from common.domain.images.list_filter import AnyOf, ListFilter
from common.domain.processings.presets import names_preset
from common.domain.visibility.viewers import LINK_HOLDER, PRIVATE_LINK_HOLDER, Viewer
from common.errors import ImageNotFound, ResultLost
from common.observability.telemetry import OLD_KEY_LINKS
from common.resources import ImageResource
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, json_body
from gateway.images.fetch_content import content_of
from gateway.images.list_images import list_images
from gateway.links.check_link import check_link, steps_of_link, verify_link
from gateway.links.check_links import check_links
from gateway.links.find_picture import LinkedPicture
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.requests.cursors import cursor_of, position_in
from gateway.requests.parameters import DESCRIBED, ImageId, linked
from gateway.responses.pictures import picture_response, public_headers, tag_headers, tagged_not_found
from gateway.responses.reading import BYTES, IMAGE, add_read, image_resource, json_response
from gateway.state import Gateway, InGateway, gateway_of

# A century.
LONGEST_SECONDS = 36_525 * 86_400
LINKS = "/api/v1/links"
AT_ONCE = 100
# JSON may write a character of a key in twelve bytes.
MAX_BODY_BYTES = AT_ONCE * LONGEST_KEY * 12 + 16 * 1024

Key = Annotated[str, Field(min_length=1, max_length=LONGEST_KEY)]
Sha256 = Annotated[str, Field(pattern=r"^[0-9a-f]{64}$")]


class LinkRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    processing: str = Field(json_schema_extra=DESCRIBED)
    expires_in: int | None = Field(
        None, ge=1, le=LONGEST_SECONDS, description="seconds; without it, the link has no end"
    )
    private: StrictBool = Field(
        False,
        description="it also shows a private image, and no CDN or proxy may cache the picture; needs `expires_in`",
    )


class LinkResource(BaseModel):
    """`expires_at` is null for a link without an end."""

    url: str
    expires_at: datetime | None


class LinksRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    processing: str = Field(json_schema_extra=DESCRIBED)
    keys: list[Key] = Field([], max_length=AT_ONCE, description="finds the images with these keys")
    sha256s: list[Sha256] = Field([], max_length=AT_ONCE, description="finds the images of these originals")
    cursor: str | None = Field(None, max_length=600, description="`next_cursor` of the previous page")


class LinkedImage(BaseModel):
    """`url` is null for a private image, or if the picture can't be made. A request for that one link says why."""

    image: ImageResource
    url: str | None


class LinkedImagePage(BaseModel):
    """`next_cursor` is null at the end."""

    items: list[LinkedImage]
    next_cursor: str | None


def links_router() -> APIRouter:
    router = APIRouter(tags=["Links"], responses=DOCUMENTED)
    router.post(
        f"{IMAGE}/links", status_code=201, response_model=LinkResource, openapi_extra=describes_json(LinkRequest)
    )(make_link)
    router.post(LINKS, response_model=LinkedImagePage, openapi_extra=describes_json(LinksRequest))(make_links)
    return router


def shown_router() -> APIRouter:
    router = APIRouter(tags=["Links"], responses=DOCUMENTED)
    names = {
        "signature": {},
        "id": {"format": "uuid"},
        "steps": {"description": "of a processing, with / between them"},
    }
    parameters = [
        {"name": name, "in": "path", "required": True, "schema": {"type": "string", **kind}}
        for name, kind in names.items()
    ]
    add_read(
        router,
        f"{PREFIX}{{signature}}/{{id}}/{{steps:path}}",
        show_picture,
        response_class=Response,
        responses=BYTES,
        openapi_extra={"parameters": parameters},
    )
    # Whatever else begins like a link isn't signed either.
    add_read(router, f"{PREFIX}{{link:path}}", show_picture, include_in_schema=False)
    return router


async def make_link(caller: Caller, gateway: InGateway, image_id: ImageId, request: Request) -> Response:
    """Make a link by which anybody can see a picture made from this image. \
The picture is made when the link is first used."""
    image = await gateway.image(caller, image_id)
    body = await json_body(request, LinkRequest)
    settings = gateway.settings
    text = steps_of_link(image, linked(body.processing, settings))
    ends = (
        None
        if body.expires_in is None
        else datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=body.expires_in)
    )
    # Signing comes first, because it may refuse the request, and the check pins copies.
    url = settings.link(image.id, text, ends, private=body.private)
    is_preset = names_preset(body.processing)
    await check_link(
        gateway.ports,
        gateway.limits,
        gateway.renditions,
        caller,
        image,
        text,
        is_preset=is_preset,
        is_private=body.private,
    )
    return json_response(LinkResource(url=url, expires_at=ends), status=201)


async def make_links(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Find your images that have one of these keys or hashes, oldest first, and make a link without an end for each. \
The trash, earlier versions and the copies of sources are left out."""
    body = await json_body(request, LinksRequest, MAX_BODY_BYTES)
    text = linked(body.processing, gateway.settings)
    for key in body.keys:
        checked_key(key, "keys")
    any_of = AnyOf(keys=body.keys, sha256s=body.sha256s)
    wanted = ListFilter(owner=caller.subject, any_of=any_of, earlier=False, oldest_first=True)
    query = (caller.subject, repr(any_of))
    after = None if body.cursor is None else position_in(body.cursor, *query)
    items = []
    # The slot is held throughout, because a page can take megabytes of memory.
    async with gateway.limits.searches.slot(caller.payer):
        page = await list_images(gateway.ports, caller, wanted, after=after, limit=AT_ONCE)
        checked = await check_links(
            gateway.ports,
            gateway.limits,
            gateway.renditions,
            caller,
            page,
            text,
            is_preset=names_preset(body.processing),
        )
        for each in checked:
            url = gateway.settings.link(each.image.id, each.steps) if each.steps else None
            items.append(LinkedImage(image=await image_resource(gateway, each.image), url=url))
            # Signing can take most of a millisecond. This lets other requests run in between.
            await asyncio.sleep(0)
    return json_response(LinkedImagePage(items=items, next_cursor=cursor_of(page.last, *query) if page.last else None))


async def show_picture(request: Request) -> Response:
    """The picture, for anybody who has the link. It is made on the first request, and kept."""
    gateway = await gateway_of(request)
    # The server has removed the percent-encoding, which proxies may change.
    link = verify_link(gateway.settings.signing_keys, request.scope["path"])
    request.scope["state"]["steps"] = link.steps
    viewer = PRIVATE_LINK_HOLDER if is_private(request.scope["path"]) else LINK_HOLDER
    client = HttpRequester(request)
    if link.has_old_key:
        OLD_KEY_LINKS.inc()

    async def send_again() -> Response:
        return await _send(request, gateway, link, viewer, await gateway.links.find(client, link, viewer))

    try:
        picture = await gateway.links.find(client, link, viewer)
        try:
            return await _send(request, gateway, link, viewer, picture)
        except ResultLost as lost:
            return await gateway.repairs.repair(
                client, Payer(picture.rendition.owner, Party.VISITORS), lost, send_again
            )
    except ImageNotFound as error:
        return tagged_not_found(request, error, str(link.image_id))


async def _send(request: Request, gateway: Gateway, link: Link, viewer: Viewer, picture: LinkedPicture) -> Response:
    view = gateway.links.view(viewer, picture)
    headers = public_headers(
        gateway.settings.link_max_age,
        link.expires_at,
        view.until,
        picks_format=link.picks_format,
        is_immutable=True,
        private=viewer == PRIVATE_LINK_HOLDER,
    )
    headers |= tag_headers([str(link.image_id), *map(str, link.steps.marks)])
    try:
        return await picture_response(
            request, gateway, content_of(picture.rendition), picture.body, headers, is_lost=picture.is_lost
        )
    except ResultLost:
        gateway.links.forget(picture)
        raise
