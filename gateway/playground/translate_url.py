"""Translates between URLs and processings, in both directions.

The playground *reads* a URL to learn its image and its processing, and *writes* a source's URL for a processing. A URL
is either a link, which holds a signed processing, or a source's URL, which has parameters in one of the dialects.
"""

from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple
from urllib.parse import unquote, urlsplit
from uuid import UUID

from common.domain.accounts.principal import Principal, Role
from common.domain.delivery import link
from common.domain.images.image import Image, Upload
from common.domain.processings.processing import Processing
from common.domain.visibility.viewers import Viewed
from common.errors import ImageNotFound, InvalidLink, InvalidParameter, InvalidProcessing
from common.ports import Ports
from common.ports.work_limits import Client, WorkLimits
from gateway.dialects import Original, imgix
from gateway.dialects.ignored_names import ignored_names, ignored_reasons
from gateway.dialects.imgix.query import Query
from gateway.dialects.svg_output import CLEANED
from gateway.dialects.unsigned_sizes import within_sizes
from gateway.dialects.url_parser import IMGPROXY, PREFIXES, ParsedRequest, UrlParser
from gateway.images.add_rendition import RenditionPolicy, check_with_marks
from gateway.images.get_image import get_image
from gateway.links.check_link import verify_link
from gateway.playground.asked_crops import OTHER_FOCUSES, crops_at_point, with_asked_crops
from gateway.playground.source_urls import TargetPicture, find_url, locations_of
from gateway.sources.choose_processing import choose_processing
from gateway.sources.show_picture import SourcePictures
from gateway.sources.unsigned_budget import Visitor

NOT_YOURS = "You have no image at this URL. Log in as the source's owner or as an admin."


class Translation(NamedTuple):
    """The picture that a URL shows.

    Attributes:
        processing: The steps that make the picture, as a link would write them.
        asked_processing: These steps with the crop that the URL asks for (see asked_crops.py).
        ignored: The parameters that the header `Ignored-Parameters` would name.
        needs_signature: The URL belongs to a source, which would refuse it unsigned in production.
        remarks: Sentences that say why the picture isn't what the URL seems to ask for.
    """

    image_id: UUID
    processing: str
    asked_processing: str
    ignored: tuple[str, ...] = ()
    needs_signature: bool = False
    remarks: tuple[str, ...] = ()


class UrlTranslator:
    """Reads and writes URLs for the playground, with the same lookups and limits as visitors' requests."""

    def __init__(self, ports: Ports, limits: WorkLimits, policy: RenditionPolicy, pictures: SourcePictures) -> None:
        self._ports = ports
        self._limits = limits
        self._policy = policy
        self._pictures = pictures
        self._facts = pictures.facts

    async def read(self, client: Client, caller: Principal, parser: UrlParser, base_url: str, url: str) -> Translation:
        """Returns what a link or a source's URL shows.

        This fetches the source's file as a visitor's request would, and raises the errors that the visitor would get.
        It raises ImageNotFound if the caller may not see the image.
        """
        path, query = _gateway_path(parser, base_url, url)
        if path.startswith(link.PREFIX):
            return await self._read_link(caller, parser, path)

        request = parser.parse(path, query)
        if not caller.may_see(request.source.owner):
            raise ImageNotFound(NOT_YOURS)
        upload, marks = await self._pictures.originals(client, request)
        processing = await self._processing_of(request, upload, marks)
        asked = await self._as_asked(processing, request, upload, marks)

        # An SVG that is sent as a file has the same format for every browser.
        picks_format = bool(request.options.auto_formats) and processing != CLEANED
        remarks = list(ignored_reasons(request.options, _fit_parameter(query)))
        if width := _unreached_width(request, Original.of(upload), processing):
            remarks.append(
                f"The width of {width} pixels isn't reached, "
                "because unsigned URLs enlarge only for a fill, crop or scale, up to one megapixel."
            )

        return Translation(
            image_id=upload.id,
            processing=_link_text(processing, picks_format=picks_format),
            asked_processing=_link_text(asked, picks_format=picks_format),
            ignored=tuple(ignored_names(request.options)),
            needs_signature=needs_signature(parser, path, query),
            remarks=tuple(remarks),
        )

    async def write(self, caller: Principal, parser: UrlParser, image: Image, text: str) -> str | None:
        """Returns the path and query of a source's URL that applies the processing `text`, or None.

        The URL is signed only if no unsigned URL shows the picture. A caller who may only read never gets a signature,
        because a signed URL lets anybody see the picture.

        Raises InvalidProcessing if the picture can't be made.
        """
        processing, picks_format = link.parse_link_steps(text)
        upload = Viewed.for_owner(image)
        checkable = link.processing_to_check(processing, picks_format=picks_format)
        with self._limits.paid_by(caller.payer):
            await check_with_marks(self._ports, upload, checkable, self._policy)

        locations = locations_of(parser, upload)
        if not locations:
            return None

        visitor = Visitor(locations[0].source, is_signed=True)
        page = await self._facts.at_page(upload, processing.page or 1, visitor)
        target = TargetPicture.of(Original.of(page), processing, picks_format=picks_format)

        url = find_url(parser, locations, target, signed=False)
        if url is None and caller.role is not Role.READER:
            url = find_url(parser, locations, target, signed=True)
        return url

    async def _read_link(self, caller: Principal, parser: UrlParser, path: str) -> Translation:
        verified = verify_link(parser.link_keys, unquote(path))
        with self._limits.paid_by(caller.payer):
            await get_image(self._ports, caller, verified.image_id)  # raises ImageNotFound for another's image
        text = link.link_steps_text(verified.steps, picks_format=verified.picks_format)
        return Translation(verified.image_id, text, asked_processing=text)

    async def _as_asked(
        self, processing: Processing, request: ParsedRequest, upload: Viewed, marks: tuple[Viewed, ...]
    ) -> Processing:
        if not any(map(crops_at_point, processing.steps)):
            return processing
        by_focus = {
            focus: await self._processing_of(request, replace(upload, focus=focus), marks) for focus in OTHER_FOCUSES
        }
        page = await self._facts.at_page(upload, request.options.page, Visitor(request.source, is_signed=True))
        return with_asked_crops(processing, Original.of(page), by_focus)

    async def _processing_of(self, request: ParsedRequest, upload: Viewed, marks: tuple[Viewed, ...]) -> Processing:
        """Returns the processing that a source's URL applies to its image."""
        options = request.options
        visitor = Visitor(request.source, is_signed=True)
        if options.auto_formats and not options.as_stored:
            # The result must keep `format:auto`, so no format is chosen for any particular browser.
            page = await self._facts.at_page(upload, options.page, visitor)
            return request.processing(Original.of(page), marks)

        # These steps may depend on facts that only the file has, such as its orientation.
        candidates = await choose_processing(self._facts, self._policy, request, visitor, upload, marks, accept="")
        return candidates[0]


def read_query(parser: UrlParser, upload: Upload, query: str) -> Translation:
    """Returns what imgix's parameters in a signed URL would make of an image, which needn't be in any source.

    Raises InvalidParameter and InvalidProcessing.
    """
    options = imgix.parse(query, parser.presets)
    if options.marks:
        raise InvalidParameter("mark", "names a file of a source, so it needs the picture's whole URL")
    if options.as_stored:
        raise InvalidParameter("orient", "depends on the file, so it needs the picture's whole URL; or use rot")

    original = Original.of_file(upload)
    processing = options.processing(original)
    by_focus = {focus: options.processing(replace(original, focus=focus)) for focus in OTHER_FOCUSES}
    asked = with_asked_crops(processing, original, by_focus)
    return Translation(
        image_id=upload.id,
        processing=_link_text(processing, picks_format=bool(options.auto_formats)),
        asked_processing=_link_text(asked, picks_format=bool(options.auto_formats)),
        ignored=tuple(ignored_names(options)),
        remarks=tuple(ignored_reasons(options, _fit_parameter(query))),
    )


def needs_signature(parser: UrlParser, path: str, query: str) -> bool:
    """Whether a valid URL is signed, or asks for more than its source would allow in production."""
    try:
        return parser.in_production.parse(path, query).is_signed
    except InvalidLink:
        return True


def _gateway_path(parser: UrlParser, base_url: str, url: str) -> tuple[str, str]:
    """Returns a URL's path and query as the gateway's routes would get them.

    For example, `https://cdn.example.com/s/shop/a.jpg?w=9` gives `("/s/shop/a.jpg", "w=9")`. The URL may have any host,
    because a CDN in front of the gateway has a name of its own.
    """
    prefixes = (link.PREFIX, *PREFIXES)
    with suppress(ValueError):
        parts = urlsplit(url.strip())
        if host_prefix := parser.hosts.get(parts.hostname or ""):
            return host_prefix + parts.path.removeprefix("/"), parts.query

        # A proxy may serve the gateway below the path of PUBLIC_URL.
        below_base = parts.path.removeprefix(urlsplit(base_url).path)
        for path in (below_base, parts.path):
            if path.startswith(prefixes):
                return path, parts.query

        if parser.imgproxy_path_pattern.match(parts.path):
            return IMGPROXY + parts.path.removeprefix("/"), parts.query

    raise InvalidParameter("url", f"takes a link or a source's URL, whose path begins with {', '.join(prefixes)}")


def _link_text(processing: Processing, *, picks_format: bool) -> str:
    """Writes the steps as a link would. If the browser decides the format, `format:auto` replaces the steps' format."""
    if picks_format:
        processing = replace(processing, format=None)
    return link.link_steps_text(processing, picks_format=picks_format)


def _fit_parameter(query: str) -> str:
    """Returns the value of imgix's parameter `fit`, or an empty string if the query has no such parameter."""
    try:
        return Query(query).text("fit")
    except InvalidParameter:  # The query isn't valid for imgix, which is fine in a URL of another dialect.
        return ""


def _unreached_width(request: ParsedRequest, original: Original, actual: Processing) -> int | None:
    """Returns the width that an unsigned URL asks for, if the limit on enlarging keeps the picture narrower.

    Returns None if the picture has that width, or if only the source's `widths` make it narrower.
    """
    options = request.options
    if request.is_signed or options.as_stored or original.kind.is_drawn:
        return None

    try:
        requested = options.processing(original)
        # The empty tuple leaves out the source's `widths`, so that only the limit on enlarging applies.
        limited = within_sizes(requested, original, (), enlarges=options.enlarges)
        requested_width, _ = requested.size_after(original.size)
        limited_width, _ = limited.size_after(original.size)
        actual_width, _ = actual.size_after(original.size)
    except InvalidParameter, InvalidProcessing:  # `original` is a PDF's first page, but the URL may crop another.
        return None
    return requested_width if max(limited_width, actual_width) < requested_width else None
