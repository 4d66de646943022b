"""Calls libavif in pillow-avif-plugin, or in stock Pillow on a Python for which the plugin has no wheel. pillow-simd has none.

Importing this also lets Pillow save AVIF. It uses their private modules, which take arguments by position only. The public ones
look through all of a file's EXIF, however large, and need all frames of an animation at once.
"""

from ctypes import CDLL, POINTER, Structure, byref, c_size_t, c_uint32, c_void_p
from importlib import import_module
from typing import Any

import numpy as np
from PIL import Image

from common.formats import Size

try:
    _avif, _IS_PLUGIN = import_module("pillow_avif._avif"), True
except ModuleNotFoundError:
    _avif, _IS_PLUGIN = import_module("PIL._avif"), False
    import_module("PIL.AvifImagePlugin")
_library = CDLL(_avif.__file__)


# Source of both layouts: `avif/avif.h` of libavif 1. An image begins with its width, height and depth.
class _Decoder(Structure):
    _fields_ = (("settings", c_uint32 * 10), ("strict_flags", c_uint32), ("image", POINTER(c_uint32)))


class _Rgb(Structure):
    _fields_ = (("size_depth_format_options", c_uint32 * 11), ("pixels", c_void_p), ("row_bytes", c_uint32))


def deep_samples(data: bytes, size: Size, mode: str) -> Any:
    """Returns a still picture as 16-bit samples, which Pillow can't. Returns None if it has 8 bits, or if libavif fails."""
    if not hasattr(_library, "avifDecoderCreate") or not _avif.libavif_version.startswith("1."):
        return None
    _library.avifDecoderCreate.restype = POINTER(_Decoder)
    if not (decoder := _library.avifDecoderCreate()):
        return None
    try:
        decoder.contents.strict_flags = 0  # `open_decoder` has accepted the file
        if _library.avifDecoderSetIOMemory(decoder, data, c_size_t(len(data))) or _library.avifDecoderParse(decoder):
            return None
        if decoder.contents.image[2] == 8 or _library.avifDecoderNextImage(decoder) or tuple(decoder.contents.image[:2]) != size:
            return None
        has_alpha = mode.endswith("A")
        samples = np.zeros((size[1], size[0], 3 + has_alpha), np.uint16)
        rgb = _Rgb((*size, 16, has_alpha), samples.ctypes.data, samples.strides[0])
        return None if _library.avifImageYUVToRGB(decoder.contents.image, byref(rgb)) else samples[..., -len(mode) :]
    finally:
        _library.avifDecoderDestroy(decoder)


def open_decoder(data: bytes) -> tuple[Any, Size, int, str]:
    """Returns a decoder with one thread, and the picture's size, number of frames and mode."""
    if _IS_PLUGIN:
        decoder = _avif.AvifDecoder(data, "auto", "auto", 1)
        width, height, frames, mode, *_ = decoder.get_info()
    else:
        decoder = _avif.AvifDecoder(data, "auto", 1)
        (width, height), frames, mode, *_ = decoder.get_info()
    return decoder, (width, height), frames, mode


class AnimationEncoder:
    """Encodes frames that have the size and mode of `first`, one at a time."""

    def __init__(
        self, first: Image.Image, quality: int, speed: int, exif: bytes = b"", xmp: bytes = b"", icc_profile: bytes = b""
    ) -> None:
        arguments = {
            "subsampling": "4:0:0" if first.mode == "L" else "4:2:0",
            **({"qmin": -1, "qmax": -1} if _IS_PLUGIN else {}),
            "quality": quality,
            "speed": speed,
            "max_threads": 1,
            "codec": "aom",
            "range": "full",
            "tile_rows": 0,
            "tile_cols": 0,
            "alpha_premultiplied": False,
            "autotiling": False,
            "icc_profile": icc_profile,
            "exif": exif,
            "orientation": 1,
            "xmp": xmp,
            "advanced": None,
        }
        self._size = first.size if _IS_PLUGIN else (first.size,)
        self._encoder = _avif.AvifEncoder(*self._size, *arguments.values())

    def add(self, image: Image.Image, duration_ms: int) -> None:
        self._encoder.add(image.tobytes(), duration_ms, *self._size, image.mode, False)

    def finish(self) -> bytes:
        content: bytes = self._encoder.finish()
        return content
