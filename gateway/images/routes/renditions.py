"""Routes of one rendition: making it, reading its state and its bytes, and deleting it."""

from functools import partial
from typing import Annotated

from fastapi import APIRouter, Path, Request, Response
from pydantic import BaseModel, ConfigDict, Field

from common.domain.image import Priority
from common.domain.principal import Principal
from common.domain.rendition import Rendition
from common.domain.upload_options import NAME, check_name, checked_priority
from common.resources import RenditionResource
from gateway.auth import Caller, CallerOrReader
from gateway.http.json_bodies import describes_json, json_body
from gateway.http.negotiation import prefers_json
from gateway.images.add_rendition import add_named_rendition
from gateway.images.delete_image import delete_rendition
from gateway.images.fetch_content import content_of, find_rendition, reread_rendition
from gateway.problems import DOCUMENTED
from gateway.requests.parameters import DESCRIBED, ImageId, resolved
from gateway.responses.pictures import content_response
from gateway.responses.reading import BYTES, IMAGE, NEGOTIATED, add_read, addresses, json_response
from gateway.responses.waiting import awaited
from gateway.state import Gateway, InGateway

RENDITION = f"{IMAGE}/renditions/{{name}}"
Name = Annotated[str, Path(json_schema_extra={"pattern": f"^{NAME}$"})]


class RenditionRequest(BaseModel):
    model_config = ConfigDict(extra="forbid", title="WantedRendition")  # as published in /openapi.json

    processing: str = Field(json_schema_extra=DESCRIBED)
    priority: str = Field(Priority.NORMAL, json_schema_extra={"enum": [*Priority]})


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


async def make_rendition(caller: Caller, gateway: InGateway, image_id: ImageId, name: Name, request: Request) -> Response:
    """Make one more picture from an upload, under a name of your choice. Nothing is made twice; one that failed is tried again."""
    image = await gateway.image(caller, image_id)
    check_name(name)
    body = await json_body(request, RenditionRequest)
    settings = gateway.settings
    priority = checked_priority(body.priority, caller, settings.high_priority_role)
    steps = resolved(body.processing, settings)
    async with gateway.limits.changes.slot(caller.subject):
        rendition = await add_named_rendition(gateway.ports, image, name, steps, priority, gateway.renditions)
    status = 200 if rendition.status.is_final else 202
    rendition, applied = await _awaited(request, gateway, caller, rendition)
    return _as_json(gateway, rendition, name, applied, status)


async def read_rendition(caller: CallerOrReader, gateway: InGateway, image_id: ImageId, name: Name, request: Request) -> Response:
    """The rendition's bytes, or its state as JSON if `Accept` prefers that."""
    async with gateway.limits.reads.slot(caller.subject):
        rendition = await find_rendition(gateway.ports, caller, image_id, name)
    as_json = prefers_json(request.headers, rendition.result.content_type if rendition.result else "image/*")
    rendition, applied = await _awaited(request, gateway, caller, rendition)
    if as_json:
        return _as_json(gateway, rendition, name, applied)
    return await content_response(request, gateway, caller, content_of(rendition), NEGOTIATED | applied)


async def remove_rendition(caller: Caller, gateway: InGateway, image_id: ImageId, name: Name) -> Response:
    """Delete a rendition that was added after the upload. A link to its picture has that made again.

    The picture stays if another name refers to it, or if its watermark is deleted or in the trash."""
    await gateway.image(caller, image_id)
    async with gateway.limits.changes.slot(caller.subject):
        await delete_rendition(gateway.ports, image_id, name)
    return Response(status_code=204)


async def _awaited(request: Request, gateway: Gateway, caller: Principal, rendition: Rendition) -> tuple[Rendition, dict[str, str]]:
    read = partial(reread_rendition, gateway.ports, gateway.limits, caller, rendition)
    return await awaited(request, gateway, caller, rendition, read)


def _as_json(gateway: Gateway, rendition: Rendition, name: str, headers: dict[str, str], status: int = 200) -> Response:
    if not rendition.status.is_final:
        headers = {**headers, "Retry-After": "1"}
    return json_response(RenditionResource.of(rendition, name, partial(addresses, gateway)), {**NEGOTIATED, **headers}, status)
