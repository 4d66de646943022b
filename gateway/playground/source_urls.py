"""Finds a source's URL that shows the same picture as a processing does.

For `fit:400x300`, that may be `/s/photos/cat.jpg?w=400&h=300&fit=max`. A source's defaults and limits affect what a URL
shows, so the URL can't be derived from the processing alone. This module proposes sets of parameters, the simplest
first, and passes each to the gateway's own parser. The first URL that is parsed into the wanted processing wins.

Two processings are compared in their *canonical* form, in which equivalent ways to write the steps are equal.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import NamedTuple
from urllib.parse import quote, urlencode

from common.domain.delivery import link
from common.domain.processings.focus import at_focus
from common.domain.processings.processing import Processing
from common.domain.sources.source import DIGEST_MARK, PREFIX, Source, path_in
from common.domain.steps import Redact, Watermark
from common.domain.visibility.shown_copies import belongs_at_path
from common.domain.visibility.viewers import Viewed
from common.errors import ImageNotFound, InvalidLink, InvalidParameter, InvalidProcessing, UnsupportedMedia
from common.formats import Format
from gateway.dialects import Original
from gateway.dialects.canonical import canonical
from gateway.dialects.imgix.from_processing import Parameters, format_word, proposed_parameters
from gateway.dialects.imgix.query import Query
from gateway.dialects.protections import Protections, protections_of
from gateway.dialects.svg_output import only_scales, rasterized
from gateway.dialects.url_parser import UrlParser
from gateway.sources.opt_in_formats import check_format_enabled


class Location(NamedTuple):
    """A source that shows an image, and the path of the image's URL there."""

    source: Source
    path: str


@dataclass(frozen=True, slots=True)
class TargetPicture:
    """The picture that the URL must show.

    Attributes:
        original: The format, size and focus of the image that is processed.
        processing: The processing as the caller has written it.
        canonical_processing: The same processing in canonical form, as the parser returns it.
        picks_format: The format depends on the visitor's browser, as with `format:auto`.
    """

    original: Original
    processing: Processing
    canonical_processing: Processing
    picks_format: bool

    @classmethod
    def of(cls, original: Original, processing: Processing, *, picks_format: bool) -> TargetPicture:
        # The parser adds the rules for turning a vector image into pixels, so the target needs the same rules.
        to_render = at_focus(processing, original.focus, original.kind, original.size)
        if original.kind.is_drawn:
            to_render = rasterized(to_render)
        return cls(original, processing, canonical(to_render, original, picks_format=picks_format), picks_format)


def locations_of(parser: UrlParser, upload: Viewed) -> list[Location]:
    """Returns each source that shows the image, in the order of their names."""
    key = upload.key
    # A file that was fetched with a query has only a hash of that query in its key, so its URL can't be rebuilt.
    if not key or DIGEST_MARK in key:
        return []

    locations = []
    for name, source in sorted(parser.sources.items()):
        if source.owner != upload.owner or not key.startswith(source.key_prefix):
            continue
        encoded_path = quote(key.removeprefix(source.key_prefix))
        # These errors mean that the source refuses the image's format or its path, so the source is skipped.
        with suppress(ImageNotFound, UnsupportedMedia):
            check_format_enabled(source, upload)
            source_path = path_in(source, encoded_path)
            if source_path.key == key and belongs_at_path(source_path, upload):
                locations.append(Location(source, f"{PREFIX}{name}/{encoded_path}"))
    return locations


def find_url(parser: UrlParser, locations: Sequence[Location], target: TargetPicture, *, signed: bool) -> str | None:
    """Returns the path and the query of the first URL that shows the picture, or None if no URL does."""
    for source, path in locations:
        for parameters in _proposals(parser, source, target):
            query = urlencode(parameters, safe=":,", quote_via=quote)
            if signed:
                signature = link.signature_of(parser.link_keys[0], _join_url(path, query))
                query = f"{query}&s={signature}".removeprefix("&")
            if _url_shows_target(parser, path, query, target):
                return _join_url(path, query)
    return None


def _join_url(path: str, query: str) -> str:
    return f"{path}?{query}" if query else path


def _proposals(parser: UrlParser, source: Source, target: TargetPicture) -> Iterator[Parameters]:
    """Yields sets of parameters that may show the picture, the simplest first.

    A source's *protections* are those of its defaults that hide or watermark its pictures. No proposal overrides a
    protection, because the resulting URL would show what the operator wants hidden.
    """
    protections = protections_of(source.defaults)
    protected_names = _protected_parameter_names(protections)
    if protections.steps:
        target = _without_protection_steps(target, protections)

    # An SVG is sent as a file unless the URL names a format.
    explicit_format: Parameters = {}
    if not target.picks_format:
        explicit_format["fm"] = format_word(target.processing.output_format(target.original.kind))
    # An empty parameter turns off one of the source's defaults.
    defaults_off = {name: "" for name in Query(source.defaults).unread if name and name not in protected_names}

    for parameters in _equivalent_parameters(parser, target):
        if not protected_names.isdisjoint(parameters):
            continue
        for additions in ({}, explicit_format, defaults_off, defaults_off | explicit_format):
            yield parameters | {name: value for name, value in additions.items() if name not in parameters}


def _equivalent_parameters(parser: UrlParser, target: TargetPicture) -> list[Parameters]:
    """Returns the picture's steps as imgix's parameters, as a preset if one matches, and as the parameter `steps`."""
    has_focus = target.original.focus is not None
    as_imgix = [
        proposed_parameters(processing, picks_format=target.picks_format, has_focus=has_focus)
        for processing in (target.processing, target.canonical_processing)
    ]
    # The source's default quality may be the wanted quality, so the shorter URL without `q` is tried first.
    without_quality = [_without_quality(parameters) for parameters in as_imgix if "q" in parameters]
    as_preset: list[Parameters] = [
        {"preset": name} for name, preset in parser.presets.items() if preset == target.processing
    ]
    as_steps: Parameters = {"steps": link.link_steps_text(target.processing, picks_format=target.picks_format)}
    return [*without_quality, *as_imgix, *as_preset, as_steps]


def _without_quality(parameters: Parameters) -> Parameters:
    return {name: value for name, value in parameters.items() if name != "q"}


def _protected_parameter_names(protections: Protections) -> set[str]:
    """Returns the parameters by which a source's defaults set these protections."""
    names = set(protections.filters)
    if protections.marks:
        names.add("mark")
    if protections.steps:
        names.add("steps")
    if protections.texts:
        names.add("txt")
    return names


def _without_protection_steps(target: TargetPicture, protections: Protections) -> TargetPicture:
    """Removes the kinds of steps that the source adds to every URL, so that a proposal doesn't repeat them."""
    added_types = (Redact, Watermark, *(type(step) for step in protections.steps))

    def without_added(processing: Processing) -> Processing:
        return replace(processing, steps=tuple(step for step in processing.steps if not isinstance(step, added_types)))

    return replace(
        target,
        processing=without_added(target.processing),
        canonical_processing=without_added(target.canonical_processing),
    )


def _url_shows_target(parser: UrlParser, path: str, query: str, target: TargetPicture) -> bool:
    """Parses a URL as the gateway would, and returns whether the URL shows the target picture."""
    try:
        request = parser.parse(path, query)
        if not target.processing.quality:
            # Any quality will do. Drop the quality that the service would choose, or the processings would differ.
            request = request.without_auto_encoding
        parsed_processing = request.processing(target.original)
    except ImageNotFound, InvalidLink, InvalidParameter, InvalidProcessing:
        return False

    if bool(request.options.auto_formats) != target.picks_format:
        return False
    # If an SVG is only scaled, both a link with `format:auto` and a source's URL send the SVG file itself, and leave
    # the scaling to the browser. The parser then drops the steps, so they can't be compared with the target's steps.
    # This reveals nothing, because the parser never returns the file if the source hides parts of its pictures.
    if target.picks_format and parsed_processing.format is Format.SVG:
        return only_scales(target.processing, target.original)
    return parsed_processing == target.canonical_processing
