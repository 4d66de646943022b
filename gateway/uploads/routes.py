"""The upload: one operation at three addresses."""

from typing import Any

from fastapi import APIRouter, Request, Response
from fastapi.exceptions import RequestValidationError

from common.domain.accounts.principal import Principal
from common.domain.confirmed_reads import confirmed_reads
from common.domain.images import label_checks
from common.domain.images.image import Image, Priority
from common.domain.images.upload_options import UploadOptions
from common.errors import TooLarge
from common.formats import Format
from common.ports.work_limits import ReceivedFile
from common.resources import IMAGES, ImageResource
from gateway.auth import Caller
from gateway.http.json_bodies import is_json
from gateway.problems import DOCUMENTED
from gateway.requests.options import ORIGINAL_SIZE, REPLACE, RESPECT_TRASH, UNCOVER, ImportRequest, read_json
from gateway.requests.parameters import DESCRIBED, EXAMPLES
from gateway.requests.uploads import FIELDS, KeyHeader, form_fields, note_if_client_left, options_of, received_form
from gateway.requests.windows import PRIVATE, PUBLIC_FROM, PUBLIC_UNTIL
from gateway.responses.uploads import abridged_if_large, respond_after_wait, respond_at_once
from gateway.responses.waiting import will_wait
from gateway.state import Gateway, gateway_of
from gateway.uploads.accept_upload import accept_upload
from gateway.uploads.import_image import downloaded
from gateway.uploads.upload_request import UploadRequest

ADDRESSES = ("/api/v1/upload", IMAGES, "/upload")
_SEND_A_FORM = "JSON only imports a `url`. Send a file as multipart/form-data, in the field image"


def uploads_router() -> APIRouter:
    router = APIRouter(tags=["Uploads"], responses=DOCUMENTED)
    for path in ADDRESSES:
        body = _form_documentation()
        if path == IMAGES:
            body["content"]["application/json"] = {"schema": ImportRequest.model_json_schema()}
        router.post(path, status_code=202, response_model=ImageResource, openapi_extra={"requestBody": body})(
            upload_image
        )
    return router


async def upload_image(caller: Caller, request: Request, key: KeyHeader = None) -> Response:
    """Send a picture. After a `202` it is safe, and always ends as `completed` or `failed`.

    With an `Idempotency-Key`, the same upload can be repeated for 24 hours, and returns the first one's image.
    `Prefer: wait=N` waits for the results.

    `POST /api/v1/images`, `/api/v1/upload` and `/upload` are the same operation.
    Only the first also takes JSON, to import a picture from a URL."""
    gateway = await gateway_of(request)  # This takes less CPU time than a FastAPI dependency.
    is_import = request.scope["route"].path == IMAGES and is_json(request)

    # Every upload commits, even a repeated one. So its reads need no check of their own that the standby has the data.
    with confirmed_reads(enabled=False):
        async with gateway.limits.uploads.slot(caller.payer):
            if is_import:
                image = await _accept_import(request, gateway, caller, key)
            else:
                image = await _accept_form(request, gateway, caller, key)

            await note_if_client_left(request, gateway)
            if not will_wait(request, gateway, caller.payer, image):
                return await respond_at_once(request, gateway, caller, image)

        image = abridged_if_large(image)
        return await respond_after_wait(request, gateway, caller, image)


async def _accept_form(request: Request, gateway: Gateway, caller: Principal, key: str | None) -> Image:
    fields = form_fields(gateway.settings)
    async with received_form(request, gateway, caller.payer, fields, gateway.uploads.max_form_bytes) as form:
        options = options_of(form, caller, gateway.settings)
        return await _accept_file(request, gateway, caller, key, form, options)


async def _accept_import(request: Request, gateway: Gateway, caller: Principal, key: str | None) -> Image:
    body = await _read_import(request)
    options = body.checked(caller, gateway.settings)
    download = downloaded(gateway.ports, gateway.limits, gateway.uploads, caller.subject, body.url, body.filename)
    async with download as file:
        return await _accept_file(request, gateway, caller, key, file, options)


async def _accept_file(
    request: Request, gateway: Gateway, caller: Principal, key: str | None, file: ReceivedFile, options: UploadOptions
) -> Image:
    upload_request = UploadRequest(
        owner=caller.subject,
        payer=caller.payer,
        file=file,
        options=options,
        request_id=request.state.request_id,
        actor=caller.actor,
        idempotency_key=key,
    )
    accepted = await accept_upload(gateway.ports, gateway.limits, gateway.uploads, upload_request)
    return accepted.image


async def _read_import(request: Request) -> ImportRequest:
    """Reads an import's JSON.

    If the body may be meant as a file, the refusal says how to send one.
    """
    try:
        return await read_json(request, ImportRequest)
    except TooLarge as error:
        raise TooLarge(f"{error.detail} {_SEND_A_FORM}.") from None
    except RequestValidationError as error:
        errors = list(error.errors())
        for each in errors:
            if _suggests_a_file(each):
                each["msg"] += f". {_SEND_A_FORM}"
                break
        raise RequestValidationError(errors) from None


def _suggests_a_file(error: dict[str, Any]) -> bool:
    """Whether the error says that the body is no JSON object, lacks `url`, or has a field that is a form's file."""
    _, *path = error["loc"]
    return not path or error["type"] == "missing" or path[0] in FIELDS.file


def _form_documentation() -> dict[str, Any]:
    """Describes the form.

    It names only the usual one of the picture's fields, so that /docs shows a form that works.
    """
    picture = {"type": "string", "contentMediaType": "application/octet-stream", "format": "binary"}
    # Postman makes up a value for each text field that has no default.
    fields = {
        "image": {**picture, "description": f"The picture. Other names for the field: {', '.join(FIELDS.file[1:])}."},
        "processing": {
            "type": "string",
            "default": "",
            **DESCRIBED,
            "description": "Steps, separated by |, a preset, or `none` for no rendition. "
            "Empty: the operator's DEFAULT_PROCESSING. "
            f"Examples: `{'`, `'.join(EXAMPLES)}`.",
        },
        "rendition": {
            "type": "array",
            "default": [],
            "items": {"type": "string", "pattern": r"^([a-z][a-z0-9_-]{0,31}(=[\s\S]*)?)?$"},
            "maxItems": FIELDS.texts["rendition"],
            "examples": [["thumb=resize:200x200:fill"]],
            "description": (
                "Further pictures to make, as NAME=STEPS, or a preset by its name. Repeat the field for each."
            ),
        },
        "priority": {"type": "string", "enum": list(Priority), "default": Priority.NORMAL},
        "tag": {
            "type": "array",
            "default": [],
            "items": {"type": "string"},
            "examples": [["example"]],
            "description": (
                f"Up to {label_checks.MAX_TAGS} tags of up to {label_checks.LONGEST_TAG} characters. "
                "Repeat the field for each."
            ),
        },
        "metadata": {
            "type": "string",
            "default": "{}",
            "description": "A JSON object of up to 4 KiB, which is only kept.",
        },
        "public_from": {"type": "string", "default": "", "description": PUBLIC_FROM},
        "public_until": {"type": "string", "default": "", "description": PUBLIC_UNTIL},
        "private": {"type": "string", "enum": ["", "true", "false"], "default": "", "description": PRIVATE},
        "key": {
            "type": "string",
            "default": "",
            "maxLength": label_checks.LONGEST_KEY,
            "description": "Your own, unique name for it.",
        },
        "replace": {"type": "boolean", "default": False, "description": REPLACE},
        "uncover": {"type": "boolean", "default": False, "description": UNCOVER},
        "respect_trash": {"type": "boolean", "default": False, "description": RESPECT_TRASH},
        "original_size": {"type": "string", "default": "", "description": ORIGINAL_SIZE},
    }
    schema = {"type": "object", "properties": fields, "required": ["image"], "additionalProperties": False}
    kinds = ", ".join(kind.value for kind in Format)
    # Without `explode`, /docs joins a list's items with commas.
    lists = {name: {"style": "form", "explode": True} for name, maximum in FIELDS.texts.items() if maximum > 1}
    encoding = {"image": {"contentType": kinds}, **lists}
    return {"required": True, "content": {"multipart/form-data": {"schema": schema, "encoding": encoding}}}
