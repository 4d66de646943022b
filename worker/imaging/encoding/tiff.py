"""Encodes TIFF, compressed with LZW."""

import io

from PIL import Image, TiffImagePlugin

from worker.imaging.decoding.damage import check_memory

# Stores the differences between neighbouring pixels, which compress better. Source: TIFF 6.0, section 14.
_PREDICTOR = 317
_HORIZONTAL = 2
_HEADER_BYTES = 8
# LZW can make a byte one and a half, and Pillow's buffer may be twice as large as its content.
_BYTES_PER_SAMPLE = 3


def write_tiff(output: io.BytesIO, image: Image.Image, **settings: tuple[int, ...]) -> None:
    # In a gray TIFF, programs don't take the second channel for alpha.
    colours = image.convert("RGBA") if image.mode == "LA" else image
    # If its buffer can't grow, Pillow reports only an "encoder error".
    check_memory(_BYTES_PER_SAMPLE * len(colours.getbands()) * colours.width * colours.height)
    colours.save(output, "TIFF", compression="tiff_lzw", tiffinfo={_PREDICTOR: _HORIZONTAL}, **settings)
    # The tags begin at an even offset. libtiff skips the byte before them, which would show what was in memory.
    output.seek(0)
    tags = TiffImagePlugin.ImageFileDirectory_v2(output.read(_HEADER_BYTES))
    tags_begin = output.seek(tags.next)
    tags.load(output)
    pixels_end = output.seek(tags[TiffImagePlugin.STRIPOFFSETS][-1] + tags[TiffImagePlugin.STRIPBYTECOUNTS][-1])
    output.write(bytes(tags_begin - pixels_end))
