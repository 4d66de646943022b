"""Defines the routes that serve pictures by path, and the route that lists a caller's sources.

One handler, `show_by_path`, serves the URLs of sources (`/s/shop/cat.jpg?w=320`), of imgproxy and of thumbor. It needs
no login: a URL is allowed by its signature, or because its source is public.

Responses carry *cache tags*, by which a CDN can purge all the pictures of a path or of an image.
"""

from functools import lru_cache, partial
from pathlib import PurePosixPath
from typing import Any

from fastapi import APIRouter, Request, Response
from pydantic import BaseModel, Field

from common.domain.delivery.cache_tags import key_tag
from common.domain.images.filenames import safe_name
from common.domain.sources.file_types import extension_of
from common.domain.sources.source import PREFIX
from common.errors import ImageNotFound
from common.observability.telemetry import OLD_KEY_LINKS
from gateway.auth import CallerOrReader
from gateway.dialects.ignored_names import ignored_names
from gateway.dialects.url_parser import IMGPROXY, THUMBOR, ParsedRequest, UrlParser
from gateway.http.filenames import content_disposition
from gateway.http.negotiation import require_json
from gateway.images.fetch_content import deleted_original_as_missing
from gateway.problems import DOCUMENTED
from gateway.requester import HttpRequester
from gateway.responses.pictures import picture_response, public_headers, tag_headers, tagged_not_found
from gateway.responses.reading import BYTES, NO_STORE, NOT_CACHED, add_read, json_response
from gateway.sources.routes.files import file_response
from gateway.sources.show_picture import ShownPicture
from gateway.state import Gateway, InGateway, gateway_of

# Longer URLs are parsed for each request, so that the caches stay small.
MAX_CACHED_URL_LENGTH = 1000
# The most characters of a path that go into a file's name. With more, the headers could outgrow a proxy's buffer.
MAX_FILENAME_LENGTH = 200
# The paths of thumbor's health check. A load balancer may call it by IP address. Such a request lacks THUMBOR_HOST and
# so doesn't get thumbor's prefix, which is why the bare path is listed too.
HEALTHCHECKS = "/healthcheck", f"{THUMBOR}healthcheck", f"{THUMBOR}healthcheck/"
# The query parameters that the OpenAPI document lists.
_DOCUMENTED_QUERY_PARAMETERS = {
    "w": "the width in pixels",
    "h": "the height in pixels",
    "fit": "clip, max, crop, min, scale, fill or fillmax",
    "q": "the quality, from 1 to 100",
    "fm": "the format",
    "auto": "`format` picks the format by `Accept`",
    "preset": "a preset's name",
    "s": "the signature, last",
}
SOURCES = "/api/v1/sources"


class SourceResource(BaseModel):
    name: str
    url: str = Field(description="a picture's path follows this, after a slash")
    key_prefix: str
    public: bool = Field(description="whether its URLs work without a signature")
    pdf: bool = Field(description="whether it shows the pages of PDFs")
    video: bool = Field(description="whether it shows the frames of videos")
    raw: bool = Field(description="whether it shows camera raw files")


class SourceList(BaseModel):
    items: list[SourceResource]


def sources_router() -> APIRouter:
    router = APIRouter(tags=["Sources"], responses=DOCUMENTED)
    for path in HEALTHCHECKS:
        add_read(router, path, thumbor_healthcheck, include_in_schema=False)
    add_read(
        router,
        f"{PREFIX}{{source}}/{{path:path}}",
        show_by_path,
        response_class=Response,
        responses=BYTES,
        openapi_extra={"parameters": _documented_parameters()},
    )
    for prefix in (IMGPROXY, THUMBOR):
        add_read(router, f"{prefix}{{url:path}}", show_by_path, include_in_schema=False)
    add_read(router, SOURCES, list_sources, response_model=SourceList)
    return router


def _documented_parameters() -> list[dict[str, Any]]:
    """Returns OpenAPI's parameters for `show_by_path`, which FastAPI can't derive because it reads the raw URL."""
    in_path = [
        {"name": name, "in": "path", "required": True, "schema": {"type": "string"}} for name in ("source", "path")
    ]
    in_query = [
        {"name": name, "in": "query", "description": text, "schema": {"type": "string"}}
        for name, text in _DOCUMENTED_QUERY_PARAMETERS.items()
    ]
    return in_path + in_query


async def list_sources(caller: CallerOrReader, gateway: InGateway, request: Request) -> Response:
    """The sources that you own. Each shows your image with the key `key_prefix` + PATH at `url`/PATH."""
    require_json(request.headers)
    items = [
        SourceResource(
            name=name,
            url=f"{gateway.settings.base_url}{PREFIX}{name}",
            key_prefix=each.key_prefix,
            public=each.public,
            pdf=each.pdf,
            video=each.video,
            raw=each.raw,
        )
        for name, each in sorted(gateway.url_parser.sources.items())
        if each.owner == caller.subject
    ]
    return json_response(SourceList(items=items), NOT_CACHED)


async def thumbor_healthcheck(request: Request) -> Response:
    """Says that the process is running, in thumbor's words."""
    return Response("WORKING", headers={"Cache-Control": "no-cache"}, media_type="text/plain")


def _parse(parser: UrlParser, path: str, query: str) -> tuple[ParsedRequest, str]:
    """Returns the request, and the cache tag of its path."""
    parsed = parser.parse(path, query)
    return parsed, key_tag(parser.link_keys[0], parsed.source.owner, parsed.source.key_prefix + parsed.path)


_parse_cached = lru_cache(maxsize=2048)(_parse)


async def show_by_path(request: Request) -> Response:
    """A source's picture, in the size that imgix's parameters ask for. \
It is fetched and made on the first request, and kept."""
    gateway = await gateway_of(request)
    path = request.scope["raw_path"].decode(errors="replace")
    query = request.scope["query_string"].decode(errors="replace")
    parse = _parse_cached if len(path) + len(query) <= MAX_CACHED_URL_LENGTH else _parse
    parsed, path_tag = parse(gateway.url_parser, path, query)
    if parsed.has_old_key:  # Operators watch this count to learn when a rotated signing key can be removed.
        OLD_KEY_LINKS.inc()

    client = HttpRequester(request, gateway.settings.proxy_networks)
    timings = client.timings
    timings.source = parsed.source.name
    timings.is_public = parsed.source.public
    request.scope["state"]["timings"] = timings

    try:
        if parsed.options.is_file:
            response = await file_response(request, gateway, client, parsed, path_tag)
            timings.format = extension_of(parsed.path)
            timings.is_file = True
            return response
        with deleted_original_as_missing():
            return await gateway.sources.show(client, parsed, partial(_respond, request, gateway, path_tag))
    except ImageNotFound as error:
        return tagged_not_found(request, error, path_tag)


async def _respond(
    request: Request, gateway: Gateway, path_tag: str, parsed: ParsedRequest, picture: ShownPicture
) -> Response:
    """Returns the response with a picture, or 304 if the client already has it."""
    # A description (JSON about the image) gets no Last-Modified. It changes when the owner moves the image's focus,
    # but `made_at` doesn't.
    made_at = None if parsed.options.description else picture.made_at
    response = await picture_response(
        request,
        gateway,
        picture.content,
        picture.body,
        _picture_headers(parsed, picture, path_tag),
        as_missing=picture.is_fallback,
        made_at=made_at,
        payer=picture.payer,
    )
    # The timings name the format briefly: `image/svg+xml` becomes `svg`.
    subtype = picture.content.content_type.rpartition("/")[2]
    request.scope["state"]["timings"].format = subtype.removesuffix("+xml")
    request.scope["state"]["steps"] = picture.steps
    return response


def _picture_headers(parsed: ParsedRequest, picture: ShownPicture, path_tag: str) -> dict[str, str]:
    """Returns the headers for caches, the list of ignored parameters, and the file's name."""
    options = parsed.options
    headers = public_headers(
        picture.max_age_seconds, options.expires_at, picture.next_edge, picks_format=bool(options.auto_formats)
    )
    if not picture.is_cacheable:
        headers |= NO_STORE
    headers |= tag_headers([*map(str, picture.image_ids), path_tag])

    ignored = ignored_names(options) if options.ignored or options.slips else None
    if ignored:
        headers["Ignored-Parameters"] = ", ".join(ignored)

    content_type = picture.content.content_type
    if options.uses_original_filename:
        disposition = _imgproxy_disposition(options.filename, parsed.path, content_type, options.is_attachment)
        headers["Content-Disposition"] = disposition
    elif options.filename is not None or options.is_attachment:
        name = safe_name(options.filename or parsed.path, content_type)
        headers["Content-Disposition"] = content_disposition(name, content_type, is_attachment=options.is_attachment)
    return headers


@lru_cache(maxsize=2048)
def _imgproxy_disposition(filename: str | None, path: str, content_type: str, is_attachment: bool) -> str:
    """Returns imgproxy's Content-Disposition: the URL's name or that of the file, with the extension of the result."""
    name = safe_name(filename or PurePosixPath(path).stem[:MAX_FILENAME_LENGTH], content_type)
    return content_disposition(name, content_type, is_attachment=is_attachment, is_brief=True)
