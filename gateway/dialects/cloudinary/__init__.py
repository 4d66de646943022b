"""Reads Cloudinary's URLs. docs/reference/cloudinary.md lists their forms and parameters.

A transformation is one segment of the path, such as `c_fill,w_400`, and a URL may chain several of them. The chain is
read first, with all errors that the URL alone can show. The steps are made later, when the original is known.

url.py splits the path, transformations.py reads the chain, and picture.py makes the steps. This module reads the
parameters that apply to the whole URL, such as the format, and puts the results together.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from fractions import Fraction

from common.domain.processings.processing import Processing
from common.domain.sources.optimizations import Optimizations
from common.domain.steps.arguments import printable
from common.domain.steps.output import MAX_PAGE
from common.errors import UnsupportedOptions
from common.formats import EXTENSIONS, OUTPUTS, Format
from gateway.dialects import Rights, UrlOptions
from gateway.dialects.cloudinary.layers import layer_path
from gateway.dialects.cloudinary.parameters import Parameters, checked_number
from gateway.dialects.cloudinary.picture import Picture
from gateway.dialects.cloudinary.transformations import Chain
from gateway.dialects.cloudinary.url import Url, delivery_path, is_signed, split
from gateway.dialects.imgix.output import merged
from gateway.dialects.notes import IgnoredUse, Note

__all__ = ["Url", "delivery_path", "is_signed", "parse", "split"]

# Cloudinary chooses a quality for each picture. Here each level of `q_auto` is a fixed quality, on JPEG's scale.
AUTO_QUALITIES = {"best": 90, "good": 80, "eco": 65, "low": 50}
_AUTO_FORMATS = frozenset({Format.AVIF, Format.WEBP})
_MAX_DPR = 10
# Several pages as in `pg_1;5-7`, or a Photoshop file's layers as in `pg_name:logo`.
_PAGE_SELECTION = re.compile(r"[0-9][;-]|\A(name|embedded):")


def parse(url: Url, presets: Mapping[str, Processing], *, is_signed: bool) -> UrlOptions:
    """Returns what the URL asks for. The caller has already checked the signature. Raises InvalidParameter."""
    ignored: list[Note] = []
    transformations = [Parameters(segment, ignored) for segment in url.transformations]
    url_wide = _read_url_wide(transformations)
    if url_wide.dpr == "auto":
        ignored.append("dpr_auto")
    if url_wide.fallback and url.is_fetch:
        ignored.append("d with image/fetch")
    if _has_quality_options(url_wide.quality or ""):
        ignored.append(IgnoredUse("q", condition="'s options after the quality"))

    chain = Chain(presets, _parse_dpr(url_wide.dpr))
    chain.read(transformations)
    output = _combine_output(chain.output, url_wide, url.extension)
    rights = _unsigned_rights(chain, url_wide, output)
    picture = Picture(
        actions=tuple(chain.actions),
        output=output,
        has_explicit_format=bool(url_wide.format or chain.output.format),
        has_unsigned_limits=not (is_signed or rights.is_preset),
    )
    return UrlOptions(
        processing=picture.processing_for,
        address=url.target if url.is_fetch else "",
        auto_formats=_AUTO_FORMATS if _is_auto(url_wide.format) else frozenset(),
        look=output.quality if _is_auto(url_wide.quality) else None,
        optimizations=Optimizations.of_url(names_quality=bool(output.quality), is_lossless=output.lossless),
        filename=url_wide.attachment_name or None,
        is_attachment=url_wide.is_attachment,
        as_stored=url_wide.ignores_orientation,
        enlarges=chain.enlarges,
        rights=rights,
        page=output.page or 1,
        marks=tuple(chain.marks),
        may_send_svg=True,
        fallback=layer_path(url_wide.fallback) if url_wide.fallback and not url.is_fetch else None,
        ignored=tuple(dict.fromkeys(ignored)),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _UrlWideParameters:
    """The parameters that count for the whole URL, wherever they stand in the chain. A missing one is None."""

    format: str | None  # `f_webp`
    quality: str | None  # `q_80`
    page: str | None  # `pg_2`
    dpr: str | None  # `dpr_2`, the device pixel ratio, which multiplies lengths in pixels
    fallback: str | None  # `d_avatar.png`, the picture to show if the requested one is missing
    attachment_name: str | None  # `fl_attachment:NAME`; empty if the flag has no name
    ignores_orientation: bool  # `a_ignore`

    @property
    def is_attachment(self) -> bool:
        return self.attachment_name is not None


def _read_url_wide(transformations: list[Parameters]) -> _UrlWideParameters:
    return _UrlWideParameters(
        format=_take_last_value("f", transformations),
        quality=_take_last_value("q", transformations),
        page=_take_last_value("pg", transformations),
        dpr=_take_last_value("dpr", transformations),
        fallback=_take_last_value("d", transformations),
        attachment_name=_take_last_value("fl_attachment", transformations),
        ignores_orientation=any(
            "ignore" in parameters.unread.get("a", "").split(".") for parameters in transformations
        ),
    )


def _take_last_value(name: str, transformations: list[Parameters]) -> str | None:
    """Takes a parameter out of all transformations, and returns its last value."""
    values = [parameters.text(name) for parameters in transformations if name in parameters.unread]
    return values[-1] if values else None


def _is_auto(value: str | None) -> bool:
    """Whether a value is `auto`, with or without an argument as in `auto:eco`."""
    return value is not None and value.partition(":")[0] == "auto"


def _parse_dpr(text: str | None) -> Fraction:
    if text is None or text == "auto":
        return Fraction(1)
    dpr = checked_number("dpr", text, 0, _MAX_DPR)
    return dpr if dpr > 0 else Fraction(1)


def _combine_output(chain_output: Processing, url_wide: _UrlWideParameters, extension: str) -> Processing:
    """Adds the URL's quality, format and page to the output options of its presets.

    `f_` overrides a preset's format, which in turn overrides the file name's extension.
    """
    from_url = Processing(quality=_parse_quality(url_wide.quality or ""), first_frame=bool(url_wide.page))
    output = merged(chain_output, from_url)
    if _is_auto(url_wide.format):
        output = replace(output, format=None)
    elif url_wide.format:
        output = replace(output, format=_parse_format("f_", url_wide.format))
    elif extension and not output.format:
        output = replace(output, format=_parse_format(".", extension))
    if url_wide.page:
        output = replace(output, page=_parse_page(url_wide.page))
    return output


def _parse_page(text: str) -> int:
    if _PAGE_SELECTION.search(text):
        raise UnsupportedOptions(["pg other than one page"])
    return round(checked_number("pg", text, 1, MAX_PAGE))


def _has_quality_options(text: str) -> bool:
    """Whether `q_` says more than the quality, as `q_70:444` and `q_auto:good:sensitive` do."""
    _, *options = text.split(":")
    return any(option not in AUTO_QUALITIES for option in options)


def _parse_quality(text: str) -> int | None:
    """Reads the value of `q_80`, `q_auto` or `q_auto:eco`."""
    quality, _, arguments = text.partition(":")
    if quality == "auto":
        level = arguments.partition(":")[0]
        return AUTO_QUALITIES.get(level, AUTO_QUALITIES["good"])
    if quality == "jpegmini":
        raise UnsupportedOptions(["q_jpegmini"])
    return round(checked_number("q", quality, 1, 100)) if quality else None


def _parse_format(prefix: str, word: str) -> Format | None:
    """Returns the format with this extension, or None if the service can read that format but not write it."""
    names = [f"{prefix}{printable(word)}"]
    if word == "pdf":
        raise UnsupportedOptions(names, "Originals are never sent; ask for a page as a picture, as in pg_1/NAME.jpg")
    if word not in EXTENSIONS:
        raise UnsupportedOptions(names, f"f takes auto or one of {', '.join(EXTENSIONS)}")
    return OUTPUTS.get(EXTENSIONS[word].label)


def _unsigned_rights(chain: Chain, url_wide: _UrlWideParameters, output: Processing) -> Rights:
    """Works out which limits apply if the URL has no signature. A URL that only names a preset has the fewest."""
    is_preset = chain.is_single_preset and not url_wide.ignores_orientation
    # PRESETS_ONLY lets a URL choose a page only if the preset doesn't.
    keeps_presets_page = chain.output.page in (None, output.page)
    return Rights(
        is_preset=is_preset,
        passes_presets_only=is_preset and keeps_presets_page,
        signed_only=("watermark",) if chain.marks else (),
    )
