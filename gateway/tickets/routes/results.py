"""Adds an image without its original, from pictures that were sent as direct uploads."""

from datetime import UTC, datetime
from functools import partial
from typing import Annotated, Any
from uuid import UUID

from fastapi import APIRouter, Request, Response
from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, StrictBool, ValidationError

from common.domain.ids import uuid7
from common.domain.images.embedded import Embedded
from common.domain.images.filenames import safe_name
from common.domain.images.image import NO_PROCESSING, Upload
from common.domain.images.kept_results import KeptResults
from common.domain.images.key_state import holding
from common.domain.images.label_checks import checked_key, checked_metadata, checked_tags, checked_window
from common.domain.images.labels import Labels
from common.domain.images.upload_options import check_name
from common.domain.processings.focus import rounded_focus
from common.domain.processings.processing import parse
from common.errors import InvalidParameter
from common.formats import Format
from common.resources import EmbeddedResource, Focus, ImageResource
from gateway.auth import Caller
from gateway.http.json_bodies import describes_json, json_body
from gateway.problems import DOCUMENTED
from gateway.requests.options import RESPECT_TRASH
from gateway.requests.windows import PRIVATE, PUBLIC_FROM, PUBLIC_UNTIL, Edge
from gateway.responses.reading import NO_STORE, image_resource, json_response
from gateway.state import InGateway
from gateway.tickets.accept_results import ResultsRequest, accept_results

WITHOUT_ORIGINAL = "/api/v1/images-without-original"
# A thousand pages fit, with long steps.
MAX_BODY_BYTES = 2 * 1024 * 1024
_LARGEST_INTEGER = 2**31 - 1
Count = Annotated[int, Field(ge=1, le=_LARGEST_INTEGER)]


class ImageWithoutOriginal(BaseModel):
    """The original's facts and the labels have the same names and meanings as in an image."""

    model_config = ConfigDict(extra="forbid")

    filename: str = Field(max_length=4096)
    content_type: str = Field(json_schema_extra={"enum": [kind.value for kind in Format]})
    size_bytes: int = Field(ge=1, le=2**53)
    sha256: str = Field(pattern=r"^[0-9a-f]{64}$")
    width: Count
    height: Count
    frames: Count | None = 1
    pages: Count | None = None
    duration: float | None = Field(None, ge=0, le=_LARGEST_INTEGER // 1000)
    embedded: dict[str, Any] | None = None
    original_deleted_at: AwareDatetime = Field(ge=datetime(2000, 1, 1, tzinfo=UTC), lt=datetime(9999, 1, 1, tzinfo=UTC))

    processing: str = Field(NO_PROCESSING, description="the steps of the first rendition, or `none`")
    renditions: dict[str, str] = Field(min_length=1, description="for each name its steps")
    focus_processings: dict[str, str] = Field({}, description="for names that follow the focus, their steps with it")
    pictures: dict[str, UUID] = Field(description="for each of those steps, the direct upload that has its picture")
    color: str | None = Field(None, pattern=r"^#[0-9a-f]{6}$", description="of the placeholder")
    thumbhash: str | None = Field(None, pattern=r"^[A-Za-z0-9+/]{4,64}={0,2}$", description="of the placeholder")
    trust_hiding: StrictBool = Field(False, description="you vouch that each picture hides what its steps do")

    key: str | None = None
    tags: list[str] = []
    metadata: dict[str, Any] | None = None
    focus: Focus | None = None
    public_from: Edge = Field(None, description=PUBLIC_FROM)
    public_until: Edge = Field(None, description=PUBLIC_UNTIL)
    private: StrictBool | None = Field(None, description=PRIVATE)
    respect_trash: StrictBool = Field(False, description=RESPECT_TRASH)

    def checked(self, owner: str, request_id: str) -> ResultsRequest:
        """Raises InvalidParameter and InvalidProcessing."""
        results = KeptResults(
            upload=self._upload(owner, request_id),
            first_processing=None if self.processing == NO_PROCESSING else _canonical(self.processing),
            placeholder=(self.color, self.thumbhash) if self.color and self.thumbhash else None,
            trusts_hiding=self.trust_hiding,
        )
        upload_ids = {_canonical(steps): upload_id for steps, upload_id in self.pictures.items()}
        if unmatched := upload_ids.keys() ^ set(results.processings):
            raise InvalidParameter(
                "pictures", f"must have the steps of `processing` and `renditions`, but differs in {min(unmatched)}"
            )
        if len(set(upload_ids.values())) < len(upload_ids):
            raise InvalidParameter("pictures", "names an upload twice; announce a file for each picture")
        return ResultsRequest(results=results, upload_ids=upload_ids, respects_trash=self.respect_trash)

    def _upload(self, owner: str, request_id: str) -> Upload:
        if self.content_type not in Format:
            raise InvalidParameter("content_type", "must be that of a format which the service takes, as in image/jpeg")
        for name in self.renditions:
            check_name(name)
        if not self.focus_processings.keys() <= self.renditions.keys():
            raise InvalidParameter("focus_processings", "may have only names of `renditions`")
        return Upload(
            id=uuid7(),
            owner=owner,
            filename=safe_name(self.filename, Format(self.content_type)),
            content_type=self.content_type,
            size_bytes=self.size_bytes,
            sha256=self.sha256,
            width=self.width,
            height=self.height,
            frames=self.frames or 0,
            pages=self.pages,
            duration=self.duration,
            embedded=self._embedded(),
            original_deleted_at=self.original_deleted_at.astimezone(UTC),
            request_id=request_id,
            names={name: _canonical(steps) for name, steps in self.renditions.items()},
            followers={name: _canonical(steps) for name, steps in self.focus_processings.items()},
            key_state=holding(checked_key(self.key)),
            **self._labels().stated_labels(),
        )

    def _embedded(self) -> Embedded:
        try:
            facts = EmbeddedResource.model_validate(self.embedded or {})
        except ValidationError:
            raise InvalidParameter("embedded", "must be as in an image: texts, and a list of `keywords`") from None
        texts = facts.model_dump(exclude={"keywords", "position"})  # a position goes with the original
        return Embedded(**texts, keywords=tuple(facts.keywords)).tidied()

    def _labels(self) -> Labels:
        labels = Labels(
            tags=checked_tags(self.tags),
            metadata=checked_metadata(self.metadata),
            focus=rounded_focus(self.focus) if self.focus else None,
            private=self.private,
        )
        return labels.with_window(checked_window(self.public_from, self.public_until))


def _canonical(steps: str) -> str:
    """Nothing is drawn, so the steps may name a plugin or a watermark that only the other service had."""
    return parse(steps, keeps_unknown=True).canonical


def results_router() -> APIRouter:
    router = APIRouter(tags=["Uploads"], responses=DOCUMENTED)
    router.post(
        WITHOUT_ORIGINAL,
        status_code=201,
        response_model=ImageResource,
        openapi_extra=describes_json(ImageWithoutOriginal),
    )(add_without_original)
    return router


async def add_without_original(caller: Caller, gateway: InGateway, request: Request) -> Response:
    """Add an image whose original was deleted, with its finished pictures. Send each as a direct upload first, \
and don't complete those. Repeat this request to get the same image."""
    async with gateway.limits.uploads.slot(caller.payer):
        body = await json_body(request, ImageWithoutOriginal, MAX_BODY_BYTES)
        checking = partial(body.checked, caller.subject, request.state.request_id)
        checked = await gateway.limits.in_thread(caller.payer, checking)
        image = await accept_results(gateway.ports, gateway.limits, gateway.uploads, caller, checked)
        resource = await image_resource(gateway, image)
    return json_response(resource, {"Location": resource.links.self_} | NO_STORE, 201)
