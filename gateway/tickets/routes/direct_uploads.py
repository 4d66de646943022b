"""Direct uploads: a client announces a file, sends it to the object store, and completes the upload."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from typing import Literal
from uuid import UUID

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, Field

from common.domain.images.filenames import safe_name
from common.domain.images.protecting_fields import CLOSING_FIELDS
from common.resources import ImageResource
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, has_body
from gateway.http.multipart import FORM_ALLOWANCE_BYTES, with_min_rate
from gateway.problems import DOCUMENTED
from gateway.requests.options import ImageRequest, read_json
from gateway.requests.parameters import ImageId
from gateway.requests.uploads import KeyHeader, body_in_time, note_if_client_left
from gateway.requests.windows import refuse_closing
from gateway.responses.reading import json_response
from gateway.responses.uploads import abridged_if_large, respond_after_wait, respond_at_once
from gateway.responses.waiting import will_wait
from gateway.state import InGateway
from gateway.tickets.create_ticket import check_announced_size, create_direct_upload
from gateway.tickets.direct_upload import complete_direct_upload, store_announced_file
from gateway.tickets.routes.tickets import TICKET, ticket_url

UPLOADS = "/api/v1/uploads"
_BYTES = "application/octet-stream"
_ANNOUNCE_WINDOW = f"Send it when you announce the file, in POST {UPLOADS}"


class AnnouncedFile(ImageRequest):
    content_type: str = Field("", max_length=255, description="the bytes decide the format, whatever this says")
    size_bytes: int = Field(ge=0)
    sha256: str = Field(pattern=r"^[0-9a-fA-F]{64}$", description="in hexadecimal")


class UploadRequest(BaseModel):
    """Send the file as the body of this request, without a token."""

    method: Literal["PUT"]
    url: str
    headers: dict[str, str]


class DirectUploadLinks(BaseModel):
    complete: str


class DirectUpload(BaseModel):
    id: UUID = Field(description="of this upload; the image gets its own")
    upload: UploadRequest
    expires_at: datetime
    links: DirectUploadLinks


def direct_uploads_router() -> APIRouter:
    router = APIRouter(tags=["Uploads"], responses=DOCUMENTED)
    router.post(UPLOADS, status_code=201, response_model=DirectUpload, openapi_extra=describes_json(AnnouncedFile))(
        announce_upload
    )
    router.post(f"{UPLOADS}/{{id}}/complete", status_code=202, response_model=ImageResource)(complete_upload)
    # This one needs no token.
    body = {"requestBody": {"required": True, "content": {_BYTES: {"schema": {"type": "string", "format": "binary"}}}}}
    router.put(f"{TICKET}/file", response_class=Response, openapi_extra=body)(put_announced_file)
    return router


async def announce_upload(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Get an address that takes exactly this file. Send it there, and complete the upload within an hour."""
    body = await read_json(request, AnnouncedFile)
    check_announced_size(gateway.uploads, body.size_bytes)
    ticket, secret, upload_link = await create_direct_upload(
        gateway.ports,
        gateway.limits,
        gateway.uploads,
        caller,
        body.checked(caller, gateway.settings),
        size_bytes=body.size_bytes,
        sha256=body.sha256.lower(),
        content_type=body.content_type,
        filename=body.filename and safe_name(body.filename, body.content_type),
    )
    url, headers = upload_link or (f"{ticket_url(gateway.settings, secret)}/file", {})
    resource = DirectUpload(
        id=ticket.id,
        upload=UploadRequest(method="PUT", url=url, headers=headers),
        expires_at=ticket.expires_at,
        links=DirectUploadLinks(complete=f"{UPLOADS}/{ticket.id}/complete"),
    )
    return json_response(resource, status=201)


async def put_announced_file(secret: str, gateway: InGateway, request: Request) -> Response:
    """Takes the file of a direct upload, where clients can't reach the object store."""
    refuse_closing(request.query_params, _ANNOUNCE_WINDOW)

    @asynccontextmanager
    async def open_body() -> AsyncIterator[AsyncIterator[bytes]]:
        async with body_in_time(request, gateway) as body:
            yield with_min_rate(body)

    ticket = await store_announced_file(
        gateway.ports, gateway.limits, secret, open_body, request.headers.get("Content-Length")
    )
    # Object stores send an ETag, and some upload widgets wait for it.
    return Response(headers={"Cache-Control": "no-store", "ETag": f'"{ticket.sha256}"'})


async def complete_upload(
    caller: Caller, gateway: InGateway, upload_id: ImageId, request: Request, key: KeyHeader = None
) -> Response:
    """Make an image of the file that was sent, with the checks and the promise of an upload. \
Repeat it to get the same image."""
    request_id = request.state.request_id
    async with gateway.limits.uploads.slot(caller.payer):
        if has_body(request):
            await _refuse_closing_in_body(request)
        image = await complete_direct_upload(
            gateway.ports, gateway.limits, gateway.uploads, caller, upload_id, key, request_id
        )

        await note_if_client_left(request, gateway)
        if not will_wait(request, gateway, caller.payer, image):
            return await respond_at_once(request, gateway, caller, image)

    image = abridged_if_large(image)
    return await respond_after_wait(request, gateway, caller, image)


async def _refuse_closing_in_body(request: Request) -> None:
    """Looks for the CLOSING_FIELDS in a body that is otherwise ignored, be it JSON or a form."""
    body = bytearray()
    async for chunk in with_min_rate(request.stream()):
        body += chunk
        if len(body) > FORM_ALLOWANCE_BYTES:
            break
    found = (name for name in CLOSING_FIELDS if f'"{name}"'.encode() in body or f"{name}=".encode() in body)
    refuse_closing(found, _ANNOUNCE_WINDOW)
