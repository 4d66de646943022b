"""Copies an original's compressed pixels into a new file, for results that would grow if they were encoded again.

Each format's module copies only the parts that it knows, and refuses data that hold more than the picture shows.
"""

import struct
import zlib

from PIL import Image

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format
from common.formats.header import Header
from common.formats.heif import HeifHeader
from common.formats.jpeg import JpegHeader
from common.formats.png import PngHeader
from common.formats.webp import WebpHeader
from worker.imaging.decoding.colour import profile_in
from worker.imaging.decoding.damage import Damaged
from worker.imaging.decoding.file_profiles import file_profile
from worker.imaging.metadata.credit import Credit
from worker.imaging.metadata.write_credit import with_credit
from worker.imaging.reuse.avif import bare_avif
from worker.imaging.reuse.checks import NotReusable, require
from worker.imaging.reuse.jpeg import bare_jpeg
from worker.imaging.reuse.png import bare_png
from worker.imaging.reuse.webp import bare_webp

_MAX_GROWTH = 1.05
_MAX_EXTRA_BYTES = 200
_NO_CREDIT = Credit()
# The caller has an encoded picture to fall back on, so neither an odd file nor a lack of memory may fail the render.
_REFUSALS = (
    NotReusable,
    Damaged,
    UnsupportedMedia,
    TooLarge,
    LookupError,
    ValueError,
    MemoryError,
    struct.error,
    zlib.error,
)


def bare_original(data: bytes, header: Header, image: Image.Image, credit: Credit = _NO_CREDIT) -> bytes | None:
    """Returns a still JPEG, PNG, WebP or AVIF with its compressed pixels, the credit, and nothing else.

    Without the credit, the result has at most 1.05 times the original's bytes, plus 200.

    `image` is the whole picture, which must have been decoded from `data` without a fault. Returns None for any other
    file, for one that must be turned or converted to sRGB, for one whose data hold pixels that the picture doesn't
    show, and for a transparent palette with fewer than 8 bits a pixel.
    """
    try:
        require(header.frames == 1 and header.orientation == 1 and image.size == header.size)
        require(profile_in(file_profile(data, header)) is None)
        match header:
            case JpegHeader():
                bare = bare_jpeg(data, header)
            case PngHeader():
                bare = bare_png(data, header, image)
            case WebpHeader():
                bare = bare_webp(data, header, image)
            case HeifHeader(kind=Format.AVIF):
                bare, credited = bare_avif(data, header, image, credit)
            case _:
                return None
        require(len(bare) <= _MAX_GROWTH * len(data) + _MAX_EXTRA_BYTES)
        return credited if header.kind is Format.AVIF else with_credit(bare, header.kind, header.size, credit)
    except _REFUSALS:
        return None
