"""Encodes JPEG.

`scripts/bench bytes` measures what the settings save and cost.
"""

import io
from functools import cache
from math import hypot
from typing import Any, NamedTuple

from PIL import Image, ImageFile

from common.domain.processings.encoder_effort import level_of
from common.domain.processings.quality import FULL_COLOUR_QUALITY
from common.formats import Format
from worker.imaging.encoding.graphics import has_memory
from worker.imaging.encoding.options import EncoderOptions

# Even noise at quality 100 makes a smaller file than this.
_MAX_FILE_BYTES_PER_PIXEL = 5
# To optimize its Huffman codes, libjpeg keeps all coefficients in memory, and Pillow keeps the whole file.
_OPTIMIZING_BYTES_PER_PIXEL = 16
# JPEG pads a picture to whole blocks, which are at most this wide and high.
_BLOCK_SIDE = 16


class _Quantization(NamedTuple):
    """How coarsely one channel is stored at quality 50.

    Attributes:
        mean_step: The quantization step of a block's mean.
        lowest_step: The step of its lowest frequencies.
        growth: How fast the steps grow with the frequency.
    """

    mean_step: float
    lowest_step: float
    growth: float

    def table(self, scale: float) -> list[int]:
        """Returns the steps of a block's 8 x 8 frequencies, row by row."""
        steps = [self.mean_step]
        for index in range(1, 64):
            row, column = divmod(index, 8)
            frequency = hypot(row, column) / 7
            steps.append(self.lowest_step * (1 + self.growth * frequency**1.8))
        return [min(255, round(step * scale)) for step in steps]


# These figures are fitted to photos, for the fewest bytes at equal SSIMULACRA2 and PSNR. The tables are flatter than
# the standard's examples, and finer for colours.
_LUMA = _Quantization(mean_step=11, lowest_step=13, growth=4.5)
_BLUE = _Quantization(mean_step=8.5, lowest_step=15, growth=2.5)
_RED = _Quantization(mean_step=7, lowest_step=12, growth=2.5)


def write_jpeg(output: io.BytesIO, image: Image.Image, options: EncoderOptions) -> None:
    """Writes a JPEG. The effort changes the file's size, but not its pixels."""
    settings = _quality_settings(image, options.quality) | options.pillows_resolution
    tries_progressive = level_of(Format.JPEG, options.effort, image.size).setting

    if tries_progressive:
        # Progressive scans save bytes in photos, but cost some in tiny or plain pictures.
        baseline = _encode_optimized(image, progressive=False, **settings)
        progressive = _encode_optimized(image, progressive=True, **settings)
        output.write(min(baseline, progressive, key=len))
    elif options.is_quick and has_memory(_OPTIMIZING_BYTES_PER_PIXEL * _padded_pixels(image)):
        output.write(_encode_optimized(image, **settings))
    else:
        image.save(output, "JPEG", **settings)


def _quality_settings(image: Image.Image, quality: int) -> dict[str, Any]:
    # The fitted tables save little in gray pictures, and nothing at high qualities.
    if image.mode == "RGB" and quality < FULL_COLOUR_QUALITY:
        return {"qtables": _quantization_tables(quality)}
    return {"quality": quality, "subsampling": "4:4:4"}


@cache
def _quantization_tables(quality: int) -> list[list[int]]:
    libjpeg_scale = 50 / quality if quality < 50 else 2 - quality / 50
    # The exponent is fitted so that a quality looks as it does with libjpeg's own tables.
    scale = libjpeg_scale**0.92
    return [channel.table(scale) for channel in (_LUMA, _BLUE, _RED)]


def _encode_optimized(image: Image.Image, **settings: Any) -> bytes:
    """Returns a JPEG with Huffman codes that are optimized for this picture."""
    output = io.BytesIO()
    # libjpeg needs a buffer for the whole file here, and Pillow's guess is too small for a grainy picture.
    usual_buffer_bytes = ImageFile.MAXBLOCK
    ImageFile.MAXBLOCK += _MAX_FILE_BYTES_PER_PIXEL * _padded_pixels(image)
    try:
        image.save(output, "JPEG", optimize=True, **settings)
    finally:
        ImageFile.MAXBLOCK = usual_buffer_bytes
    return output.getvalue()


def _padded_pixels(image: Image.Image) -> int:
    return (image.width + _BLOCK_SIDE) * (image.height + _BLOCK_SIDE)
