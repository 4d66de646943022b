"""Calls libavif in pillow-avif-plugin, or in stock Pillow on a Python for which the plugin has no wheel. pillow-simd has none.

Importing this also lets Pillow save AVIF. It uses their private modules, which take arguments by position only. The public ones
look through all of a file's EXIF, however large, and need all frames of an animation at once.
"""

from importlib import import_module
from typing import Any

from PIL import Image

from common.formats import Size

try:
    _avif, _IS_PLUGIN = import_module("pillow_avif._avif"), True
except ModuleNotFoundError:
    _avif, _IS_PLUGIN = import_module("PIL._avif"), False
    import_module("PIL.AvifImagePlugin")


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
