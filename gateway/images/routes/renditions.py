"""Routes of one rendition: making it, reading its state and its bytes, and deleting it."""

from functools import partial
from typing import Annotated

from fastapi import APIRouter, Path, Query, Request, Response
from pydantic import BaseModel, ConfigDict, Field, StrictBool

from common.domain.accounts.principal import Principal
from common.domain.images.all_pages import at_page
from common.domain.images.image import Priority
from common.domain.images.rendition import Rendition
from common.domain.images.upload_options import NAME, check_name, checked_priority
from common.domain.processings.presets import names_preset
from common.errors import InvalidParameter, NoSuchRendition
from common.resources import RenditionResource
from gateway.auth import Caller, CallerOrReader
from gateway.http.json_bodies import describes_json, json_body
from gateway.http.negotiation import prefers_json
from gateway.images.check_page_areas import check_sent_areas
from gateway.images.delete_image import delete_rendition
from gateway.images.fetch_content import (
    content_of,
    find_document,
    find_rendition,
    processing_failed,
    reread_by_name,
    reread_rendition,
)
from gateway.images.keep_page import on_own_page
from gateway.images.put_rendition import put_rendition
from gateway.images.remake_rendition import remake_rendition
from gateway.images.routes.pages import has_pages, make_pages, read_pages
from gateway.problems import DOCUMENTED
from gateway.requests.parameters import DESCRIBED, ImageId, resolved
from gateway.responses.pictures import result_response
from gateway.responses.reading import BYTES, IMAGE, NEGOTIATED, add_read, addresses, json_response
from gateway.responses.waiting import awaited
from gateway.state import Gateway, InGateway

RENDITION = f"{IMAGE}/renditions/{{name}}"
Name = Annotated[str, Path(json_schema_extra={"pattern": f"^{NAME}$"})]
Force = Annotated[bool, Query(description="delete it even if the image's path and placeholder then hide less")]


class RenditionRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    processing: str = Field(default_factory=str, json_schema_extra=DESCRIBED)
    priority: str = Field(Priority.NORMAL, json_schema_extra={"enum": [*Priority]})
    remake: StrictBool = Field(
        default_factory=bool,
        description="make it again, and keep the old picture until then; only this lets you leave out `processing`",
    )


def renditions_router() -> APIRouter:
    router = APIRouter(tags=["Renditions"], responses=DOCUMENTED)
    router.add_api_route(
        RENDITION,
        make_rendition,
        methods=["PUT"],
        status_code=202,
        response_model=RenditionResource,
        responses={200: {"model": RenditionResource, "description": "It is there already"}},
        openapi_extra=describes_json(RenditionRequest),
    )
    router.add_api_route(RENDITION, remove_rendition, methods=["DELETE"], status_code=204, response_class=Response)
    add_read(router, RENDITION, read_rendition, response_class=Response, responses=BYTES)
    return router


async def make_rendition(
    caller: Caller, gateway: InGateway, image_id: ImageId, name: Name, request: Request
) -> Response:
    """Make one more picture from an upload, under a name of your choice. Nothing is made twice; \
one that failed is tried again.

    With `remake`, the picture is made again, with new steps or its own.

    With `page:all`, it makes NAME-1 to NAME-N, and the response describes them together."""
    image = await gateway.image(caller, image_id)
    check_name(name)
    body = await json_body(request, RenditionRequest)
    settings = gateway.settings
    priority = checked_priority(body.priority, caller, settings.high_priority_role)
    steps = resolved(body.processing, settings) if "processing" in body.model_fields_set else None
    if steps is not None and not names_preset(body.processing):
        steps = await on_own_page(gateway.ports, image, name, steps)  # its areas are checked on that page
        await check_sent_areas(gateway.ports, gateway.limits, caller.payer, at_page(steps, 1), image)
    remakes_own_pages = steps is None and body.remake and await has_pages(gateway, caller, image_id, name)
    if remakes_own_pages or (steps and steps.all_pages):
        return await make_pages(request, gateway, caller, image_id, name, steps, priority, remake=body.remake)
    content = None
    async with gateway.limits.changes.slot(caller.payer):
        if body.remake:
            rendition = await remake_rendition(gateway.ports, image, name, steps, priority, gateway.renditions)
        elif steps is None:
            raise InvalidParameter("processing", "is required, unless `remake` is true")
        else:
            rendition, content = await put_rendition(gateway.ports, image, name, steps, priority, gateway.renditions)
    is_remaking = body.remake and not _is_settled(name, rendition)
    status = 200 if rendition.status.is_final and not (is_remaking or content) else 202
    if content:
        rendition, applied = await _awaited_with_content(request, gateway, caller, content, name)
    else:
        rendition, applied = await _awaited(request, gateway, caller, rendition, name, for_remake=is_remaking)
    if is_remaking and (failure := rendition.failure or rendition.remake_failure):
        raise processing_failed(failure.code, failure.detail)
    return await _as_json(gateway, caller, rendition, name, applied, status)


async def read_rendition(
    caller: CallerOrReader, gateway: InGateway, image_id: ImageId, name: Name, request: Request
) -> Response:
    """The rendition's bytes, or its state as JSON if `Accept` prefers that."""
    try:
        with gateway.limits.paid_by(caller.payer):
            rendition = await find_rendition(gateway.ports, caller, image_id, name)
    except NoSuchRendition:
        if not await has_pages(gateway, caller, image_id, name):
            raise
        return await read_pages(request, gateway, caller, image_id, name)
    as_json = prefers_json(request.headers, rendition.result.content_type if rendition.result else "image/*")
    rendition, applied = await _awaited(
        request, gateway, caller, rendition, name, for_remake=as_json and rendition.is_remaking(name)
    )
    if as_json:
        return await _as_json(gateway, caller, rendition, name, applied)
    return await result_response(request, gateway, caller, content_of(rendition), NEGOTIATED | applied, image_id, name)


async def remove_rendition(
    caller: Caller, gateway: InGateway, image_id: ImageId, name: Name, force: Force = False
) -> Response:
    """Delete any rendition but the upload's first. A link to its picture has that made again.

    The picture stays if another name refers to it, its original is lost, \
its watermark is deleted or in the trash, or today's limits refuse it."""
    await gateway.image(caller, image_id)
    async with gateway.limits.changes.slot(caller.payer):
        await delete_rendition(gateway.ports, image_id, name, gateway.renditions, force=force)
    return Response(status_code=204)


def _is_settled(name: str, rendition: Rendition) -> bool:
    return rendition.status.is_final and not rendition.is_remaking(name)


async def _awaited(
    request: Request, gateway: Gateway, caller: Principal, rendition: Rendition, name: str, *, for_remake: bool
) -> tuple[Rendition, dict[str, str]]:
    if for_remake:
        read = partial(reread_by_name, gateway.ports, gateway.limits, caller, rendition.image_id, name)
        return await awaited(request, gateway, caller.payer, rendition, read, partial(_is_settled, name))
    read = partial(reread_rendition, gateway.ports, gateway.limits, caller, rendition, name)
    return await awaited(request, gateway, caller.payer, rendition, read)


async def _awaited_with_content(
    request: Request, gateway: Gateway, caller: Principal, content: Rendition, name: str
) -> tuple[Rendition, dict[str, str]]:
    """Waits until the image's content has followed the name, which is after the name has its picture."""
    read = partial(reread_by_name, gateway.ports, gateway.limits, caller, content.image_id)
    _, applied = await awaited(request, gateway, caller.payer, content, partial(read, None), partial(_is_settled, name))
    return await read(name), applied


async def _as_json(
    gateway: Gateway, caller: Principal, rendition: Rendition, name: str, headers: dict[str, str], status: int = 200
) -> Response:
    if not _is_settled(name, rendition):
        headers = {**headers, "Retry-After": "1"}
    with gateway.limits.paid_by(caller.payer):
        document = await find_document(gateway.ports, caller, rendition.image_id, name)
    upload = document or await gateway.whole_image(caller, rendition.image_id)
    resource = RenditionResource.of(upload, rendition, name, partial(addresses, gateway))
    return json_response(resource, {**NEGOTIATED, **headers}, status)
