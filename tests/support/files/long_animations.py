"""Long animations that take little time to make, and how long an animation plays."""

import io
import struct

from PIL import Image, ImageSequence

FRAME_MS = 40
_BLACK_AND_WHITE = b"\0\0\0\xff\xff\xff"
# The LZW data of one white pixel: the codes clear, 1 and end.
_WHITE_PIXEL = b"\x02\x02\x4c\x01\0"


def recording(size, frames):
    """Returns a black GIF in which each frame adds a white dot, so that no two frames are equal."""
    width, height = size
    first = Image.new("P", size)
    first.putpalette(_BLACK_AND_WHITE)
    file = io.BytesIO()
    first.save(file, "GIF", duration=FRAME_MS, disposal=1, optimize=False)

    content = file.getvalue().removesuffix(b";")
    for number in range(1, frames):
        row, column = divmod(number * 8, width)
        content += struct.pack("<3sBHBx", b"\x21\xf9\x04", 4, FRAME_MS // 10, 0)
        content += struct.pack("<cHHHHB", b",", column, row * 8 % height, 1, 1, 0) + _WHITE_PIXEL
    return content + b";"


def size_and_duration(content):
    """Returns an animation's size, and the milliseconds of all its frames."""
    picture = Image.open(io.BytesIO(content))
    duration_ms = 0
    for frame in ImageSequence.Iterator(picture):
        frame.load()
        duration_ms += frame.info["duration"]
    return picture.size, duration_ms
