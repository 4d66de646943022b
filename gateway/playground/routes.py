"""The route that says what clients may ask for, checks a processing, and translates between processings and URLs."""

from dataclasses import dataclass
from typing import Annotated, Literal
from uuid import UUID

from fastapi import APIRouter, Query, Request, Response
from pydantic import BaseModel, ConfigDict, Field

from common.config.settings import Settings
from common.domain.accounts.principal import Principal
from common.domain.delivery import link
from common.domain.images.image import NO_PROCESSING, Image
from common.domain.steps import Hidden
from common.domain.visibility.uncovering import would_uncover
from common.errors import InvalidParameter
from gateway.auth import CallerOrReader
from gateway.http.negotiation import require_json
from gateway.images.get_image import image_id_of
from gateway.playground.step_descriptions import described_steps
from gateway.playground.translate_url import needs_signature, read_query
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.requests.parameters import DESCRIBED_IN_QUERY, linked, resolved
from gateway.responses.reading import NOT_CACHED, add_read, json_response
from gateway.state import Gateway, InGateway

PROCESSING = "/api/v1/processing"
ProcessingParameter = Annotated[
    str | None, Query(description="as in an upload; with `image`, as in a link", json_schema_extra=DESCRIBED_IN_QUERY)
]
UrlParameter = Annotated[
    str | None, Query(description="a link or a source's URL to read, or with `image`, only a query such as ?w=400")
]
ImageIdParameter = Annotated[str | None, Query(description="the id of an image, for which you want the `source_url`")]


class ArgumentResource(BaseModel):
    """A value after the step's name. With a `default`, it may be left out."""

    model_config = ConfigDict(from_attributes=True)

    name: str
    kind: Literal["integer", "number", "choice", "color"]
    minimum: int | float | None
    maximum: int | float | None
    choices: list[str] | None
    default: int | float | str | None


class StepResource(BaseModel):
    model_config = ConfigDict(from_attributes=True)

    name: str
    description: str
    examples: list[str]
    is_plugin: bool
    hides: list[Hidden] = Field(description="what it can hide in the picture itself, depending on its arguments")
    arguments: list[ArgumentResource] | None = Field(
        description="in their order; null if the step has a grammar of its own"
    )


class ProcessingResource(BaseModel):
    processing: str = Field(description="the canonical text of what was asked about, or else of the default")
    asked_processing: str | None = Field(
        description="with `url`: `processing`, with `fill:focus` or `fill:middle` if that is what its crop does"
    )
    default_processing: str = Field(
        description="the steps of an upload that names no processing and no rendition, or `none`"
    )
    presets: dict[str, str] = Field(description="what clients may write as @name")
    presets_only: bool = Field(description="whether presets are all that clients may ask for")
    steps: list[StepResource] = Field(description="all steps, with those of plugins")
    image_id: UUID | None = Field(description="with `url`: the image that it shows")
    source_url: str | None = Field(
        description="with `image`: the URL by path of the same picture, if a source shows it"
    )
    ignored: list[str] = Field(
        description="with `url`: its parameters that are ignored, as in the header Ignored-Parameters"
    )
    needs_signature: bool = Field(
        description="whether `url` or `source_url` is a source's URL that needs one in production"
    )
    remarks: list[str] = Field(
        description="with `url`: why a parameter is ignored or a width isn't reached, in words for people"
    )
    would_uncover: bool = Field(
        description="with `image` or `url`: whether the picture would show something that the image hides"
    )


@dataclass(frozen=True, slots=True)
class _RequestResult:
    """The fields of a `ProcessingResource` that depend on the request."""

    processing: str
    asked_processing: str | None = None
    image_id: UUID | None = None
    source_url: str | None = None
    ignored: tuple[str, ...] = ()
    needs_signature: bool = False
    remarks: tuple[str, ...] = ()
    would_uncover: bool = False


def processing_router() -> APIRouter:
    router = APIRouter(tags=["Renditions"], responses=DOCUMENTED)
    add_read(router, PROCESSING, check_processing, response_model=ProcessingResource)
    return router


async def check_processing(
    caller: CallerOrReader,
    gateway: InGateway,
    request: Request,
    processing: ProcessingParameter = None,
    url: UrlParameter = None,
    image: ImageIdParameter = None,
) -> Response:
    """List the steps, and check a processing. `422` says what is wrong with it.

    Some steps also depend on the picture's size. Those are checked only with `image`."""
    require_json(request.headers)
    settings = gateway.settings

    if url is not None:
        result = await _read_url(caller, gateway, request, url, image, processing)
    elif image is not None:
        result = await _write_url(caller, gateway, image, processing)
    elif processing and processing.strip():
        result = _RequestResult(resolved(processing, settings).canonical)
    else:
        result = _RequestResult(_default_processing(settings))

    content = ProcessingResource(
        processing=result.processing,
        asked_processing=result.asked_processing,
        default_processing=_default_processing(settings),
        presets=settings.presets,
        presets_only=settings.presets_only,
        steps=[StepResource.model_validate(step) for step in described_steps()],
        image_id=result.image_id,
        source_url=result.source_url,
        ignored=list(result.ignored),
        needs_signature=result.needs_signature,
        remarks=list(result.remarks),
        would_uncover=result.would_uncover,
    )
    return json_response(content, NOT_CACHED)


async def _read_url(
    caller: Principal, gateway: Gateway, request: Request, url: str, image_id: str | None, processing: str | None
) -> _RequestResult:
    """Translates a whole URL, or a query such as `?w=400` for the given image, into a processing."""
    settings = gateway.settings
    if image_id is None and processing is None:
        client = HttpRequester(request, settings.proxy_networks)
        translation = await gateway.urls.read(client, caller, gateway.url_parser, settings.base_url, url)
        image = await gateway.whole_image(caller, translation.image_id)
    elif url.startswith("?") and image_id is not None and processing is None:
        image = await gateway.whole_image(caller, image_id_of(image_id))
        translation = read_query(gateway.url_parser, image, url.removeprefix("?"))
    else:
        raise InvalidParameter("url", "names the image and the processing itself; leave `image` and `processing` out")

    return _RequestResult(
        translation.processing,
        asked_processing=translation.asked_processing,
        image_id=translation.image_id,
        ignored=translation.ignored,
        needs_signature=translation.needs_signature,
        remarks=translation.remarks,
        would_uncover=_uncovers(image, translation.processing),
    )


async def _write_url(caller: Principal, gateway: Gateway, image_id: str, processing: str | None) -> _RequestResult:
    """Checks a processing against an image, and finds a source's URL for the same picture."""
    settings = gateway.settings
    image = await gateway.whole_image(caller, image_id_of(image_id))
    link_processing = linked(processing, settings)

    url = await gateway.urls.write(caller, gateway.url_parser, image, link_processing)
    uncovers = _uncovers(image, link_processing)
    if url is None:
        return _RequestResult(link_processing, would_uncover=uncovers)

    path, _, query = url.partition("?")
    return _RequestResult(
        link_processing,
        source_url=settings.base_url + url,
        needs_signature=needs_signature(gateway.url_parser, path, query),
        would_uncover=uncovers,
    )


def _uncovers(image: Image, link_processing: str) -> bool:
    return would_uncover(image, link_processing.removesuffix(f"|{link.AUTO}"))


def _default_processing(settings: Settings) -> str:
    """Returns the canonical text of the processing for an upload that names none."""
    return next((steps.canonical for steps in settings.default_renditions.values()), NO_PROCESSING)
