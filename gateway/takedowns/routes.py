"""Routes that take a picture down, by its image's id or by a URL."""

from typing import Annotated, Literal, Self
from uuid import UUID

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, ConfigDict, Field

from common.domain.accounts.principal import Principal
from common.domain.images.hidden_files import LONGEST_REASON, HiddenFile
from common.domain.images.image import Image
from common.ports.status_cache import CACHED_SECONDS
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, has_body, json_body
from gateway.images.routes.hidden_files import HiddenFileResource
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.requests.parameters import ImageId
from gateway.responses.reading import IMAGE, NO_STORE, json_response
from gateway.sources.routes.purges import LONGEST_URL, MAX_BODY_BYTES
from gateway.state import Gateway, InGateway
from gateway.takedowns.find_file import FileFinder
from gateway.takedowns.take_down import TakenDown, file_of_image, take_down

TAKEDOWNS = "/api/v1/takedowns"
# PostgreSQL can't store the character 0.
Reason = Annotated[
    str | None,
    Field(
        max_length=LONGEST_REASON,
        pattern=r"^[^\x00]*$",
        description="shown in the list of hidden files",
        examples=["A court order"],
    ),
]


class TakedownRequest(BaseModel):
    model_config = ConfigDict(extra="forbid")

    reason: Reason = None


class UrlTakedownRequest(TakedownRequest):
    url: str = Field(min_length=1, max_length=LONGEST_URL, description="a link, or a URL by path in any dialect")


class EndedImage(BaseModel):
    """An image that is in the trash now, or deleted if it was a source's copy without any work of yours."""

    id: UUID
    owner: str
    key: str | None
    filename: str
    is_copy: bool
    is_deleted: bool

    @classmethod
    def of(cls, image: Image) -> Self:
        return cls(
            id=image.id,
            owner=image.owner,
            key=image.own_key,
            filename=image.filename,
            is_copy=image.is_copy,
            is_deleted=image.deleted,
        )


class Remainder(BaseModel):
    """A place in the service where the picture can still be seen."""

    kind: Literal["other-file", "watermarked-image", "more-watermarked-images", "watermarking-source"]
    image_id: UUID | None = None
    filename: str | None = Field(None, description="the name of an `other-file`")
    source: str | None = None
    detail: str


class TakedownResource(BaseModel):
    hidden_file: HiddenFileResource
    ended: list[EndedImage]
    tags: list[str] = Field(description="the cache tags to purge from a CDN")
    remaining: list[Remainder]
    effective_in: int = Field(description="the seconds within which all gateways know")


def takedowns_router() -> APIRouter:
    router = APIRouter(tags=["Images"], responses=DOCUMENTED)
    optional_body = describes_json(TakedownRequest, is_required=False)
    router.post(f"{IMAGE}/takedown", response_model=TakedownResource, openapi_extra=optional_body)(take_image_down)
    router.post(TAKEDOWNS, response_model=TakedownResource, openapi_extra=describes_json(UrlTakedownRequest))(
        take_url_down
    )
    return router


async def take_image_down(caller: Caller, gateway: InGateway, image_id: ImageId, request: Request) -> Response:
    """Trash the image and all others of its file, and keep that file out of your account and its sources."""
    with gateway.limits.paid_by(caller.payer):
        file = await file_of_image(gateway.ports, caller, image_id)
    body = await json_body(request, TakedownRequest, MAX_BODY_BYTES) if has_body(request) else TakedownRequest()
    async with gateway.limits.changes.slot(caller.payer):
        return await _take_down(gateway, caller, file, body.reason)


async def take_url_down(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Take down the picture or file that a link or a URL by path shows."""
    body = await json_body(request, UrlTakedownRequest, MAX_BODY_BYTES)
    settings = gateway.settings
    finder = FileFinder(gateway.ports, gateway.sources, gateway.files)
    file = await finder.find(HttpRequester(request), caller, gateway.url_parser, settings.base_url, body.url.strip())
    async with gateway.limits.changes.slot(caller.payer):
        return await _take_down(gateway, caller, file, body.reason)


async def _take_down(gateway: Gateway, caller: Principal, file: HiddenFile, reason: str | None) -> Response:
    settings = gateway.settings
    sources = [each for each in gateway.url_parser.sources.values() if caller.may_see(each.owner)]
    done = await take_down(gateway.ports, caller, file, reason, sources, settings.signing_keys)
    resource = TakedownResource(
        hidden_file=HiddenFileResource.of(done.hidden_file, caller, done.filenames.get(done.hidden_file.image_id)),
        ended=[EndedImage.of(image) for image in done.ended],
        tags=done.tags,
        remaining=_remainders(done),
        effective_in=CACHED_SECONDS,
    )
    return json_response(resource, NO_STORE)


def _remainders(done: TakenDown) -> list[Remainder]:
    remainders = [
        Remainder(
            kind="other-file",
            image_id=image_id,
            filename=done.filenames.get(image_id),
            detail=f"The image {image_id} has had the same key, and is in the trash. But its file is another, and is "
            "still allowed. If it shows the same, take it down too.",
        )
        for image_id in done.other_files
    ]
    remainders += [
        Remainder(
            kind="watermarked-image",
            image_id=image_id,
            detail=f"The image {image_id} has a picture that bears it as a watermark. Trash that image too.",
        )
        for image_id in done.watermarked
    ]
    if done.has_more_watermarked:
        detail = "Further images may bear it as a watermark. Trash those above, and repeat the takedown to list more."
        remainders.append(Remainder(kind="more-watermarked-images", detail=detail))
    for name in done.watermarking:
        detail = f"The source {name} draws it as a watermark, and its stored pictures keep it. Change its `defaults`."
        remainders.append(Remainder(kind="watermarking-source", source=name, detail=detail))
    return remainders
