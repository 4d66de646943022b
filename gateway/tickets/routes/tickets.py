"""Tickets: an account asks for one, and whoever has its address uploads without a token."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Path, Request, Response
from pydantic import BaseModel, BeforeValidator, Field, create_model

from common.config.settings import Settings
from common.domain.accounts.payer import Payer
from common.domain.accounts.ticket import MAX_UPLOADS, TICKET_PREFIX, Ticket
from common.domain.confirmed_reads import confirmed_reads
from common.domain.images.image import Image
from common.domain.images.protecting_fields import CLOSING_FIELDS, standard_name
from common.domain.steps.arguments import MAX_SIDE
from common.errors import ImageNotFound, Unavailable
from common.formats import opt_ins_of
from common.resources import ImageResource, ImageResult, RenditionResource
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, has_body
from gateway.http.multipart import FormFields, ReceivedForm
from gateway.problems import DOCUMENTED
from gateway.requests.options import OptionsRequest, read_json
from gateway.requests.parameters import ImageId
from gateway.requests.uploads import FIELDS, KeyHeader, received_form
from gateway.requests.windows import refuse_closing
from gateway.responses.reading import NO_STORE, add_read, image_resource, json_response
from gateway.responses.waiting import awaited
from gateway.state import MAX_HELD_RENDITIONS, Gateway, InGateway
from gateway.tickets import delete_ticket as deleting
from gateway.tickets.accept_by_ticket import accept_by_ticket
from gateway.tickets.check_ticket import admit_reader, as_sent, get_ticket_image
from gateway.tickets.create_ticket import create_ticket

TICKETS = "/api/v1/tickets"
TICKET = f"{TICKET_PREFIX}{{secret}}"
# If a form has several files, the one with such a name is the picture. Some versions of Uppy call it files[].
_ONLY_THE_FILE = FormFields(
    file=(*FIELDS.file, "files[]"),
    texts=dict.fromkeys(CLOSING_FIELDS, 1),  # read only to be refused
    is_ignored=lambda _: True,
    takes_any_file=True,
    read_name=standard_name,
)
_ISSUER_SETS_WINDOW = f"Only the ticket's issuer sets a window or `private`, in POST {TICKETS}"
_FORM = {"type": "object", "properties": {"image": {"type": "string", "format": "binary"}}, "required": ["image"]}
_OF_FILE = ("content_type", "size_bytes", "sha256", "width", "height")
_OF_RENDITION = ("status", "processing", "attempts", "error", "result")
# The fields of each resource that a ticket's holder sees. All others are for the owner.
_PUBLIC = {
    "ImageResult": (*_OF_FILE, "url"),
    "RenditionResource": (*_OF_RENDITION, "page"),
    "ImageResource": (
        *_OF_FILE,
        *_OF_RENDITION,
        *("id", "filename", "frames", "pages", "duration", "priority", "rendition", "renditions", "placeholder"),
        *("created_at", "updated_at", "completed_at"),
    ),
}


def _ticket_id_of(text: str) -> UUID:
    try:
        return UUID(text)
    except ValueError:
        raise ImageNotFound(deleting.NO_SUCH_TICKET) from None


TicketId = Annotated[UUID, Path(alias="id"), BeforeValidator(_ticket_id_of)]


class TicketRequest(OptionsRequest):
    expires_in: int = Field(900, ge=1, le=86_400, description="seconds")
    max_uploads: int = Field(1, ge=1, le=MAX_UPLOADS)
    max_bytes: int | None = Field(None, ge=1, description="of each picture; the service's own limit holds too")
    min_width: int | None = Field(None, ge=1, le=MAX_SIDE, description="of each upright picture, in pixels")
    min_height: int | None = Field(None, ge=1, le=MAX_SIDE, description="of each upright picture, in pixels")
    svg: bool = Field(False, strict=True, description="whether visitors may upload SVG files")
    pdf: bool = Field(False, strict=True, description="whether visitors may upload PDF files")
    video: bool = Field(False, strict=True, description="whether visitors may upload videos")
    raw: bool = Field(False, strict=True, description="whether visitors may upload camera raw files")


class IssuedTicket(BaseModel):
    id: UUID = Field(description="for deleting the ticket; it is no secret")
    url: str
    expires_at: datetime


def _public(model: type[BaseModel], **types: object) -> Any:
    """Returns a model with only the public fields.

    `types` replace those of its fields.
    """
    public = _PUBLIC[model.__name__]
    fields: dict[str, Any] = {
        name: (types.get(name, field.annotation), ...) for name, field in model.model_fields.items() if name in public
    }
    return create_model(f"Public{model.__name__}", **fields)


_RESULT = _public(ImageResult) | None
_RENDITION = _public(RenditionResource, result=_RESULT)
# made at run time
_IMAGE = _public(ImageResource, result=_RESULT, renditions=dict[str, _RENDITION])  # type: ignore[valid-type]


def tickets_router() -> APIRouter:
    router = APIRouter(tags=["Tickets"], responses=DOCUMENTED)
    body = describes_json(TicketRequest, is_required=False)
    router.post(TICKETS, status_code=201, response_model=IssuedTicket, openapi_extra=body)(issue_ticket)
    router.delete(f"{TICKETS}/{{id}}", status_code=204)(delete_ticket)
    # These two need no token.
    form = {"requestBody": {"required": True, "content": {"multipart/form-data": {"schema": _FORM}}}}
    router.post(TICKET, status_code=202, response_model=_IMAGE, openapi_extra=form)(upload_by_ticket)
    add_read(router, f"{TICKET}/images/{{id}}", read_by_ticket, response_model=_IMAGE)
    return router


async def issue_ticket(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Get an address at which a browser can upload without a token. What arrives there belongs to you."""
    body = await read_json(request, TicketRequest) if has_body(request) else TicketRequest.model_validate({})
    options = replace(
        body.checked(caller, gateway.settings),
        opt_ins=opt_ins_of(svg=body.svg, pdf=body.pdf, video=body.video, raw=body.raw),
        min_width=body.min_width,
        min_height=body.min_height,
    )
    new = await create_ticket(
        gateway.ports,
        gateway.limits,
        gateway.uploads,
        caller,
        options,
        expires_in_seconds=body.expires_in,
        max_uploads=body.max_uploads,
        max_bytes=body.max_bytes,
    )
    issued = IssuedTicket(
        id=new.ticket.id, url=ticket_url(gateway.settings, new.secret), expires_at=new.ticket.expires_at
    )
    return json_response(issued, status=201)


async def delete_ticket(caller: Caller, gateway: InGateway, ticket_id: TicketId) -> Response:
    """End a ticket or a direct upload at once. The images that came by it stay."""
    with gateway.limits.paid_by(caller.payer):
        await deleting.delete_ticket(gateway.ports, caller, ticket_id)
    return Response(status_code=204)


async def upload_by_ticket(secret: str, gateway: InGateway, request: Request, key: KeyHeader = None) -> Response:
    """Send a picture, from any origin. The ticket says what is made of it. `Prefer: wait=N` waits for the results."""
    refuse_closing(request.query_params, _ISSUER_SETS_WINDOW)

    @asynccontextmanager
    async def receive(payer: Payer, max_bytes: int) -> AsyncIterator[ReceivedForm]:
        async with received_form(request, gateway, payer, _ONLY_THE_FILE, max_bytes) as form:
            refuse_closing((name for name, texts in form.texts.items() if any(texts)), _ISSUER_SETS_WINDOW)
            yield form

    request_id = request.state.request_id
    with confirmed_reads(enabled=False):  # an upload commits, also when it is repeated
        ticket, image = await accept_by_ticket(
            gateway.ports, gateway.limits, gateway.uploads, secret, receive, key, request_id
        )
        try:
            response = await _awaited_response(request, gateway, ticket, image)
        except Unavailable, ImageNotFound:
            # The upload is accepted, whatever happens during the wait.
            response = await _response(gateway, ticket, image, {})
    response.status_code = 202
    response.headers["Location"] = f"{ticket_url(gateway.settings, secret)}/images/{image.id}"
    return response


async def read_by_ticket(secret: str, image_id: ImageId, gateway: InGateway, request: Request) -> Response:
    """An image that came by this ticket, until the ticket expires."""
    ticket = await admit_reader(gateway.ports, gateway.limits, secret, image_id)
    return await _awaited_response(request, gateway, ticket, await _abridged(gateway, ticket, image_id))


async def _abridged(gateway: Gateway, ticket: Ticket, image_id: UUID) -> Image:
    """As `Gateway.image`, but in the holders' slots."""
    image = await get_ticket_image(gateway.ports, gateway.limits, ticket, image_id)
    return image if image.rendition_count <= MAX_HELD_RENDITIONS else image.abridged()


async def _awaited_response(request: Request, gateway: Gateway, ticket: Ticket, image: Image) -> Response:
    applied: dict[str, str] = {}
    if gateway.limits.ticket_waits.is_free_for(ticket.payer):
        read = partial(_abridged, gateway, ticket, image.id)
        async with gateway.limits.ticket_waits.slot(ticket.payer):
            image, applied = await awaited(request, gateway, ticket.holders, image, read)
    if image.is_abridged:
        image = await get_ticket_image(gateway.ports, gateway.limits, ticket, image.id)
    return await _response(gateway, ticket, image, applied)


async def _response(gateway: Gateway, ticket: Ticket, image: Image, headers: dict[str, str]) -> Response:
    resource = _IMAGE.model_validate(await image_resource(gateway, as_sent(ticket, image)), from_attributes=True)
    again = {} if image.status.is_final else {"Retry-After": "1"}
    return json_response(resource, NO_STORE | again | headers)


def ticket_url(settings: Settings, secret: str) -> str:
    return f"{settings.base_url}{TICKET_PREFIX}{secret}"
