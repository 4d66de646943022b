"""Decodes BMP with Pillow's reader.

Pillow's reader misplaces the pixels after a skip in run-length coding, so this module decodes that itself.
Source: Microsoft, "Bitmap compression".
"""

import io
import struct
from collections.abc import Iterator

import numpy as np
from PIL.BmpImagePlugin import BmpImageFile

from common.domain.processings.processing import Processing
from common.formats import Size
from common.formats.bmp import BmpHeader
from worker.imaging.decoding.colour import to_target
from worker.imaging.decoding.damage import Damaged, errors_as_damage
from worker.imaging.decoding.file_profiles import profile_for
from worker.imaging.decoding.picture import Frame, still

_PIXELS_AT = 10
_COMPRESSION_AT = 30
# What follows a zero in place of a run.
_END_OF_ROW = 0
_END = 1
_SKIP = 2


def decode_bmp(data: bytes, header: BmpHeader, processing: Processing) -> Iterator[Frame]:
    with errors_as_damage():
        picture = BmpImageFile(
            io.BytesIO(data if header.runs_at is None else _without_runs(data, header.runs_at, header.size))
        )
        picture.load()
    image = to_target(picture, profile_for(data, header, processing))
    if image.mode == "RGBA" and image.getchannel("A").getextrema() == (0, 0):
        image = image.convert("RGB")  # many programs leave alpha unset, and nobody means a picture to be invisible
    return still(image, header.orientation)


def _without_runs(data: bytes, start: int, size: Size) -> bytes:
    """Returns the same BMP with plain pixels.

    Skipped pixels have the palette's first colour. Raises Damaged, IndexError or ValueError if the runs end early.
    """
    (width, height), stride = size, (size[0] + 3) // 4 * 4
    pixels = bytearray(stride * height)
    # Everything takes an even number of bytes. A run's first byte is its length, and the second one its colour.
    lengths = data[start::2]
    colours = data[start + 1 :: 2]
    x = y = at = 0
    while y < height and (x < width or y < height - 1):
        end = lengths.find(0, at)
        if end != at:
            end = len(colours) if end < 0 else end
            run = np.repeat(
                np.frombuffer(colours, np.uint8)[at:end], np.frombuffer(lengths, np.uint8)[at:end]
            ).tobytes()
            at = end
            least = 1
        elif (code := colours[at]) == _END:
            break
        elif code == _END_OF_ROW:
            x, y = 0, y + 1
            at = at + 1
            continue
        elif code == _SKIP:
            x, y = x + lengths[at + 1], y + colours[at + 1]
            at = at + 2
            continue
        else:
            first = start + 2 * (at + 1)
            run = data[first : first + code]
            at = at + 1 + (code + 1) // 2
            least = code
        if len(run) < least:
            raise Damaged("the runs end early")
        fits = run[: max(0, width - x)]
        pixels[y * stride + x : y * stride + x + len(fits)] = fits
        x += len(run)
    head = bytearray(data[:start])
    struct.pack_into("<I", head, _PIXELS_AT, start)
    struct.pack_into("<I", head, _COMPRESSION_AT, 0)
    return bytes(head + pixels)
