"""Reads the parameters that make no step: the format, the quality, the background, and the page or frame to show.

A preset and the parameter `steps` can set these too. imgix's parameters override `steps`, which overrides the preset.
Each of the three is held as a `Processing` without steps, and `merged` lays one over another.
"""

import re
from dataclasses import dataclass, replace
from decimal import Decimal

from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing
from common.domain.sources.optimizations import Optimizations
from common.domain.steps.output import MAX_PAGE, SECOND, to_second
from common.errors import InvalidParameter
from common.formats import OUTPUTS, Format
from gateway.dialects import Original
from gateway.dialects.imgix.names import is_off
from gateway.dialects.imgix.processings import CustomSteps
from gateway.dialects.imgix.query import Query
from gateway.dialects.imgix.steps import PADDING_FITS, Layout
from gateway.dialects.notes import IgnoredUse, Note

# Without `q`, a picture looks like a JPEG of this quality, as at imgproxy and thumbor.
DEFAULT_LOOK = 80
# The quality that `auto=compress` stands for.
COMPRESSED_QUALITY = 45

_FORMATS = OUTPUTS | {
    "jpg": Format.JPEG,
    "pjpg": Format.JPEG,
    "png8": Format.PNG,
    "png32": Format.PNG,
    "tif": Format.TIFF,
}
_ALWAYS_LOSSY = (Format.JPEG, Format.AVIF)
_IGNORED_AUTO_WORDS = ("enhance", "redeye", "true")
_IGNORED_FILLS = ("blur", "gen", "generative", "gradient")


@dataclass(frozen=True, slots=True, kw_only=True)
class Output:
    """What a URL says about its result, apart from the steps."""

    combined: Processing  # from the preset, `steps` and imgix's parameters together; it has no steps
    from_parameters: Processing  # from `fm`, `q`, `bg`, `frame` and `video-thumbnail` alone
    pdf_page: int | None  # the parameter `page`
    picks_format: bool  # `auto=format`: the format depends on what the client accepts
    prefers_lossless: bool  # `lossless=1`
    ignored: tuple[Note, ...]

    @property
    def auto_formats(self) -> frozenset[Format]:
        """The formats that a client gets if it accepts them."""
        return frozenset((Format.AVIF, Format.WEBP) if self.picks_format else ())

    @property
    def look(self) -> int | None:
        """The visual quality to aim for, on JPEG's scale. None if the URL names a quality, which is used as it is."""
        return None if self.combined.quality else DEFAULT_LOOK

    @property
    def optimizations(self) -> Optimizations:
        """The choices that the URL leaves to the worker."""
        is_lossless = self.prefers_lossless or self.combined.lossless
        optimizations = Optimizations.of_url(names_quality=bool(self.combined.quality), is_lossless=is_lossless)
        return optimizations if self.combined.format else optimizations | Optimizations.PNG

    @property
    def page(self) -> int:
        """The page that is shown if the original is a document."""
        return self.pdf_page or self.combined.page or 1

    def for_original(self, original: Original) -> Processing:
        """Returns the output options for an original. As at imgix, `page` counts only for a document."""
        if self.pdf_page and original.may_be_document:
            return replace(self.combined, page=self.pdf_page)
        return self.combined

    def should_be_lossless(self, processing: Processing, kind: Format) -> bool:
        """Whether `lossless=1` applies. It doesn't if the result is sure to be a JPEG or an AVIF.

        `kind` is the original's format, which the result keeps unless the processing names another.
        """
        if not self.prefers_lossless:
            return False
        return self.picks_format or processing.output_format(kind) not in _ALWAYS_LOSSY


def read_output(query: Query, layout: Layout, preset: Processing, custom: CustomSteps, *, is_signed: bool) -> Output:
    """Takes the output's parameters out of the query, and combines them with the preset and `steps`.

    Raises InvalidParameter.
    """
    from_parameters = _read_output_fields(query, layout, is_signed=is_signed)
    auto_words = query.words("auto")
    fill = query.text("fill").lower()
    page_text = query.text("page")
    pdf_page = _page_number(page_text)
    keeps_gamut = query.take_if_one_of("cs", ("origin",))
    prefers_lossless = query.flag("lossless")

    # An automatic format overrides a preset's format, but not a format that the URL itself names.
    has_explicit_format = bool(from_parameters.format or custom.processing.format)
    picks_format = ("format" in auto_words or custom.has_auto_format) and not has_explicit_format

    combined = merged(merged(preset, custom.processing), from_parameters)
    if picks_format:
        combined = replace(combined, format=None)
    if "compress" in auto_words and not (combined.quality or combined.lossless):
        combined = replace(combined, quality=COMPRESSED_QUALITY)
    if keeps_gamut:
        combined = replace(combined, keeps_gamut=True)

    ignored: list[Note] = [IgnoredUse("auto", f"={word}") for word in _IGNORED_AUTO_WORDS if word in auto_words]
    if fill in _IGNORED_FILLS:
        ignored.append(IgnoredUse("fill", f"={fill}"))
    if prefers_lossless and combined.format in _ALWAYS_LOSSY:
        ignored.append("lossless")
    if pdf_page is None and page_text not in ("", "0"):
        ignored.append("page")

    return Output(
        combined=combined,
        from_parameters=from_parameters,
        pdf_page=pdf_page,
        picks_format=picks_format,
        prefers_lossless=prefers_lossless,
        ignored=tuple(ignored),
    )


def merged(base: Processing, override: Processing) -> Processing:
    """Returns an output without steps, with the options of `override` where it sets them, else those of `base`.

    A quality and `lossless` exclude each other, so either of them in `override` cancels the other in `base`.
    """
    return Processing(
        page=override.page or base.page,
        second=base.second if override.second is None else override.second,
        background=override.background or base.background,
        format=override.format or base.format,
        quality=None if override.lossless else override.quality or base.quality,
        lossless=override.lossless or (base.lossless and not override.quality),
        keeps_gamut=override.keeps_gamut or base.keeps_gamut,
        effort=base.effort if override.effort is Effort.NORMAL else override.effort,
        first_frame=override.first_frame or base.first_frame,
        frame_stride=max(override.frame_stride, base.frame_stride),
        max_bytes=override.max_bytes or base.max_bytes,
    )


def _read_output_fields(query: Query, layout: Layout, *, is_signed: bool) -> Processing:
    """Reads the parameters that each set one field of a processing."""
    background = _read_background(query, layout)
    quality = query.number("q", 0, 100, "75")
    return Processing(
        background=background,
        quality=None if quality is None else max(1, round(quality)),
        format=_FORMATS.get(query.choice("fm", _FORMATS)),
        first_frame=query.choice("frame", ("0", "1")) == "1",
        second=_read_video_second(query, is_signed=is_signed),
    )


def _read_background(query: Query, layout: Layout) -> str | None:
    """Chooses among `fill-color`, `bg` and `mask-bg`, because a processing has only one background colour.

    `fill-color` counts only if the picture is padded, and `mask-bg` only if it has rounded corners.
    """
    fill_colour = query.colour("fill-color")
    colour = query.colour("bg")
    mask_colour = query.colour("mask-bg")

    if fill_colour and layout.fit in PADDING_FITS:
        return fill_colour
    if colour:
        return colour
    return mask_colour if layout.radii else None


def _read_video_second(query: Query, *, is_signed: bool) -> Decimal | None:
    """Reads `video-thumbnail`, the time of the video's frame to show."""
    text = query.text("video-thumbnail").lower()
    if is_off(text) and text != "0":  # Here 0 means the first frame, and not "off".
        return None
    if not SECOND.fullmatch(text):
        raise InvalidParameter("video-thumbnail", "takes seconds or auto, as in video-thumbnail=2.5")
    # Each distinct time costs a render, and anybody can vary an unsigned URL. So its time is rounded to a tenth.
    decimal_places = 3 if is_signed else 1
    return to_second(text, decimal_places)


def _page_number(text: str) -> int | None:
    """Parses `page`, and returns None for an invalid value.

    That is no error, because a website may add a `page` parameter of its own to every URL.
    """
    if re.fullmatch("[0-9]{1,9}", text) and int(text) > 0:
        return min(int(text), MAX_PAGE)
    return None
