"""Decodes a file to a whole picture, upright and in 8-bit sRGB.

Nobody ever gets half a picture: a damaged file is refused.

The modules in common.formats read the headers. The decoders here turn a header and a file into pixels.
"""

import warnings
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pkgutil import resolve_name

from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import Processing
from common.domain.processings.size_limits import check_size
from common.errors import InvalidProcessing, PictureRefused, TooLarge, UnsupportedMedia
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from common.formats.header import Header
from worker.imaging.decoding.damage import Damaged
from worker.imaging.decoding.picture import Frame

DECODERS: dict[Format, Callable[..., Iterator[Frame]]] = {
    kind: resolve_name(kind.traits.decoder) for kind in Format if kind.traits.decoder and not kind.traits.is_measured
}
"""Each takes the file, its header, and the processing, so that it decodes no more than the processing needs.

If that `keeps_gamut`, the frames are in Display P3; worker/imaging/gamut.py leaves it set only for files with wide
colours.
"""
# Their decoders also take `is_quick`.
_QUICK_FORMATS = (Format.JPEG, Format.WEBP, Format.TIFF)


def decode(data: bytes, processing: Processing, limits: Limits) -> tuple[Header, Iterator[Frame]]:
    """Returns the header and the frames, which are decoded one by one, as they are used.

    Do both within `damage_is_refused`.

    If the processing begins with a resize, a still picture may already have the size after it. Takes no SVG.
    """
    header = checked_header(data, processing, limits)
    return header, frames_of(data, header, processing)


def checked_header(data: bytes, processing: Processing, limits: Limits) -> Header:
    """Returns the header, if the picture and its result are within the limits."""
    header = read_header(data, limits, processing.page or 1, processing.original_size)
    check_size(processing, header.kind, header.upright_size, header.frames, limits)
    return header


def frames_of(data: bytes, header: Header, processing: Processing, *, is_quick: bool = False) -> Iterator[Frame]:
    """Returns the frames.

    `is_quick`: some decoders save time.
    """
    if is_quick and header.kind in _QUICK_FORMATS:
        return DECODERS[header.kind](data, header, processing, is_quick=True)
    return DECODERS[header.kind](data, header, processing)


@contextmanager
def damage_is_refused() -> Iterator[None]:
    """Turns what decoding raises for a damaged file, or for one over a limit, into PictureRefused.

    MemoryError passes. Any other exception is an error in this program, and says nothing about the file.
    """
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # about metadata, which are stripped anyway
            yield
    except (TooLarge, InvalidProcessing) as error:
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, error.detail) from error
    except UnsupportedMedia as error:
        raise PictureRefused(FailureCode.CORRUPT_IMAGE, error.detail) from error
    except (Damaged, zlib.error) as error:
        detail = "The file is damaged or cut off, and can't be decoded as a whole picture. Send the whole file."
        raise PictureRefused(FailureCode.CORRUPT_IMAGE, detail) from error
