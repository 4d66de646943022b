"""The upload: one operation at three addresses."""

from typing import Any

from fastapi import APIRouter, Request, Response
from fastapi.exceptions import RequestValidationError

from common.domain import labels
from common.domain.confirmed_reads import confirmed_reads
from common.domain.image import Image, Priority
from common.errors import TooLarge
from common.formats import Format
from common.resources import IMAGES, ImageResource
from gateway.auth import Caller
from gateway.http.json_bodies import is_json
from gateway.problems import DOCUMENTED
from gateway.requests.options import REPLACE, ImportRequest, read_json
from gateway.requests.parameters import DESCRIBED, EXAMPLES
from gateway.requests.uploads import FIELDS, KeyHeader, form_fields, options_of, received_form
from gateway.responses.uploads import accepted
from gateway.state import gateway_of
from gateway.uploads.accept_upload import UploadRequest, accept_upload
from gateway.uploads.import_image import downloaded

ADDRESSES = ("/api/v1/upload", IMAGES, "/upload")
_SEND_A_FORM = "JSON only imports a `url`. Send a file as multipart/form-data, in the field image"


def uploads_router() -> APIRouter:
    router = APIRouter(tags=["Uploads"], responses=DOCUMENTED)
    for path in ADDRESSES:
        body = _form_documentation()
        if path == IMAGES:
            body["content"]["application/json"] = {"schema": ImportRequest.model_json_schema()}
        router.post(path, status_code=202, response_model=ImageResource, openapi_extra={"requestBody": body})(upload)
    return router


async def upload(caller: Caller, request: Request, key: KeyHeader = None) -> Response:
    """Send a picture. After a `202` it is safe, and always ends as `completed` or `failed`.

    With an `Idempotency-Key`, the same upload can be repeated for 24 hours, and returns the first one's image.
    `Prefer: wait=N` waits for the results."""
    gateway = await gateway_of(request)  # cheaper than the dependency
    ports = gateway.ports
    limits = gateway.limits
    policy = gateway.uploads
    settings = gateway.settings
    owner = caller.subject
    request_id = request.state.request_id

    async def accept() -> Image:
        if request.scope["route"].path == IMAGES and is_json(request):
            body = await _read_import(request)
            options = body.checked(caller, settings)
            async with downloaded(ports, limits, policy, owner, body.url, body.filename) as file:
                sent = UploadRequest(
                    owner=owner, file=file, options=options, request_id=request_id, idempotency_key=key
                )
                return await accept_upload(ports, limits, policy, sent, actor=caller.actor)
        async with received_form(request, gateway, owner, form_fields(settings), policy.max_form_bytes) as form:
            options = options_of(form, caller, settings)
            sent = UploadRequest(owner=owner, file=form, options=options, request_id=request_id, idempotency_key=key)
            return await accept_upload(ports, limits, policy, sent, actor=caller.actor)

    with confirmed_reads(enabled=False):  # an upload commits, also when it is repeated
        return await accepted(request, gateway, caller, accept)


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
        if found := next(filter(_suggests_a_file, errors), None):
            found["msg"] += f". {_SEND_A_FORM}"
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
                f"Up to {labels.MAX_TAGS} tags of up to {labels.LONGEST_TAG} characters. Repeat the field for each."
            ),
        },
        "metadata": {
            "type": "string",
            "default": "{}",
            "description": "A JSON object of up to 4 KiB, which is only kept.",
        },
        "key": {
            "type": "string",
            "default": "",
            "maxLength": labels.LONGEST_KEY,
            "description": "Your own, unique name for it.",
        },
        "replace": {"type": "boolean", "default": False, "description": REPLACE},
    }
    schema = {"type": "object", "properties": fields, "required": ["image"], "additionalProperties": False}
    kinds = ", ".join(kind.value for kind in Format)
    # Without `explode`, /docs joins a list's items with commas.
    lists = {name: {"style": "form", "explode": True} for name, maximum in FIELDS.texts.items() if maximum > 1}
    encoding = {"image": {"contentType": kinds}, **lists}
    return {"required": True, "content": {"multipart/form-data": {"schema": schema, "encoding": encoding}}}
