"""Finds the ICC profile that describes a file's colours.

Only libjxl can find that of a JPEG XL (see jxl.py).
"""

from common.domain.processings.processing import Processing
from common.formats import tiff
from common.formats.bmp import BmpHeader
from common.formats.exif import is_adobe_rgb
from common.formats.header import Header
from common.formats.heif import HeifHeader
from common.formats.ico import IcoHeader
from common.formats.jpeg import JpegHeader
from common.formats.png import PngHeader
from common.formats.tiff import TiffHeader
from common.formats.webp import WebpHeader
from worker.imaging.decoding.colour import Profile, profile_in
from worker.imaging.decoding.icc_profiles import adobe_rgb, numbered, profile_of_png

_LONGEST_PROFILE = 4 << 20


def profile_for(data: bytes, header: Header, processing: Processing) -> Profile | None:
    """Returns the profile that converts the file's colours for the processing, or None if they need no conversion."""
    return profile_in(file_profile(data, header), to_p3=processing.keeps_gamut)


def file_profile(data: bytes, header: Header) -> bytes | None:
    """Returns the file's own profile, or one for the colour space that the file names."""
    match header:
        case JpegHeader():
            return _joined_pieces(data, header) or (adobe_rgb() if is_adobe_rgb(header.exif) else None)
        case PngHeader():
            return profile_of_png({name: data[start:end] for name, (start, end) in header.chunks.items()})
        case HeifHeader():
            return header.profile or (numbered(*header.colours) if header.colours else None)
        case WebpHeader() if header.profile:
            return data[header.profile[1] : header.profile[2]]
        case BmpHeader() if header.profile:
            return data[slice(*header.profile)]
        case TiffHeader():
            return header.directory.content(tiff.PROFILE, _LONGEST_PROFILE)
        case IcoHeader() if isinstance(header.picture, PngHeader):
            return file_profile(data[slice(*header.extent)], header.picture)
        case _:
            return None


def _joined_pieces(data: bytes, header: JpegHeader) -> bytes | None:
    """A JPEG's profile comes in numbered pieces.

    Source: ICC.1:2022, annex B.4.
    """
    pieces = sorted(data[start:end] for start, end in header.profile_pieces)
    if not pieces or [piece[:2] for piece in pieces] != [
        bytes((number, len(pieces))) for number in range(1, len(pieces) + 1)
    ]:
        return None
    return b"".join(piece[2:] for piece in pieces)
