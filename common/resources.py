"""The JSON of an image and its renditions, for the gateway's responses and for events.

Names and types are part of the contract.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from operator import not_
from typing import Annotated, Any, NamedTuple, Self
from uuid import UUID

from pydantic import BaseModel, ConfigDict, Field, computed_field

from common.domain.images.focus_followers import focus_steps
from common.domain.images.image import Image, Priority, Retention, Upload, first_failure
from common.domain.images.key_state import key_fields
from common.domain.images.page_names import for_all_pages, page_in
from common.domain.images.rendition import Delay, FailureCode, ImageStatus, Rendition
from common.domain.steps import Hidden
from common.domain.visibility.bound_by_names import borrowed_placeholder
from common.domain.visibility.hiding import image_hides, in_order, rendition_hides
from common.domain.visibility.uncovering import hiding_renditions
from common.domain.visibility.viewers import has_lasting_links
from common.formats import Format

IMAGES = "/api/v1/images"
WEBHOOKS = "/api/v1/webhooks"

Focus = Annotated[list[Annotated[float, Field(ge=0, le=1)]], Field(min_length=2, max_length=2)]


class Addresses(NamedTuple):
    """Where a rendition's result can be fetched without a token.

    `presigned` works for a while, or is None if the store can't make such a URL. `link` works for ever.
    """

    presigned: str | None
    link: str


AddressesOf = Callable[[Rendition], Addresses]


class ImageFailure(BaseModel):
    code: FailureCode
    detail: str


class ImageResult(BaseModel):
    model_config = ConfigDict(json_schema_serialization_defaults_required=True)

    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    download_url: str = ""
    url: str | None = Field(
        "", description="a link for pages, mails and CDNs, which works without a token; null for a private image"
    )

    def add(self, upload: Upload, addresses: Addresses, content: str) -> None:
        """Fills in the result's addresses.

        `content`: where it can be fetched with a token.
        """
        self.download_url = addresses.presigned or content
        self.url = addresses.link if has_lasting_links(upload) else None


class RenditionLinks(BaseModel):
    self_: str = Field(serialization_alias="self")


class RenditionResource(BaseModel):
    """One picture that is made from an upload."""

    status: ImageStatus
    processing: str
    page: int | None = Field(None, description="the page that it shows, counted from 1, if its steps choose one")
    focus_processing: str | None = Field(
        None, description="its steps with `fill:focus`, if it is remade whenever the image's focus changes"
    )
    hides: list[Hidden] = Field([], description="what its steps hide, and those that a remake is about to give it")
    attempts: int
    error: ImageFailure | None = Field(validation_alias="failure")
    result: ImageResult | None
    remaking: bool = Field(False, description="a new picture is being made, and this one stays until then")
    remake_error: ImageFailure | None = Field(
        None, validation_alias="remake_failure", description="why the last remake has failed"
    )
    links: RenditionLinks = Field(default_factory=lambda: RenditionLinks(self_=""))
    page_names: list[str] = Field(
        [], exclude_if=not_, description="only for a name with `page:all`: the renditions of its pages, in order"
    )

    @classmethod
    def of_pages(cls, image: Image, name: str, pages: list[str]) -> Self:
        """Describes a name's pages taken together. They have no `result` in common."""
        named = image.named()
        renditions = [named[page] for page in pages]
        status = ImageStatus.of_all(each.status for each in renditions)
        failed_remakes = [replace(each, failure=each.remake_failure) for each in renditions if each.remake_failure]
        is_content_remade = (
            image.first is not None and image.first.is_remaking(pages[0]) and image.first.awaits_new_steps
        )
        values = {
            "status": status,
            "processing": for_all_pages(renditions[0].processing),
            "hides": in_order(frozenset(hidden for each in renditions for hidden in rendition_hides(each))),
            "attempts": max(each.attempts for each in renditions),
            "failure": first_failure(renditions, image.names) if status is ImageStatus.FAILED else None,
            "result": None,
            "remaking": is_content_remade or any(named[page].is_remaking(page) for page in pages),
            "remake_failure": first_failure(failed_remakes, image.names),
            "links": RenditionLinks(self_=f"{IMAGES}/{image.id}/renditions/{name}"),
            "page_names": pages,
        }
        return cls.model_validate(values, from_attributes=True)

    @classmethod
    def of(cls, upload: Upload, rendition: Rendition, name: str, addresses_of: AddressesOf) -> Self:
        resource = cls.model_validate(rendition, from_attributes=True)
        resource.page = page_in(rendition.processing)
        resource.focus_processing = focus_steps(upload, name, rendition)
        resource.hides = in_order(rendition_hides(rendition))
        resource.remaking = rendition.is_remaking(name)
        resource.links.self_ = f"{IMAGES}/{rendition.image_id}/renditions/{name}"
        if resource.result:
            resource.result.add(upload, addresses_of(rendition), resource.links.self_)
        return resource


class Placeholder(BaseModel):
    """What a page shows while the picture loads: its mean colour, and a ThumbHash in base64.

    After `processing=none`, it describes the first picture that is made. If that was cropped, turned or recoloured, \
it changes
    once more, with the first picture that is only resized. While its renditions hide an area or faces, it \
describes one that
    hides them all, or is null."""

    color: str
    thumbhash: str


class PositionResource(BaseModel):
    """Where a picture was taken, in degrees. South and west are negative."""

    latitude: float
    longitude: float


class EmbeddedResource(BaseModel):
    """What the file says about itself in XMP, IPTC or Exif. It has only the members that the file has."""

    title: str = Field("", exclude_if=not_)
    headline: str = Field("", exclude_if=not_)
    caption: str = Field("", exclude_if=not_)
    keywords: list[str] = Field([], exclude_if=not_)
    creator: str = Field("", exclude_if=not_, description="several names have `; ` between them")
    credit: str = Field("", exclude_if=not_)
    copyright: str = Field("", exclude_if=not_)
    place: str = Field("", exclude_if=not_, description="the location, city, state and country, with `, ` between them")
    camera: str = Field("", exclude_if=not_, description="its maker and model")
    position: PositionResource | None = Field(
        None, exclude_if=not_, description="only with READ_POSITION, and until the original is deleted"
    )
    taken_at: str = Field(
        "", exclude_if=not_, description="the camera's local time in ISO 8601; the offset or the time may be missing"
    )


class Links(RenditionLinks):
    status: str
    content: str
    original: str


class ImageState(BaseModel):
    id: UUID
    status: ImageStatus
    attempts: int
    error: ImageFailure | None = Field(validation_alias="failure")
    delay: Delay | None = Field(description="set while one of its jobs pauses before a retry")
    updated_at: datetime


class StatusResource(ImageState):
    @classmethod
    def of(cls, image: Image) -> Self:
        return cls.model_validate(image, from_attributes=True)


class ImageResource(ImageState):
    """`width` and `height` are of the upright picture, in pixels. `processing`, `attempts` and `result` are those of \
the first
    rendition, whose name is `rendition`. `status` and `error` are those of all renditions that the upload asked for."""

    model_config = ConfigDict(json_schema_serialization_defaults_required=True)

    owner: str
    filename: str
    content_type: str
    size_bytes: int
    sha256: str
    width: int
    height: int
    frames: int | None = Field(description="1 for a still picture; null if it isn't known, as for a video")
    pages: int | None = Field(description="how many a PDF or a TIFF of several pages has; null for a picture")
    duration: float | None = Field(description="a video's, in seconds; null for other files")
    processing: str
    priority: Priority
    tags: list[str]
    metadata: dict[str, Any]
    embedded: EmbeddedResource | None = Field(description="null until the file was read")
    key: str | None
    former_key: str | None = Field(description="the key that it has lost to a replacement")
    replaces: UUID | None = Field(description="the image that had the key when this one was accepted with `replace`")
    trashed: bool = Field(validation_alias="is_trashed")
    trashed_at: datetime | None
    trashed_key: str | None = Field(description="the key that it gets back when it is restored")
    original_deleted_at: datetime | None = Field(description="when its original was deleted, if only results are left")
    purge_at: datetime | None = Field(description="when it will be deleted from the trash; null while it is held")
    hold: bool = Field(description="nothing deletes it or its original, until an admin ends the hold")
    focus: Focus | None = Field(description="the point that crops keep, as fractions from the left and the top")
    public_from: datetime | None = Field(description="its links and paths work only from this time on")
    public_until: datetime | None = Field(description="its links and paths stop working at this time")
    private: bool = Field(description="only a login and a private link show it")
    is_copy: bool = Field(description="a source has fetched it, and replaces or deletes it as its origin does")
    rendition: str | None = Field(
        None, description="the name of the first rendition; null if the upload asked for none"
    )
    result: ImageResult | None
    renditions: dict[str, RenditionResource] = {}
    omitted_pages: int = Field(
        0,
        exclude_if=not_,
        description="only in lists and events: how many pages `renditions` leaves out; `links.self` has all of them",
    )
    hides: list[Hidden] = Field([], description="what its renditions hide, and a picture that you publish should too")
    hiding_renditions: dict[str, str] = Field(
        {}, description="the names of the renditions that hide all of that, each with the steps for a link"
    )
    placeholder: Placeholder | None = None
    created_at: datetime
    completed_at: datetime | None

    @computed_field  # type: ignore[prop-decorator]  # mypy does not support it on properties
    @property
    def links(self) -> Links:
        own = f"{IMAGES}/{self.id}"
        return Links(self_=own, status=f"{own}/status", content=f"{own}/content", original=f"{own}/original")

    @classmethod
    def of(cls, image: Image, addresses_of: AddressesOf, retention: Retention) -> Self:
        renditions = {
            name: RenditionResource.of(image, each, name, addresses_of) for name, each in image.named().items()
        }
        values = {name: getattr(image, name) for name in _FROM_IMAGE} | key_fields(image.key_state)
        values |= {"renditions": renditions, "rendition": next(iter(renditions), None) if image.first else None}
        values |= {"purge_at": retention.purge_at(image), "frames": image.known_frames}
        values["private"] = bool(image.private)
        values["pages"] = Format(image.content_type).document_pages(image.pages)
        resource = cls.model_validate(values, from_attributes=True)
        if hidden := image_hides(image):
            resource.hides = in_order(hidden)
            resource.hiding_renditions = hiding_renditions(image)
        if image.first and image.result and resource.result:
            resource.result.add(image, addresses_of(image.first), resource.links.content)
            if image.result.color and image.result.thumbhash:
                resource.placeholder = Placeholder(color=image.result.color, thumbhash=image.result.thumbhash)
        elif borrowed := borrowed_placeholder(image):
            resource.placeholder = Placeholder(color=borrowed[0], thumbhash=borrowed[1])
        return resource

    @property
    def has_presigned_urls(self) -> bool:
        """Whether it contains addresses that work for a while only."""
        results = [rendition.result for rendition in self.renditions.values()]
        return any(result is not None and "://" in result.download_url for result in results)


_FROM_IMAGE = ["failure", "is_trashed", *(name for name in ImageResource.model_fields if hasattr(Image, name))]
