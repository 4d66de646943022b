"""Encodes PNG, still and animated. A frame contains only the part that differs from the frame before, and replaces it.

Source: PNG (third edition), section 11.3.2.
"""

import io
import struct
from collections.abc import Iterator
from fractions import Fraction

from PIL import Image

from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.png import SIGNATURE, chunk_of, read_png
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.surface import changed_box

# Higher levels take several times as long, and save a few per cent of the size.
_COMPRESSION = 3
_KEEP = _REPLACE = 0
_MOST = 65_535
_IHDR_BYTES = 25


def write_png(output: io.BytesIO, image: Image.Image) -> None:
    image.save(output, "PNG", compress_level=_COMPRESSION)


def write_apng(output: io.BytesIO, frames: Iterator[Frame], count: int, loops: int) -> None:
    output.write(SIGNATURE)
    before: Image.Image | None = None
    sequence = 0
    for frame in frames:
        box = changed_box(before, frame.image)
        width, height = box[2] - box[0], box[3] - box[1]
        still = io.BytesIO()
        write_png(still, frame.image.crop(box))
        header, pixels = _header_and_pixels(still.getvalue())
        place = struct.pack(">IIIII", sequence, width, height, *box[:2])
        control = chunk_of(b"fcTL", place, struct.pack(">HHBB", *_delay(frame.duration_ms), _KEEP, _REPLACE))
        if before is None:
            animated = chunk_of(b"acTL", struct.pack(">II", count, loops))
            output.write(b"".join((header, animated, control, chunk_of(b"IDAT", pixels))))
            sequence += 1
        else:
            output.write(control + chunk_of(b"fdAT", struct.pack(">I", sequence + 1), pixels))
            sequence += 2
        before = frame.image
    output.write(chunk_of(b"IEND"))


def _header_and_pixels(png: bytes) -> tuple[bytes, bytes]:
    """Returns the chunk IHDR, and the contents of all IDATs."""
    (frame,) = read_png(FileBytes(Format.PNG, png, Limits(pixels=len(png) << 12))).stored_frames
    return png[len(SIGNATURE) : len(SIGNATURE) + _IHDR_BYTES], b"".join(png[start:end] for start, end in frame.pixels)


def _delay(milliseconds: int) -> tuple[int, int]:
    """Returns the duration as a fraction of a second, which is exact below 65 seconds."""
    for per_second in (1000, 100, 10):
        if milliseconds * per_second <= _MOST * 1000:
            return round(Fraction(milliseconds * per_second, 1000)), per_second
    return min(_MOST, round(milliseconds / 1000)), 1
