"""The route that changes an image's file name, tags and metadata."""

from typing import Any

from fastapi import Request, Response
from pydantic import BaseModel, ConfigDict, Field

from common.domain.change import Change
from common.domain.labels import checked_tags
from common.usecases.change_image import change_image
from gateway.answers.reading import entity_tag, image_resource, json_response, versions_matched
from gateway.auth import Caller
from gateway.http.filenames import kept_name
from gateway.inputs.parameters import ImageId
from gateway.inputs.terms import read_wanted
from gateway.state import InGateway


class ImageChange(BaseModel):
    model_config = ConfigDict(extra="forbid")

    filename: str = Field(default_factory=str, min_length=1, description="replaces the file name")
    tags: list[str] | None = Field(default_factory=list, description="replace all tags")
    metadata: dict[str, Any] | None = Field(default_factory=dict, description="is merged (RFC 7396): null removes a member")


async def patch_image(caller: Caller, gateway: InGateway, image_id: ImageId, request: Request) -> Response:
    """Change the file name, tags or metadata. What you leave out stays. With `If-Match`, only if the image still has that ETag."""
    content_type = (await gateway.image(caller, image_id)).content_type
    wanted = await read_wanted(request, ImageChange)
    change = Change(
        filename=kept_name(wanted.filename, content_type) if wanted.filename else None,
        tags=checked_tags(wanted.tags or ()) if "tags" in wanted.model_fields_set else None,
        metadata=wanted.metadata,
        versions=versions_matched(request),
    )
    async with gateway.limits.changes.slot(caller.subject):
        image = await change_image(gateway.ports, caller, image_id, change)
        resource = await image_resource(gateway, image)
    return json_response(resource, {"Cache-Control": "no-store", "ETag": entity_tag(image, has_link=resource.has_presigned_urls)})
