"""Encodes TIFF, compressed with LZW."""

import io

from PIL import Image, TiffImagePlugin

# Stores the differences between neighbouring pixels, which compress better. Source: TIFF 6.0, section 14.
_PREDICTOR = 317
_HORIZONTAL = 2
_HEADER_BYTES = 8


def write_tiff(output: io.BytesIO, image: Image.Image) -> None:
    # In a gray TIFF, programs don't take the second channel for alpha.
    colours = image.convert("RGBA") if image.mode == "LA" else image
    colours.save(output, "TIFF", compression="tiff_lzw", tiffinfo={_PREDICTOR: _HORIZONTAL})
    # The tags begin at an even offset. libtiff skips the byte before them, which would show what was in memory.
    output.seek(0)
    tags = TiffImagePlugin.ImageFileDirectory_v2(output.read(_HEADER_BYTES))
    tags_begin = output.seek(tags.next)
    tags.load(output)
    pixels_end = output.seek(tags[TiffImagePlugin.STRIPOFFSETS][-1] + tags[TiffImagePlugin.STRIPBYTECOUNTS][-1])
    output.write(bytes(tags_begin - pixels_end))
