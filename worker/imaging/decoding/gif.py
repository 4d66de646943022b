"""Decodes GIF, still and animated.

Pillow decodes each frame from a file of its own; frame_compositing.py puts them together.

Source: GIF89a specification, sections 18 to 27.
"""

import io
import struct
from collections.abc import Iterator
from functools import partial

from PIL import Image
from PIL.GifImagePlugin import GifImageFile

from common.domain.processings.processing import Processing
from common.formats.gif import GifFrame, GifHeader
from worker.imaging.decoding.colour import to_target
from worker.imaging.decoding.damage import errors_as_damage
from worker.imaging.decoding.frame_compositing import composed
from worker.imaging.decoding.picture import Frame

_HAS_COLOURS = 0x80
_IS_INTERLACED = 0x40
_END = b"\0;"


def decode_gif(data: bytes, header: GifHeader, processing: Processing) -> Iterator[Frame]:
    tables = [data[start:end] for start, end in {frame.colours for frame in header.stored_frames}]
    is_gray = all(table[::3] == table[1::3] == table[2::3] for table in tables)
    return composed(header.size, "L" if is_gray else "RGB", header.stored_frames, partial(_decoded, data))


def _decoded(data: bytes, frame: GifFrame) -> Image.Image:
    left, top, right, bottom = frame.box
    colours = data[slice(*frame.colours)]
    table = _HAS_COLOURS | (len(colours) // 3).bit_length() - 2 if colours else 0
    screen = struct.pack("<6sHHBBB", b"GIF89a", right - left, bottom - top, table, 0, 0)
    control = b"\x21\xf9\x04" + frame.control + b"\0"
    descriptor = struct.pack(
        "<cHHHHB", b",", 0, 0, right - left, bottom - top, _IS_INTERLACED if frame.is_interlaced else 0
    )
    with errors_as_damage():
        picture = GifImageFile(
            io.BytesIO(b"".join((screen, colours, control, descriptor, data[slice(*frame.pixels[0])], _END)))
        )
        picture.load()
    return to_target(picture, None)
