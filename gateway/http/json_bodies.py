"""Reads bodies in JSON: small ones, and no longer than a client may take for any body."""

from fastapi import Request
from fastapi.exceptions import RequestValidationError
from pydantic import BaseModel, ValidationError

from common.errors import TooLarge, UnsupportedMedia
from gateway.http.multipart import with_min_rate

# A processing may have a thousand characters.
MAX_JSON_BYTES = 4 * 1024
MAX_ERRORS = 10


def has_body(request: Request) -> bool:
    return request.headers.get("Content-Length", "0") != "0" or "Transfer-Encoding" in request.headers


def is_json(request: Request) -> bool:
    media_type = request.headers.get("Content-Type", "").partition(";")[0].strip().lower()
    return media_type == "application/json" or (request.method, media_type) == ("PATCH", "application/merge-patch+json")


async def json_body[M: BaseModel](request: Request, model: type[M], max_bytes: int = MAX_JSON_BYTES) -> M:
    """Reads the request's JSON body into `model`.

    Raises UnsupportedMedia, TooLarge, StalledBody, and RequestValidationError, which names the field.
    """
    if not is_json(request):
        raise UnsupportedMedia("Send the body as application/json.")
    body = bytearray()
    async for chunk in with_min_rate(request.stream()):
        body += chunk
        if len(body) > max_bytes:
            raise TooLarge(f"The body may have {max_bytes} bytes.")
    try:
        return model.model_validate_json(bytes(body))
    except ValidationError as error:
        errors = error.errors(include_url=False, include_input=False)[:MAX_ERRORS]
        found = [{**each, "loc": ("body", *each["loc"])} for each in errors]
        raise RequestValidationError(found) from None


def describes_json(model: type[BaseModel], *, is_required: bool = True) -> dict[str, object]:
    """Describes the body for OpenAPI."""
    return {
        "requestBody": {"required": is_required, "content": {"application/json": {"schema": model.model_json_schema()}}}
    }
