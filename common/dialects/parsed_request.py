"""A request that a source allows, and the processing that it means for a picture."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from itertools import zip_longest

from common.dialects import Original, UrlOptions
from common.dialects.hidden_faces import with_faces_hidden
from common.dialects.lighter_output import lighter_canonical
from common.dialects.stored_orientation import as_stored, turned_back
from common.dialects.svg_output import CLEANED, drawn, only_scales
from common.dialects.unsigned_sizes import bounded, within_sizes
from common.dialects.watermarks import with_marks
from common.domain.image import Upload
from common.domain.leeway import Leeway
from common.domain.processing import Processing
from common.domain.source import Source, SourcePath
from common.domain.steps import Redact
from common.errors import InvalidParameter
from common.formats import Format


@dataclass(frozen=True, slots=True, eq=False)
class ParsedRequest:
    """A request that a source allows. `version`: the text of `v` or `cb`, or an address's query that the origin doesn't get.

    `mark_paths`: the file of each of the options' marks. `fallback`: the request for the options' `fallback`.
    `shows_faces`: a signed URL has turned off the redaction of its source's `defaults`.
    `simpler`: returns the request with fewer of the parameters that follow an `&amp;`, or without extras, for a picture
    that they don't fit."""

    source_path: SourcePath
    options: UrlOptions
    is_signed: bool
    version: str = ""
    mark_paths: tuple[SourcePath, ...] = ()
    fallback: "ParsedRequest | None" = None
    shows_faces: bool = False
    simpler: "Callable[[], ParsedRequest] | None" = None

    @property
    def source(self) -> Source:
        return self.source_path.source

    @property
    def path(self) -> str:
        return self.source_path.path

    @property
    def max_age_seconds(self) -> int:
        """How long caches may keep the picture."""
        asked = self.options.max_age_seconds
        usual = min(each.source.max_age_seconds for each in (self.source_path, *self.mark_paths))
        return usual if asked is None else asked

    @property
    def literal(self) -> "ParsedRequest":
        """This request without a look or leeway. Releases up to 1.0 stored its variant for the URL."""
        return replace(self, options=replace(self.options, look=None, leeway=Leeway.NONE, lossless_webp=False))

    def processing(self, original: Original, mark_images: tuple[Upload, ...] = ()) -> Processing:
        """Returns the canonical form of what is made of this picture. `mark_images`: those at `mark_paths`.

        Raises InvalidProcessing and InvalidParameter."""
        upright, original, rights = original, as_stored(original), self.options.rights
        steps = self.options.processing(original)
        steps.check_page(original.kind, None)
        if steps.format is Format.SVG and original.kind is not Format.SVG:
            raise InvalidParameter("format", "can be svg only if the original is an SVG; choose another, such as png")
        if original.kind.is_drawn:
            steps = drawn(steps)
            if (
                original.kind is Format.SVG
                and self.options.may_send_svg
                and not (self.options.marks or self._redaction_in(self.source))
                and only_scales(steps, original)
            ):
                return CLEANED
        if not (self.is_signed or rights.is_preset):
            widths, allowed = self.source.widths, self.source.unsigned
            steps = within_sizes(steps, original, widths) if rights.any_step else bounded(steps, original, widths, allowed)
        marks = [*zip_longest(self.options.marks, mark_images)]
        is_trusted = self.is_signed or (rights.is_preset and not self.source.defaults)
        steps = with_marks(steps, marks, original.size, is_trusted=is_trusted)
        # A watermark that is named by its id counts as one of the picture's source.
        sources = {image.id: path.source for image, path in zip(mark_images, self.mark_paths, strict=False)}
        hidden_marks = [each for each in steps.marks if self._redaction_in(sources.get(each, self.source))]
        steps = with_faces_hidden(turned_back(steps, upright.orientation), self._redaction_in(self.source), hidden_marks)
        return lighter_canonical(steps, upright, self.options)

    def _redaction_in(self, source: Source) -> Redact | None:
        return None if self.shows_faces and source is self.source else source.redaction
