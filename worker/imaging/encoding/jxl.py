"""Encodes a still picture as a JPEG XL, with one thread."""

import io

import numpy as np
from PIL import Image

from common.domain.processings.encoder_effort import Effort, level_of
from common.formats import Format
from worker.imaging.decoding.damage import check_memory
from worker.imaging.decoding.jxl import codec
from worker.imaging.encoding.jxl_p3 import encode_in_p3

# At 100, libjxl would want to be lossless.
_BEST_QUALITY = 99
# libjxl may abort if it gets no memory. It works on this many pixels at a time.
_BYTES_PER_PIXEL = 60
_PIXELS_AT_ONCE = 2048 * 2048


def write_jxl(
    output: io.BytesIO, image: Image.Image, quality: int | None, effort: Effort, *, is_p3: bool = False
) -> None:
    """Without a quality, nothing is lost."""
    # imagecodecs would take the rows of a gray picture with alpha for frames.
    encode = codec().jpegxl_encode
    pixels = np.asarray(image.convert("RGBA") if image.mode == "LA" else image)
    check_memory(pixels.nbytes + _BYTES_PER_PIXEL * min(image.width * image.height, _PIXELS_AT_ONCE))
    level = quality and min(quality, _BEST_QUALITY)
    setting = level_of(Format.JXL, effort, image.size).setting
    if is_p3:
        output.write(encode_in_p3(pixels, level, setting))
        return
    content = encode(
        pixels,
        level=level,
        lossless=quality is None,
        effort=setting,
        photometric="gray" if image.mode == "L" else "rgb",
        planar=False,
        numthreads=1,
    )
    output.write(content)
