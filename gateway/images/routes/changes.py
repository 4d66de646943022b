"""The route that changes an image's file name, labels and key, and that trashes and restores it."""

from contextlib import suppress
from decimal import Decimal
from typing import Any

from fastapi import Request, Response
from pydantic import BaseModel, ConfigDict, Field, ValidationError, ValidatorFunctionWrapHandler, field_validator

from common.domain.change import Change
from common.domain.filenames import safe_name
from common.domain.labels import checked_key, checked_tags
from common.domain.step_arguments import plain
from common.errors import InvalidParameter
from common.resources import Focus
from gateway.auth import Caller
from gateway.images.change_image import change_image
from gateway.requests.options import read_json
from gateway.requests.parameters import ImageId
from gateway.responses.reading import entity_tag, image_resource, json_response, versions_matched
from gateway.state import InGateway


class ImageChange(BaseModel):
    model_config = ConfigDict(extra="forbid")

    filename: str = Field(default_factory=str, min_length=1, description="replaces the file name")
    tags: list[str] | None = Field(default_factory=list, description="replace all tags")
    metadata: dict[str, Any] | None = Field(default_factory=dict, description="is merged (RFC 7396): null removes a member")
    focus: Focus | None = Field(
        None, description="the point that crops keep, as fractions from the left and the top; null removes it"
    )
    key: str | None = Field(None, description="moves the image; null removes its key. In the trash, the key that it gets back")
    trashed: bool = Field(default_factory=bool, strict=True, description="true puts it into the trash, and false restores it")

    @field_validator("focus", mode="wrap")
    @classmethod
    def _one_message(cls, value: object, validate: ValidatorFunctionWrapHandler) -> object:
        with suppress(ValidationError):
            if not (isinstance(value, list) and any(isinstance(each, bool) for each in value)):
                return validate(value)
        raise InvalidParameter("focus", "must be null, or two numbers from 0 (left, top) to 1 (right, bottom), as in [0.3, 0.7]")


async def patch_image(caller: Caller, gateway: InGateway, image_id: ImageId, request: Request) -> Response:
    """Change the file name, tags, metadata, focus or key, or trash or restore the image. What you leave out stays.

    With `If-Match`, only if the image still has that ETag."""
    found = await gateway.image(caller, image_id)
    body = await read_json(request, ImageChange)
    change = Change(
        filename=safe_name(body.filename, found.content_type) if body.filename else None,
        tags=checked_tags(body.tags or ()) if "tags" in body.model_fields_set else None,
        metadata=body.metadata,
        focus=(_rounded(body.focus[0]), _rounded(body.focus[1])) if body.focus else None,
        sets_focus="focus" in body.model_fields_set,
        key=checked_key(body.key),
        sets_key="key" in body.model_fields_set,
        trashed=body.trashed if "trashed" in body.model_fields_set else None,
        versions=versions_matched(request),
    )
    image = await change_image(gateway.ports, gateway.limits, caller, found, change)
    async with gateway.limits.changes.slot(caller.subject):
        resource = await image_resource(gateway, image)
    return json_response(resource, {"Cache-Control": "no-store", "ETag": entity_tag(image, has_link=resource.has_presigned_urls)})


def _rounded(fraction: float) -> Decimal:
    return Decimal(plain(round(Decimal(str(fraction)), 3)))
