"""Decodes the commonest WebP, a lossy still without transparency, straight into the picture's memory.

Pillow treats every WebP as an animation, with two canvases and a copy, and always in colour. So this calls the libwebp that Pillow
has loaded. Source: libwebp's `webp/decode.h`.
"""

from ctypes import CDLL, byref, c_int, c_size_t, c_void_p
from functools import cache
from importlib import import_module
from typing import Any

from PIL import Image, features

from common.formats import Size
from worker.imaging.decoding.damage import Damaged
from worker.imaging.decoding.picture import check_memory, mapped
from worker.imaging.steps.resampling import unfilled

# Luma is stored from 16 for black to 235 for white (BT.601).
_FULL_RANGE = [min(255, max(0, round((level - 16) * 255 / 219))) for level in range(256)]
# More than libwebp takes for the few rows that it works on.
_BYTES_PER_COLUMN = 256


@cache
def load_libwebp() -> CDLL | None:
    """Returns None if this build of Pillow keeps libwebp's functions to itself."""
    library = CDLL(import_module(features.modules["webp"][0]).__file__)
    try:
        library.WebPGetInfo.restype = c_int
        library.WebPDecodeRGBAInto.restype = library.WebPDecodeYUVInto.restype = c_void_p
    except AttributeError:
        return None
    return library


def decode_photo(library: CDLL, webp: bytes, size: Size, *, in_colour: bool) -> Image.Image:
    """Returns a picture of mode RGB or L. Raises Damaged and MemoryError."""
    width, height = c_int(), c_int()
    # A smaller picture would leave a part of the memory unwritten.
    if not library.WebPGetInfo(webp, c_size_t(len(webp)), byref(width), byref(height)) or (width.value, height.value) != size:
        raise Damaged("its parts do not agree")
    if in_colour:
        return mapped("RGB", size, _first_plane(library.WebPDecodeRGBAInto, webp, (4 * size[0], size[1])))
    half = (size[0] + 1) // 2, (size[1] + 1) // 2
    return mapped("L", size, _first_plane(library.WebPDecodeYUVInto, webp, size, half, half)).point(_FULL_RANGE)


def _first_plane(decode: Any, webp: bytes, *sizes: Size) -> Any:
    """`sizes`: of each plane that `decode` writes, the bytes in a row and the number of rows."""
    planes = [(unfilled(row_bytes * rows), row_bytes) for row_bytes, rows in sizes]
    check_memory(_BYTES_PER_COLUMN * sizes[0][0])
    arguments = (each for plane, row_bytes in planes for each in (c_void_p(plane.ctypes.data), c_size_t(plane.size), row_bytes))
    if not decode(webp, c_size_t(len(webp)), *arguments):
        raise Damaged("libwebp can't decode it")
    return planes[0][0]
