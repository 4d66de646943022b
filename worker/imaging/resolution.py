"""Reads the resolution that a file states, for the step `dpi`.

Sources: TIFF 6.0, section 8; EXIF 2.32, 4.6.5; JFIF 1.02; PNG (third edition), 11.3.4.3; BITMAPINFOHEADER.
"""

import zlib
from collections.abc import Callable
from contextlib import suppress

from common.domain.processings.processing import Processing
from common.domain.processings.resolution import VECTOR_RESOLUTION, Resolution, at_resolution
from common.domain.steps.paper import MIN_DPI
from common.errors import UnsupportedMedia
from common.formats import Format, Limits, Size
from common.formats.check_upload import measured_format, read_header
from common.formats.exif import PREFIX
from common.formats.header import FileBytes, Header
from common.formats.jpeg import SCAN, find_marker
from common.formats.metadata_blocks import BlockKind, blocks_in
from common.formats.tiff import HEIGHT, WIDTH, TiffHeader
from common.formats.tiff_directory import Directory
from worker.imaging.pdf.pages import measure_page

# Cameras and editors write this when they don't know the resolution.
_PLACEHOLDER_DPI = 72
_CENTIMETRES_PER_INCH = 2.54
_METRES_PER_INCH = 0.0254
# TIFF's and EXIF's tags. `_PHOTO` leads to the directory with the exposure time.
_RESOLUTION_TAGS = 282, 283
_UNIT = 296
_PHOTO = 0x8769
_EXPOSURE_TIME = 0x829A
_TIFF_INCH = 2
# For each code of a unit: how many of that unit make an inch.
_TIFF_UNITS = {_TIFF_INCH: 1, 3: _CENTIMETRES_PER_INCH}
_JFIF_UNITS = {1: 1, 2: _CENTIMETRES_PER_INCH}
_PNG_UNITS = {1: _METRES_PER_INCH}
_BMP_HEADER_BYTES = 40
_DAMAGE = UnsupportedMedia, ValueError, zlib.error


def resolve_dpi(requested: Processing, data: bytes, limits: Limits) -> Processing:
    """Returns the processing with the resize that its `dpi` means for this file. Call it within `damage_is_refused`."""
    if requested.dpi_index is None:
        return requested
    page = requested.page or 1
    kind = measured_format(data)
    if kind is Format.PDF:
        measured = measure_page(data, page)
        return at_resolution(requested.applied_to(kind), VECTOR_RESOLUTION, (measured.width, measured.height))
    if kind:  # A video or a camera's raw file is no scan.
        return requested.without_dpi()

    header = read_header(data, limits, page, requested.original_size)
    if header.kind.is_drawn:
        return at_resolution(requested.applied_to(header.kind), VECTOR_RESOLUTION, header.size)
    resolution = _upright_resolution(FileBytes(header.kind, data, limits), header)
    return at_resolution(requested, resolution, header.upright_size) if resolution else requested.without_dpi()


def _upright_resolution(file: FileBytes, header: Header) -> Resolution | None:
    """Returns the resolution of the decoded picture, or None if the file states no credible one."""
    is_tiff = header.kind is Format.TIFF
    stated = _of_tiff_page(header.directory, header.size) if isinstance(header, TiffHeader) else _of_file(file)
    exif = file if is_tiff else _first_exif(file)
    if exif and _has_exposure(exif):  # A camera may write any number, because it can't know how large its subject is.
        return None
    if exif and not stated and not is_tiff:
        stated = _of_exif(exif)
    if stated and header.orientation >= 5:
        return Resolution(across=stated.down, down=stated.across)
    return stated


def _credible(across: float, down: float, units_per_inch: float | None) -> Resolution | None:
    """Converts dots a unit to dots an inch. They are rounded, because 11,811 dots a metre stand for 300 dpi."""
    if units_per_inch is None:
        return None
    resolution = Resolution(round(across * units_per_inch, 1), round(down * units_per_inch, 1))
    is_placeholder = all(abs(dots - _PLACEHOLDER_DPI) < 1 for dots in resolution)
    return None if is_placeholder or min(resolution) < MIN_DPI else resolution


def _of_tiff_page(directory: Directory, size: Size) -> Resolution | None:
    """`size` is the page's as it is decoded. It differs from the stored one if the pixels aren't square."""
    stated = _of_directory(directory)
    if stated is None:
        return None
    width, height = size
    return Resolution(stated.across * width / directory.number(WIDTH), stated.down * height / directory.number(HEIGHT))


def _of_directory(directory: Directory) -> Resolution | None:
    with suppress(UnsupportedMedia):
        across, down = (directory.ratio(tag) for tag in _RESOLUTION_TAGS)
        return _credible(across, down, _TIFF_UNITS.get(directory.number(_UNIT, _TIFF_INCH)))
    return None


def _of_exif(exif: FileBytes) -> Resolution | None:
    with suppress(UnsupportedMedia):
        return _of_directory(Directory(exif))
    return None


def _first_exif(file: FileBytes) -> FileBytes | None:
    with suppress(*_DAMAGE):
        for block in blocks_in(file):
            if block.kind is BlockKind.EXIF:
                return FileBytes(Format.TIFF, block.read().removeprefix(PREFIX), file.limits)
    return None


def _has_exposure(exif: FileBytes) -> bool:
    with suppress(UnsupportedMedia):
        return _EXPOSURE_TIME in Directory(exif, Directory(exif).number(_PHOTO))
    return False


def _of_file(file: FileBytes) -> Resolution | None:
    """Returns the resolution in the format's own field. A damaged field states none."""
    with suppress(UnsupportedMedia):
        return _READERS[file.kind](file) if file.kind in _READERS else None
    return None


def _of_jpeg(file: FileBytes) -> Resolution | None:
    at = 2
    while (marker := find_marker(file.content, at)) and marker[0] != SCAN:
        length, name = file.unpack(">H5s", marker[1])
        if name == b"JFIF\0":
            unit, across, down = file.unpack(">9xBHH", marker[1])
            return _credible(across, down, _JFIF_UNITS.get(unit))
        at = marker[1] + length
    return None


def _of_png(file: FileBytes) -> Resolution | None:
    at = 8
    while True:
        length, name = file.unpack(">I4s", at)
        if name == b"IDAT":
            return None
        if name == b"pHYs":
            across, down, unit = file.unpack(">IIB", at + 8)
            return _credible(across, down, _PNG_UNITS.get(unit))
        at += length + 12


def _of_bmp(file: FileBytes) -> Resolution | None:
    header_bytes, across, down = file.unpack("<I20xii", 14)
    return _credible(across, down, _METRES_PER_INCH) if header_bytes >= _BMP_HEADER_BYTES else None


_READERS: dict[Format, Callable[[FileBytes], Resolution | None]] = {
    Format.JPEG: _of_jpeg,
    Format.PNG: _of_png,
    Format.BMP: _of_bmp,
}
