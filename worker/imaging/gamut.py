"""Decides whether a picture with `gamut:p3` is rendered in Display P3.

It also adapts the colours that the processing adds.
"""

from dataclasses import replace
from functools import cache

from PIL import Image

from common.domain.processings.processing import Processing
from common.domain.steps import Overlay, Redact, Step, Text
from common.domain.steps.redact import BLUR, PIXELATE
from common.formats import Format, Limits, tiff
from common.formats.check_upload import measured_format, read_header
from common.formats.header import Header
from common.formats.jpeg import JpegHeader
from common.formats.tiff import TiffHeader
from worker.imaging.decoding.colour import is_wide, srgb_to_p3
from worker.imaging.decoding.file_profiles import file_profile
from worker.imaging.decoding.jxl import original_profile
from worker.imaging.steps.watermark import LoadedMark
from worker.imaging.text.drawing import prepared_text

_FORMATS = (Format.JPEG, Format.PNG, Format.WEBP, Format.AVIF, Format.JXL)


def resolve_gamut(requested: Processing, data: bytes, limits: Limits) -> Processing:
    """Returns the processing, with `keeps_gamut` only if the result is in Display P3.

    Call it within `damage_is_refused`.
    """
    if not requested.keeps_gamut:
        return requested
    if not measured_format(data) and all(step.works_in_p3 for step in requested.steps):
        header = read_header(data, limits, requested.page or 1, requested.original_size)
        if requested.output_format(header.kind) in _FORMATS and _has_wide_colours(data, header):
            return requested
    return replace(requested, keeps_gamut=False)


def _has_wide_colours(data: bytes, header: Header) -> bool:
    match header:
        # Decoders ignore an RGB profile beside CMYK or Lab, and return sRGB.
        case JpegHeader() if len(header.samplings) == len("CMYK"):
            return False
        case TiffHeader() if header.directory.number(tiff.PHOTOMETRIC, tiff.RGB) in (tiff.CMYK, tiff.CIELAB):
            return False
    return is_wide(original_profile(data, header) if header.kind is Format.JXL else file_profile(data, header))


def with_colours_in_p3(requested: Processing) -> Processing:
    """Returns the processing with its background, texts and loaded watermarks converted from sRGB."""
    below = requested.background and _colour_in_p3(requested.background)
    return replace(requested, steps=tuple(map(_in_p3, requested.steps)), background=below)


def _colour_in_p3(colour: str) -> str:
    return srgb_to_p3(Image.new("RGB", (1, 1), f"#{colour}")).tobytes().hex()


def _in_p3(step: Step) -> Step:
    match step:
        case LoadedMark(pixels=pixels):
            return replace(step, pixels=cache(lambda box: srgb_to_p3(pixels(box))))
        case Redact(style=style) if style not in (BLUR, PIXELATE):
            return replace(step, style=_colour_in_p3(style))
        case Overlay(colour=colour):
            return replace(step, colour=_colour_in_p3(colour[:6]) + colour[6:])
        case Text():
            return prepared_text(step, convert=srgb_to_p3)
        case _:
            return step
