"""Decodes the largest picture of an ICO.

Pillow's reader would choose by the directory, and parse a PNG's metadata.
"""

from collections.abc import Iterator
from itertools import islice

from PIL import Image

from common.domain.processings.processing import Processing
from common.formats import Size
from common.formats.ico import Bitmap, IcoHeader, row_bytes
from worker.imaging.decoding.picture import Frame, still
from worker.imaging.decoding.png import decode_png

# Pillow's mode and raw mode, by the bits of a pixel.
_MODES = {
    1: ("P", "P;1"),
    4: ("P", "P;4"),
    8: ("P", "P"),
    16: ("RGB", "BGR;15"),
    24: ("RGB", "BGR"),
    32: ("RGBA", "BGRA"),
}
_UPWARDS = -1


def decode_ico(data: bytes, header: IcoHeader, processing: Processing) -> Iterator[Frame]:
    content = data[slice(*header.extent)]
    if isinstance(header.picture, Bitmap):
        return still(_decoded(content, header.picture, header.size), header.orientation)
    return islice(decode_png(content, header.picture, processing), 1)


def _decoded(content: bytes, bitmap: Bitmap, size: Size) -> Image.Image:
    mode, raw_mode = _MODES[bitmap.depth]
    image = Image.frombytes(
        mode, size, content[slice(*bitmap.pixels)], "raw", raw_mode, row_bytes(size[0], bitmap.depth), _UPWARDS
    )
    if mode == "P":
        image.putpalette(content[slice(*bitmap.palette)], "BGRX")
    if mode == "RGBA" and image.getchannel("A").getbbox():  # old programs leave alpha unset, and mean the mask
        return image
    image = image.convert("RGB")
    if bitmap.mask:
        mask = Image.frombytes("1", size, content[slice(*bitmap.mask)], "raw", "1;I", row_bytes(size[0], 1), _UPWARDS)
        image.putalpha(mask.convert("L"))
    return image
