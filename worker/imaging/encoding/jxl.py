"""Encodes a still picture as a lossy JPEG XL, with one thread."""

import io

import numpy as np
from PIL import Image

from common.domain.encoder_effort import Effort, level_of
from common.formats import Format
from worker.imaging.decoding.damage import check_memory
from worker.imaging.decoding.jxl import codec

# At 100, libjxl would want to be lossless.
_BEST_QUALITY = 99
# libjxl may abort if it gets no memory. It works on this many pixels at a time.
_BYTES_PER_PIXEL, _PIXELS_AT_ONCE = 60, 2048 * 2048


def write_jxl(output: io.BytesIO, image: Image.Image, quality: int, effort: Effort) -> None:
    # imagecodecs would take the rows of a gray picture with alpha for frames.
    encode, pixels = codec().jpegxl_encode, np.asarray(image.convert("RGBA") if image.mode == "LA" else image)
    check_memory(pixels.nbytes + _BYTES_PER_PIXEL * min(image.width * image.height, _PIXELS_AT_ONCE))
    content = encode(
        pixels,
        level=min(quality, _BEST_QUALITY),
        effort=level_of(Format.JXL, effort, image.size).setting,
        photometric="gray" if image.mode == "L" else "rgb",
        planar=False,
        numthreads=1,
    )
    output.write(content)
