"""The upload: one operation at three addresses."""

import asyncio
from contextlib import aclosing
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from typing import Annotated, Any

from fastapi import APIRouter, Header, Request, Response

from common.config.settings import Settings
from common.domain import processing
from common.domain.ids import uuid7
from common.domain.image import DEFAULT_NAME, AskedBy, Image, Principal, Priority
from common.domain.processing import Processing
from common.domain.resources import IMAGES, ImageResource
from common.errors import InvalidParameter, TooManyRenditions
from common.formats import Format
from common.observability.telemetry import UPLOAD_BYTES, UPLOADS, UPLOADS_SHED, log
from common.observability.tracing import traceparent
from common.usecases.add_rendition import expected_bytes, further_rendition
from common.usecases.submit_upload import submit_upload
from gateway.answers.reading import image_resource
from gateway.http.filenames import kept_name
from gateway.http.multipart import IMAGE_FIELDS, REPEATED, Form, receive_form
from gateway.inputs.inspection import inspect
from gateway.inputs.renditions import PROCESSING, check_name, checked_priority, resolved
from gateway.state import Caller, Gateway, InGateway

KeyHeader = Annotated[
    str | None,
    Header(
        alias="Idempotency-Key",
        min_length=1,
        max_length=255,
        pattern=r"^[\x20-\x7e]+$",
        description="chosen by the client; repeated uploads with the same key create one image",
    ),
]
ADDRESSES = ("/api/v1/upload", IMAGES, "/upload")


def uploads_router() -> APIRouter:
    router = APIRouter(tags=["Uploads"])
    for path in ADDRESSES:
        router.add_api_route(
            path,
            upload,
            methods=["POST"],
            status_code=202,
            response_model=ImageResource,
            openapi_extra={"requestBody": _form_documentation()},
        )
    return router


async def upload(caller: Caller, gateway: InGateway, request: Request, key: KeyHeader = None) -> Response:
    """Send a picture. After a `202` it is safe, and always ends as `completed` or `failed`.

    With an `Idempotency-Key`, the same upload can be repeated for 24 hours, and is answered with the first one's image."""
    if not gateway.uploads.has_one_for(caller):
        UPLOADS_SHED.inc()
    declared = request.headers.get("Content-Length", "")
    async with gateway.uploads.taken_by(caller):
        async with (
            aclosing(request.stream()) as body,
            receive_form(
                body,
                request.headers.get("Content-Type", ""),
                int(declared) if declared.isdecimal() else None,
                gateway.settings.max_upload_bytes,
                partial(gateway.form_thread, caller),
            ) as form,
        ):
            image = await _submit(gateway, caller, form, key, request.state.request_id)
        UPLOADS.labels(image.content_type).inc()
        UPLOAD_BYTES.inc(image.size_bytes)
        log.info("upload accepted", image_id=str(image.id), content_type=image.content_type, size_bytes=image.size_bytes)
        # Still in its place, because this may wait, and the image of a repeated upload can take half a megabyte.
        resource = await image_resource(gateway, caller, image)
    headers = {"Location": resource.links.self_, "Cache-Control": "no-store"}
    return Response(resource.model_dump_json(by_alias=True), 202, headers, "application/json")


async def _submit(gateway: Gateway, caller: Principal, form: Form, key: str | None, request_id: str) -> Image:
    settings = gateway.settings
    priority = checked_priority(form.texts.get("priority", [Priority.NORMAL])[0], caller, settings.high_priority_role)
    # A hostile file can take a tenth of a second, and many renditions some milliseconds each. Many of them at once would leave no
    # thread and no time for other callers.
    async with gateway.inspections.of(caller):
        names = await _names(form, settings)
        header = await gateway.pauses.in_thread(caller, partial(inspect, form.path, settings.limits))
        size = header.upright_size
        now = datetime.now(UTC)
        # Two names for the same processing share a rendition.
        first, *others = {steps.canonical: steps for steps in names.values()}.values()
        if len(names) > gateway.renditions.most:
            raise TooManyRenditions(
                f"An image may have {gateway.renditions.most} renditions, and this asks for {len(names)}. Ask for fewer."
            )
        image = Image(
            id=uuid7(),
            owner=caller.subject,
            filename=kept_name(form.filename, header.kind),
            content_type=header.kind.value,
            size_bytes=form.size_bytes,
            sha256=form.sha256,
            width=size[0],
            height=size[1],
            frames=header.frames,
            processing=first.canonical,
            priority=priority,
            created_at=now,
            updated_at=now,
            request_id=request_id,
            traceparent=traceparent(),
            expected_bytes=expected_bytes(first, header.kind, size, header.frames, gateway.renditions),
        )
        further = []
        for steps in others:
            await asyncio.sleep(0)
            further.append(further_rendition(image, steps, gateway.renditions, priority, AskedBy.UPLOAD))
    if list(names) != [DEFAULT_NAME]:
        image = replace(image, names={name: steps.canonical for name, steps in names.items()}, has_more=bool(further))
    if further:
        image = image.as_whole(further)
    policy, turn = gateway.renditions, gateway.transfer(caller)
    return await submit_upload(gateway.ports, image, form.path, policy.stale_after, key, policy.max_stored_bytes, turn)


async def _names(form: Form, settings: Settings) -> dict[str, Processing]:
    """Returns the renditions that the form asks for, by name. Raises InvalidParameter and InvalidProcessing."""
    asked = [f"{DEFAULT_NAME}={text}" for text in form.texts.get("processing", []) if text]
    asked += form.texts.get("rendition", [])
    names: dict[str, Processing] = {}
    for text in asked or [f"{DEFAULT_NAME}="]:
        await asyncio.sleep(0)
        name, has_steps, steps = text.partition("=")
        check_name(name)
        if name in names:
            raise InvalidParameter("rendition", f"the name {name} is given twice; each rendition needs its own")
        names[name] = resolved(steps if has_steps else f"@{name}", settings)
    return names


def _form_documentation() -> dict[str, Any]:
    """Describes the form. It names only the usual one of the picture's fields, so that /docs shows a form that works."""
    picture = {"type": "string", "contentMediaType": "application/octet-stream", "format": "binary"}
    fields = {
        "image": {**picture, "description": f"The picture. Other names for the field: {', '.join(IMAGE_FIELDS[1:])}."},
        "processing": {
            "type": "string",
            "default": processing.DEFAULT,
            "maxLength": processing.MAX_TEXT,
            "pattern": PROCESSING,
            "description": "Steps, separated by |, or a preset. Some steps depend on the picture's size.",
        },
        "rendition": {
            "type": "array",
            "items": {"type": "string", "pattern": r"^[a-z][a-z0-9_-]{0,31}(=.*)?$"},
            "maxItems": REPEATED["rendition"],
            "description": "Further pictures to make, as NAME=STEPS, or a preset by its name. Repeat the field for each.",
        },
        "priority": {"type": "string", "enum": list(Priority), "default": Priority.NORMAL},
    }
    schema = {"type": "object", "properties": fields, "required": ["image"], "additionalProperties": False}
    kinds = ", ".join(kind.value for kind in Format)
    return {
        "required": True,
        "content": {"multipart/form-data": {"schema": schema, "encoding": {"image": {"contentType": kinds}}}},
    }
