"""Calls the libavif that Pillow brings.

Importing this also lets Pillow save AVIF. It uses Pillow's private module, which takes arguments by position only. The
public one looks through all of a file's EXIF, however large, and needs all frames of an animation at once.
"""

from ctypes import CDLL, POINTER, Structure, byref, c_size_t, c_uint32, c_void_p
from typing import Any

import numpy as np
from PIL import AvifImagePlugin, Image, _avif  # noqa: F401 - lets Pillow save AVIF

from common.formats import Size

# libavif's own default. The header's size has been checked, but a coded frame may be larger, and is then scaled down.
_MAX_FRAME_PIXELS = 16_384 * 16_384
_library = CDLL(_avif.__file__)


# Source of both layouts: `avif/avif.h` of libavif 1. An image begins with its width, height and depth.
class _Decoder(Structure):
    _fields_ = (("settings", c_uint32 * 10), ("strict_flags", c_uint32), ("image", POINTER(c_uint32)))


class _Rgb(Structure):
    _fields_ = (("size_depth_format_options", c_uint32 * 11), ("pixels", c_void_p), ("row_bytes", c_uint32))


def deep_samples(data: bytes, size: Size, mode: str) -> Any:
    """Returns a still picture as 16-bit samples, which Pillow can't.

    Returns None if it has 8 bits, or if libavif fails.
    """
    if not hasattr(_library, "avifDecoderCreate") or not _avif.libavif_version.startswith("1."):
        return None
    _library.avifDecoderCreate.restype = POINTER(_Decoder)
    if not (decoder := _library.avifDecoderCreate()):
        return None
    try:
        decoder.contents.strict_flags = 0  # `open_decoder` has accepted the file
        if _library.avifDecoderSetIOMemory(decoder, data, c_size_t(len(data))) or _library.avifDecoderParse(decoder):
            return None
        if (
            decoder.contents.image[2] == 8
            or _library.avifDecoderNextImage(decoder)
            or tuple(decoder.contents.image[:2]) != size
        ):
            return None
        has_alpha = mode.endswith("A")
        samples = np.zeros((size[1], size[0], 3 + has_alpha), np.uint16)
        rgb = _Rgb((*size, 16, has_alpha), samples.ctypes.data, samples.strides[0])
        return None if _library.avifImageYUVToRGB(decoder.contents.image, byref(rgb)) else samples[..., -len(mode) :]
    finally:
        _library.avifDecoderDestroy(decoder)


def open_decoder(data: bytes) -> tuple[Any, Size, int, str]:
    """Returns a decoder with one thread, and the picture's size, number of frames and mode."""
    decoder = _avif.AvifDecoder(data, "auto", 1)
    size, frames, mode, *_ = decoder.get_info()
    return decoder, size, frames, mode


def read_frame(decoder: Any, number: int) -> tuple[bytes, int]:
    """Returns a frame's pixels, and its duration in milliseconds."""
    pixels, per_second, begin, duration = decoder.get_frame(number, _MAX_FRAME_PIXELS)
    begin_ms, end_ms = (round(1000 * time / max(1, per_second)) for time in (begin, begin + duration))
    return pixels, end_ms - begin_ms


class AnimationEncoder:
    """Encodes frames that have the size and mode of `first`, one at a time."""

    def __init__(
        self,
        first: Image.Image,
        quality: int,
        speed: int,
        exif: bytes = b"",
        xmp: bytes = b"",
        icc_profile: bytes = b"",
    ) -> None:
        arguments = {
            "subsampling": "4:0:0" if first.mode == "L" else "4:2:0",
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
        self._size = first.size
        self._encoder = _avif.AvifEncoder(self._size, *arguments.values())

    def add(self, image: Image.Image, duration_ms: int) -> None:
        self._encoder.add(image.tobytes(), duration_ms, self._size, image.mode, False)

    def finish(self) -> bytes:
        content: bytes = self._encoder.finish()
        return content
