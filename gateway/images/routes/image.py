"""Routes of one image: reading its resource, status and bytes, changing it, and deleting it."""

from contextlib import suppress
from functools import partial
from typing import Annotated, Any, Literal

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel, ConfigDict, Field, ValidationError, ValidatorFunctionWrapHandler, field_validator

from common.domain.accounts.principal import Principal
from common.domain.images.change import Change
from common.domain.images.filenames import safe_name
from common.domain.images.image import Image
from common.domain.images.label_checks import checked_key, checked_tags, checked_window
from common.domain.processings import processing
from common.domain.processings.focus import rounded_focus
from common.errors import InvalidParameter
from common.formats import Format
from common.resources import Focus, ImageResource, StatusResource
from gateway.auth import Caller, CallerOrReader
from gateway.http.json_bodies import describes_json
from gateway.http.negotiation import require_json, wants_content
from gateway.images.change_image import change_image
from gateway.images.delete_image import delete_image, delete_trashed_image
from gateway.images.delete_original import delete_original
from gateway.images.fetch_content import Content, content_of, find_content, find_original, first_of
from gateway.problems import DOCUMENTED
from gateway.requests.options import read_json
from gateway.requests.parameters import ImageId
from gateway.requests.windows import PUBLIC_FROM, PUBLIC_UNTIL, Edge
from gateway.responses.pictures import content_response, result_response
from gateway.responses.reading import (
    BYTES,
    CACHED,
    IMAGE,
    KNOWN,
    NEGOTIATED,
    add_read,
    entity_tag,
    image_resource,
    json_response,
    resource_response,
    versions_matched,
)
from gateway.responses.waiting import awaited
from gateway.state import Gateway, InGateway, gateway_of

OnlyIfTrashed = Annotated[
    bool, Query(description="`true` deletes the image only if it is in the trash, and otherwise gets 412")
]
OnlyIfCurrent = Annotated[
    bool, Query(description="`true` changes the image only if it isn't an earlier version, and otherwise gets 412")
]


class ImageChange(BaseModel):
    model_config = ConfigDict(extra="forbid")

    filename: str = Field(default_factory=str, min_length=1, description="replaces the file name")
    tags: list[str] | None = Field(default_factory=list, description="replace all tags")
    metadata: dict[str, Any] | None = Field(
        default_factory=dict, description="is merged (RFC 7396): null removes a member"
    )
    focus: Focus | None = Field(
        None, description="the point that crops keep, as fractions from the left and the top; null removes it"
    )
    public_from: Edge = Field(None, description=f"{PUBLIC_FROM}; null removes it")
    public_until: Edge = Field(None, description=f"{PUBLIC_UNTIL}; null removes it")
    private: bool = Field(
        default_factory=bool, strict=True, description="true lets only a login and a private link show it"
    )
    key: str | None = Field(
        None, description="moves the image; null removes its key. In the trash, the key that it gets back"
    )
    replace: bool = Field(
        default=False, strict=True, description="true takes `key` from its holder, which becomes an earlier version"
    )
    uncover: bool = Field(
        default=False, strict=True, description="true lets it `replace` an image that hides more than it does"
    )
    trashed: bool = Field(
        default_factory=bool, strict=True, description="true trashes it with its earlier versions; false restores them"
    )
    hold: bool = Field(
        default_factory=bool,
        strict=True,
        description="admins only: true keeps it and its earlier versions from deletion",
    )

    @field_validator("focus", mode="wrap")
    @classmethod
    def _one_message(cls, value: object, validate: ValidatorFunctionWrapHandler) -> object:
        """Gives one clear error for any invalid focus, in place of pydantic's error for each member."""
        # Pydantic would take true and false for 1 and 0.
        has_boolean = isinstance(value, list) and any(isinstance(each, bool) for each in value)
        if not has_boolean:
            with suppress(ValidationError):
                return validate(value)
        raise InvalidParameter(
            "focus", "must be null, or two numbers from 0 (left, top) to 1 (right, bottom), as in [0.3, 0.7]"
        )


class Deleted(BaseModel):
    message: Literal["Image deleted successfully"] = "Image deleted successfully"


def images_router() -> APIRouter:
    router = APIRouter(tags=["Images"], responses=DOCUMENTED)
    state_headers = _documented_headers(Prefer="wait=30", If_None_Match='W/"3"')
    download_headers = _documented_headers(
        If_None_Match='"9f86d081884c7d65"', Range="bytes=0-65535", If_Range='"9f86d081884c7d65"'
    )

    for path in (f"{IMAGE}/status", "/status/{id}"):
        add_read(router, path, read_status, response_model=StatusResource, responses=KNOWN, openapi_extra=state_headers)
    add_read(router, IMAGE, read_image, response_model=ImageResource, responses=BYTES, openapi_extra=state_headers)

    for path in (f"{IMAGE}/content", "/image/{id}"):
        add_read(router, path, read_content, response_class=Response, responses=BYTES, openapi_extra=download_headers)
    add_read(
        router,
        f"{IMAGE}/original",
        read_original,
        response_class=Response,
        responses=BYTES,
        openapi_extra=download_headers,
    )

    change_request = describes_json(ImageChange) | _documented_headers(If_Match="*")
    router.add_api_route(
        IMAGE, patch_image, methods=["PATCH"], response_model=ImageResource, openapi_extra=change_request
    )
    router.add_api_route(IMAGE, delete, name="delete_image", methods=["DELETE"], response_model=Deleted)
    router.delete(f"{IMAGE}/original", name="delete_original", response_model=ImageResource)(delete_only_original)
    return router


def _documented_headers(**examples: str) -> dict[str, Any]:
    """Describes request headers for OpenAPI.

    They have no pattern, because malformed ones are ignored (RFC 7240, RFC 9110).

    The examples are only text, because the API client Bruno sends every header that has an `example`.
    """
    return {
        "parameters": [
            {
                "name": name.replace("_", "-"),
                "in": "header",
                "schema": {"type": "string"},
                "description": f"As in `{example}`",
            }
            for name, example in examples.items()
        ]
    }


async def read_image(caller: CallerOrReader, image_id: ImageId, request: Request) -> Response:
    """The image resource as JSON, or the processed picture if `Accept` prefers `image/*` to JSON."""
    gateway = await gateway_of(request)  # takes less CPU time than the InGateway dependency
    image = await gateway.image(caller, image_id)
    wants_picture = wants_content(request.headers, _content_type(image))
    image, wait_headers = await _wait_if_asked(request, gateway, caller, image)

    if wants_picture:
        content = await _picture_of(gateway, caller, image)
        return await result_response(request, gateway, caller, content, NEGOTIATED | wait_headers, image_id)

    if image.is_abridged:
        # The cache holds only part of a large image. All of it can be as large as a page of search results.
        async with gateway.limits.searches.slot(caller.payer):
            image = await gateway.whole_image(caller, image_id)
            resource = await image_resource(gateway, image)
    else:
        resource = await image_resource(gateway, image)
    return resource_response(request, image, resource, wait_headers, has_link=resource.has_presigned_urls)


async def read_status(caller: CallerOrReader, image_id: ImageId, request: Request) -> Response:
    """The image's progress: `uploaded` → `queued` → `processing` → `completed` or `failed`."""
    gateway = await gateway_of(request)  # takes less CPU time than the InGateway dependency
    image = await gateway.image(caller, image_id)
    require_json(request.headers)
    image, wait_headers = await _wait_if_asked(request, gateway, caller, image)
    return resource_response(request, image, StatusResource.of(image), wait_headers)


# `read_content` and `read_original` ignore Accept, because browsers and download programs rarely set it to what they
# can really use.
async def read_content(caller: CallerOrReader, gateway: InGateway, image_id: ImageId, request: Request) -> Response:
    """The processed picture, whatever `Accept` says; `409` until there is one."""
    with gateway.limits.paid_by(caller.payer):
        content = await find_content(gateway.ports, caller, image_id)
    return await result_response(request, gateway, caller, content, CACHED, image_id)


async def read_original(caller: CallerOrReader, gateway: InGateway, image_id: ImageId, request: Request) -> Response:
    """The bytes as uploaded, whatever `Accept` says."""
    async with gateway.limits.reads.slot(caller.payer):
        content = await find_original(gateway.ports, caller, image_id)
    return await content_response(request, gateway, caller, content, CACHED)


async def patch_image(
    caller: Caller, gateway: InGateway, image_id: ImageId, request: Request, current: OnlyIfCurrent = False
) -> Response:
    """Change the file name, tags, metadata, focus, window, `private` or key, or trash or restore the image.

    What you leave out stays. With `If-Match`, only if the image still has that ETag."""
    found = await gateway.image(caller, image_id)
    body = await read_json(request, ImageChange)
    change = _change_of(request, body, found, is_for_current=current)

    image = await change_image(gateway.ports, gateway.limits, caller, found, change, gateway.renditions)
    async with gateway.limits.changes.slot(caller.payer):
        resource = await image_resource(gateway, image)
    etag = entity_tag(image, has_link=resource.has_presigned_urls)
    return json_response(resource, {"Cache-Control": "no-store", "ETag": etag})


async def delete(caller: Caller, gateway: InGateway, image_id: ImageId, trashed: OnlyIfTrashed = False) -> Response:
    """Deletes the image with its original and result, even while it is being processed.

    Its earlier versions go to the trash. An image on hold gets 409.
    """
    async with gateway.limits.changes.slot(caller.payer):
        if trashed:
            await delete_trashed_image(gateway.ports, caller, image_id)
        else:
            await delete_image(gateway.ports, caller, image_id)
    return json_response(Deleted())


async def delete_only_original(caller: Caller, gateway: InGateway, image_id: ImageId) -> Response:
    """Deletes the original, and keeps the image with its finished pictures. No further picture can be made of it."""
    async with gateway.limits.changes.slot(caller.payer):
        image = await delete_original(gateway.ports, caller, image_id)
        resource = await image_resource(gateway, image)
    return json_response(resource, {"Cache-Control": "no-store"})


async def _wait_if_asked(
    request: Request, gateway: Gateway, caller: Principal, image: Image
) -> tuple[Image, dict[str, str]]:
    """Follows `Prefer: wait`. Returns the image as it is afterwards, and the headers that tell of the wait."""
    read_again = partial(gateway.image, caller, image.id)
    return await awaited(request, gateway, caller.payer, image, read_again)


async def _picture_of(gateway: Gateway, caller: Principal, image: Image) -> Content:
    if image.status.is_final:
        return content_of(first_of(image))
    # The image may have come from the cache, and have completed since.
    with gateway.limits.paid_by(caller.payer):
        return await find_content(gateway.ports, caller, image.id)


def _change_of(request: Request, body: ImageChange, image: Image, *, is_for_current: bool) -> Change:
    """Checks what a PATCH asks for. A member that is null removes a value, and one that is left out keeps it."""
    if body.replace and body.key is None:
        raise InvalidParameter("replace", 'needs a key, as in {"key": "shoes/red.jpg", "replace": true}')
    if body.uncover and not body.replace:
        raise InvalidParameter("uncover", 'only counts for a move that replaces an image. Send "replace": true too')
    given = body.model_fields_set
    labels = {
        "tags": checked_tags(body.tags or ()),
        "metadata": body.metadata,
        "focus": rounded_focus(body.focus) if body.focus else None,
        **checked_window(body.public_from, body.public_until)._asdict(),
        "private": body.private,
    }
    return Change(
        filename=safe_name(body.filename, image.content_type) if body.filename else None,
        labels={name: value for name, value in labels.items() if name in given},
        key=checked_key(body.key),
        sets_key="key" in given,
        overwrites=body.replace,
        uncovers=body.uncover,
        trashed=body.trashed if "trashed" in given else None,
        hold=body.hold if "hold" in given else None,
        versions=versions_matched(request),
        is_for_current=is_for_current,
    )


def _content_type(image: Image) -> str:
    """Returns the type of the result, also before there is one."""
    if image.first is None:
        return image.content_type
    if image.result is not None:
        return image.result.content_type
    steps = processing.parse(image.processing, keeps_unknown=True)
    return steps.output_format(Format(image.content_type)).value
