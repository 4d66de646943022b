"""What a rendition's routes do for a name that stands for pages: it is changed, read and waited for as one."""

from dataclasses import replace
from functools import partial
from uuid import UUID

from fastapi import Request, Response

from common.domain.accounts.principal import Principal
from common.domain.images.all_pages import pages_for
from common.domain.images.image import Image, Priority
from common.domain.images.page_names import pages_of
from common.domain.images.rendition import ImageStatus
from common.domain.processings.processing import Processing
from common.errors import ImageNotFound, NoSuchRendition
from common.resources import RenditionResource
from gateway.http.negotiation import prefers_json
from gateway.images.fetch_content import processing_failed
from gateway.images.get_image import get_current_image
from gateway.images.put_pages import PagesRequest, put_pages
from gateway.responses.reading import NEGOTIATED, json_response
from gateway.responses.waiting import awaited
from gateway.state import Gateway


async def has_pages(gateway: Gateway, caller: Principal, image_id: UUID, name: str) -> bool:
    """Whether the name stands for pages of the image. Raises ImageNotFound."""
    return bool(pages_of(name, (await _current_image(gateway, caller, image_id)).names))


async def make_pages(
    request: Request,
    gateway: Gateway,
    caller: Principal,
    image_id: UUID,
    name: str,
    steps: Processing | None,
    priority: Priority,
    *,
    remake: bool,
) -> Response:
    """Responds to a PUT with `page:all`, or to a remake of a name's pages with their own steps."""
    async with gateway.limits.changes.slot(caller.payer):
        state = await _put(gateway, caller, image_id, name, steps, priority, remake=remake)
    status = 200 if state.status.is_final else 202
    resource, headers = await _awaited_resource(request, gateway, caller, state, name)
    failure = resource.error or resource.remake_error
    if remake and failure and _is_settled(resource):
        raise processing_failed(failure.code, failure.detail)
    return json_response(resource, headers, status)


async def _put(
    gateway: Gateway,
    caller: Principal,
    image_id: UUID,
    name: str,
    steps: Processing | None,
    priority: Priority,
    *,
    remake: bool,
) -> Image:
    image = await _current_image(gateway, caller, image_id)
    policy = gateway.renditions
    pages: dict[str, Processing | None] = dict.fromkeys(pages_of(name, image.names))
    if steps:
        pages |= pages_for(name, steps, image.pages, image.named(), policy.max_pages)
    request = PagesRequest(pages=pages, priority=priority, policy=policy, remake=remake)
    return _state_of(await put_pages(gateway.ports, image, request), name)


async def read_pages(request: Request, gateway: Gateway, caller: Principal, image_id: UUID, name: str) -> Response:
    """Responds with the state of a name's pages. They have no bytes in common."""
    if not prefers_json(request.headers, "image/*"):
        raise ImageNotFound(
            f"{name} stands for a picture of each page. Fetch one of them, such as {name}-1, or ask for JSON."
        )
    state = await _read_state(gateway, caller, image_id, name)
    resource, headers = await _awaited_resource(request, gateway, caller, state, name)
    return json_response(resource, headers)


async def _awaited_resource(
    request: Request, gateway: Gateway, caller: Principal, state: Image, name: str
) -> tuple[RenditionResource, dict[str, str]]:
    read = partial(_read_state, gateway, caller, state.id, name)
    _, applied = await awaited(request, gateway, caller.payer, state, read)
    resource = _resource_of(await _current_image(gateway, caller, state.id), name)
    again = {} if _is_settled(resource) else {"Retry-After": "1"}
    return resource, {**NEGOTIATED, **applied, **again}


async def _read_state(gateway: Gateway, caller: Principal, image_id: UUID, name: str) -> Image:
    return _state_of(await _current_image(gateway, caller, image_id), name)


def _state_of(image: Image, name: str) -> Image:
    """Returns the little that a waiting request holds: the abridged image, whose status says if the pages are done."""
    is_settled = _is_settled(_resource_of(image, name))
    return replace(image.abridged(), status=ImageStatus.COMPLETED if is_settled else ImageStatus.PROCESSING)


def _is_settled(resource: RenditionResource) -> bool:
    return resource.status.is_final and not resource.remaking


def _resource_of(image: Image, name: str) -> RenditionResource:
    pages = pages_of(name, image.names)
    if not pages:
        raise NoSuchRendition
    return RenditionResource.of_pages(image, name, pages)


async def _current_image(gateway: Gateway, caller: Principal, image_id: UUID) -> Image:
    with gateway.limits.paid_by(caller.payer):
        return await get_current_image(gateway.ports, caller, image_id)
