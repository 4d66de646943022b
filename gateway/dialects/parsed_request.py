"""Turns a parsed URL into the processing for a picture.

The steps that the URL's dialect has made pass through three stages:

1. If the URL is unsigned, their sizes are bounded (unsigned_sizes.py).
2. They get the watermarks and the source's *protections*, which are the steps that the operator puts on all its
   pictures. These are *covers*, which hide something, and *stamps*, which are watermarks and texts. They also get the
   steps that hide what the upload's first rendition hides (upload_hiding.py).
3. They are brought into their canonical form (canonical.py), under which the result is stored.
"""

from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from itertools import zip_longest

from common.domain.images.image import KeyedOriginal
from common.domain.processings.focus import at_focus
from common.domain.processings.largest_animation import url_names_exact_size
from common.domain.processings.largest_still import is_very_large
from common.domain.processings.processing import Processing, parse
from common.domain.sources.optimizations import Optimizations
from common.domain.sources.source import Source, SourcePath
from common.domain.steps import Hidden, Step, Watermark
from common.domain.visibility.viewers import STRANGER, Standing, Switch, View, Viewer, Way, view_of
from common.errors import InvalidParameter
from common.formats import Format
from gateway.dialects import CACHED_OPTIONS, Original, UrlOptions
from gateway.dialects.further_pages import check_page_shown
from gateway.dialects.lighter_output import lighter_canonical
from gateway.dialects.protections import all_protections, covers_of
from gateway.dialects.stamps import (
    check_gradients,
    with_lasting_mark,
    with_protective_texts,
    with_protective_watermarks,
)
from gateway.dialects.stored_orientation import as_stored, turned_back
from gateway.dialects.svg_output import CLEANED, only_scales, rasterized
from gateway.dialects.unsigned_sizes import bounded, within_sizes
from gateway.dialects.upload_hiding import with_upload_detail_hidden, with_upload_parts_hidden
from gateway.dialects.watermarks import with_marks


@dataclass(frozen=True, eq=False)
class ParsedRequest:
    """A URL's request for a picture, which the picture's source allows.

    Attributes:
        version: The URL's cache buster: `v`, `cb`, or an address's query that the origin doesn't get.
        mark_paths: The file of each watermark in `options.marks`.
        fallback: The request for the picture that is shown if this one is missing.
        lifts: The places whose hiding steps a signed URL turns off or replaces.
        has_old_key: The URL was signed with a key that is still accepted, but is no longer the first in the list.
    """

    source_path: SourcePath
    options: UrlOptions
    is_signed: bool
    version: str = ""
    mark_paths: tuple[SourcePath, ...] = ()
    fallback: ParsedRequest | None = None
    lifts: frozenset[Switch] = frozenset()
    has_old_key: bool = False

    @property
    def source(self) -> Source:
        return self.source_path.source

    @property
    def path(self) -> str:
        return self.source_path.path

    @property
    def viewer(self) -> Viewer:
        return Viewer(Way.SIGNED_PATH, self.lifts) if self.is_signed else STRANGER

    def view(self, standing: Standing) -> View:
        """Returns what must stay hidden in the picture at the URL's path. Raises ImageNotFound."""
        return view_of(self.viewer, standing, covers_of(self.source))

    def view_of_mark(self, standing: Standing, source: Source) -> View:
        """Returns what must stay hidden in a watermark that lies in this source. Raises ImageNotFound."""
        if source.name == self.source.name:
            return self.view(standing)
        # A URL's parameters only replace the `defaults` of its own source.
        viewer = self.viewer._replace(lifts=self.lifts & {Switch.PRESET, Switch.UPLOAD})
        return view_of(viewer, standing, covers_of(source))

    @property
    def max_age_seconds(self) -> int:
        """How long caches may keep the picture. The default is the shortest time among the sources involved."""
        if self.options.max_age_seconds is not None:
            return self.options.max_age_seconds
        return min(file.source.max_age_seconds for file in (self.source_path, *self.mark_paths))

    @property
    def without_auto_encoding(self) -> ParsedRequest:
        """This request without any choice of quality or format that the URL leaves to the service."""
        options = replace(self.options, look=None, optimizations=Optimizations.NONE, lossless_webp=False)
        return replace(self, options=options)

    @cached_property
    def for_any_file(self) -> ParsedRequest:
        """The request without its file. It has the same `processing`, and URLs with equal options share it."""
        return _without_file(self.source, self.options, self.mark_paths, self.lifts, is_signed=self.is_signed)

    def processing(self, original: Original, mark_images: tuple[KeyedOriginal, ...] = ()) -> Processing:
        """Returns the canonical processing for this picture. `mark_images` are the images at `mark_paths`.

        Raises InvalidProcessing, InvalidParameter and InvalidLink.
        """
        view = self.view(Standing.public(original.bindings))
        # A URL may refer to the pixels as the file stores them, before EXIF's orientation is applied.
        stored = as_stored(original)
        requested = self._requested_processing(stored)
        if original.kind.is_drawn:
            requested = rasterized(requested)
            if original.kind is Format.SVG and self._may_send_svg_file(view) and only_scales(requested, stored):
                return CLEANED
        within_bounds = self._within_bounds(requested, stored)
        upright = turned_back(within_bounds, original.orientation)
        protected = self._with_protections(upright, view, original, mark_images)
        if protected != within_bounds:
            _check_workers_can_parse(protected)
        return lighter_canonical(protected, original, self.options)

    def may_shrink(self, original: Original) -> bool:
        """Whether the URL takes a smaller picture, if its own is beyond the limits. Raises what `processing` does."""
        if original.frames == 1 and not is_very_large(original.kind, original.size):
            return False
        stored = as_stored(original)
        return not url_names_exact_size(self._requested_processing(stored), stored.size)

    def _requested_processing(self, original: Original) -> Processing:
        """Returns the dialect's processing, after checking its page and format against the original."""
        requested = at_focus(self.options.processing(original), original.focus, original.kind, original.size)
        description = self.options.description
        if description and description.page:
            page = description.page if original.may_be_document else None
            requested = replace(requested, page=page, second=description.second)
        requested.check_format_has_page(original.kind)
        check_page_shown(self.source, original.kind, requested.page or 1)
        if requested.format is Format.SVG and original.kind is not Format.SVG:
            raise InvalidParameter("format", "can be svg only if the original is an SVG; choose another, such as png")
        return requested

    def _may_send_svg_file(self, view: View) -> bool:
        """Returns whether an SVG may be sent as a file. It may not if anything must be drawn on it or hidden in it."""
        needs_pixels = self.options.marks or view.hides
        return self.options.may_send_svg and not needs_pixels

    def _within_bounds(self, requested: Processing, original: Original) -> Processing:
        """Applies the limits for unsigned URLs. A signed URL, and one that only names presets, has no limits."""
        options = self.options
        source = self.source
        if self.is_signed or options.rights.is_preset:
            return requested
        if options.rights.steps_are_checked:
            return within_sizes(requested, original, source.widths, enlarges=options.enlarges)
        return bounded(requested, original, source.widths, source.unsigned, enlarges=options.enlarges)

    def _with_protections(
        self, requested: Processing, view: View, original: Original, mark_images: tuple[KeyedOriginal, ...]
    ) -> Processing:
        """Hides what the view says, and adds the source's stamps and the URL's watermarks."""
        # Each of these puts its steps in front. Areas go before any blur, which would carry a secret beyond its area.
        hidden = with_upload_detail_hidden(requested, view, original)
        hidden = self._with_covers(hidden, view, original)
        steps = list(with_upload_parts_hidden(hidden, view, original).steps)
        if not (self.is_signed or self.options.description):
            steps = self._add_stamps(steps, original)
        steps = self._add_marks(steps, original, mark_images)
        steps = self._hide_faces_in_marks(steps, mark_images)
        # The face parameter comes last, so that a style that the URL has chosen for faces wins.
        steps += [cover.step for cover in view.covers if cover.switch is Switch.FACES]
        return replace(requested, steps=tuple(steps)).with_faces_first()

    def _with_covers(self, requested: Processing, view: View, original: Original) -> Processing:
        """Hides what the source hides, except by its face parameter."""
        for protections in all_protections(self.source):
            covers = [cover for cover in protections.covers if cover in view.covers]
            steps = protections.hide(
                requested,
                [cover.step for cover in covers if cover.switch is not Switch.FACES],
                original,
                self.source,
                has_default_steps=self.options.has_default_steps and not protections.is_preset,
                is_signed=self.is_signed,
            )
            requested = replace(requested, steps=tuple(steps))
        return requested

    def _add_stamps(self, steps: list[Step], original: Original) -> list[Step]:
        """Adds the source's texts, and the watermarks that its default `steps` name by id."""
        for protections in all_protections(self.source):
            if protections.has_stamps and not self.options.rights.is_preset:
                check_gradients(protections, steps, original)
            steps = with_protective_texts(protections, steps, original.size)
            steps = with_protective_watermarks(protections, steps, original.size)
        return steps

    def _add_marks(self, steps: list[Step], original: Original, mark_images: tuple[KeyedOriginal, ...]) -> list[Step]:
        """Adds the watermarks that the options name by address."""
        marks = list(zip_longest(self.options.marks, mark_images))
        is_unprotected = not (self.source.defaults or self.source.is_protected)
        if self.is_signed or (self.options.rights.is_preset and is_unprotected):
            return with_marks(steps, marks, as_stored(original).size)

        # A visitor could push a watermark off the picture with a large dpr or with padding. So the dpr is ignored here,
        # and the watermark is kept on the visible picture.
        for mark, image in marks:
            mark_size = (image.width, image.height) if image else None
            steps = with_lasting_mark(steps, mark.step(image), mark_size, original.size)
        return steps

    def _hide_faces_in_marks(self, steps: list[Step], mark_images: tuple[KeyedOriginal, ...]) -> list[Step]:
        """Hides the faces in each watermark whose own source hides faces."""
        sources = {image.id: path.source for image, path in zip(mark_images, self.mark_paths, strict=False)}
        result = []
        for step in steps:
            # A watermark that is named by its id counts as a file of the picture's source.
            if isinstance(step, Watermark) and self._hides_faces_in_mark(sources.get(step.image_id, self.source)):
                step = replace(step, hides_faces=True)
            result.append(step)
        return result

    def _hides_faces_in_mark(self, mark_source: Source) -> bool:
        """Returns whether the faces in a watermark from this source must be hidden."""
        covers = self.view_of_mark(Standing.public(bindings=()), mark_source).covers
        if mark_source is self.source:
            # The source's default `steps` may draw a logo beside their `redact:faces`, which isn't meant for that logo.
            return any(cover.switch is Switch.FACES for cover in covers)
        return any(cover.step.hides is Hidden.FACES for cover in covers)


@lru_cache(maxsize=CACHED_OPTIONS)
def _without_file(
    source: Source,
    options: UrlOptions,
    mark_paths: tuple[SourcePath, ...],
    lifts: frozenset[Switch],
    *,
    is_signed: bool,
) -> ParsedRequest:
    return ParsedRequest(SourcePath(source, ""), options, is_signed, mark_paths=mark_paths, lifts=lifts)


def _check_workers_can_parse(processing: Processing) -> None:
    """Raises InvalidProcessing if the added steps have made the processing's text too long for a worker's parser.

    A format may be negotiated later, so AVIF takes up that step's room in the text.
    """
    parse(replace(processing, format=Format.AVIF).canonical)
