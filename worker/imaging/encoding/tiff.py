"""Encodes TIFF, compressed with LZW."""

import io

from PIL import Image, TiffImagePlugin

from worker.imaging.decoding.damage import check_memory

# Stores the differences between neighbouring pixels, which compress better. Source: TIFF 6.0, section 14.
_PREDICTOR, _HORIZONTAL = 317, 2
_HEADER_BYTES = 8
# LZW can make a byte one and a half, and Pillow's buffer may be twice as large as its content.
_BYTES_PER_SAMPLE = 3
# Before version 13, Pillow can write beyond its buffer if a field has nearly 64 KiB (GHSA-332p-7hrc-92wf). The longest fields here
# are the lists of strips, with four bytes for each.
_MAX_STRIPS = 1024


def write_tiff(output: io.BytesIO, image: Image.Image) -> None:
    # In a gray TIFF, programs don't take the second channel for alpha.
    colours = image.convert("RGBA") if image.mode == "LA" else image
    row_bytes = colours.width * len(colours.getbands())
    # Pillow can crash if its buffer can't grow (GHSA-4rr5-89j8-mwwm).
    check_memory(_BYTES_PER_SAMPLE * row_bytes * colours.height)
    strip_bytes = max(TiffImagePlugin.STRIP_SIZE, row_bytes * -(-colours.height // _MAX_STRIPS))
    colours.save(output, "TIFF", compression="tiff_lzw", strip_size=strip_bytes, tiffinfo={_PREDICTOR: _HORIZONTAL})
    # The tags begin at an even offset. libtiff skips the byte before them, which would show what was in memory.
    output.seek(0)
    tags = TiffImagePlugin.ImageFileDirectory_v2(output.read(_HEADER_BYTES))
    tags_begin = output.seek(tags.next)
    tags.load(output)
    pixels_end = output.seek(tags[TiffImagePlugin.STRIPOFFSETS][-1] + tags[TiffImagePlugin.STRIPBYTECOUNTS][-1])
    output.write(bytes(tags_begin - pixels_end))
