"""What the decoders return, and functions that several of them use.

What the decoders raise for a file that can't be decoded as a whole picture, and what libraries raise without enough memory.
"""

import mmap
import re
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from PIL import Image, _imaging

from common.domain.processing import Processing
from common.domain.step_arguments import Point
from common.formats import Size
from worker.imaging.steps.drawing import carried_out
from worker.imaging.steps.resampling import unfilled

# From stored to upright. Source: EXIF 2.32, 4.6.4 (orientation).
_TRANSPOSES = {
    2: Image.Transpose.FLIP_LEFT_RIGHT,
    3: Image.Transpose.ROTATE_180,
    4: Image.Transpose.FLIP_TOP_BOTTOM,
    5: Image.Transpose.TRANSPOSE,
    6: Image.Transpose.ROTATE_270,
    7: Image.Transpose.TRANSVERSE,
    8: Image.Transpose.ROTATE_90,
}
# A render process doesn't keep a larger block for the next picture (see `keep_freed_memory`). Pillow takes several small ones.
_BLOCK_BYTES = 60 << 20


@dataclass(frozen=True, slots=True, kw_only=True)
class Frame:
    """One upright picture in 8-bit sRGB, mode L, LA, RGB or RGBA, and how long it is shown."""

    image: Image.Image
    duration_ms: int = 0

    def after(self, processing: Processing, size: Size) -> Image.Image:
        """Returns the picture after all steps. `size` is that of the upright original."""
        return carried_out(processing, self.image, size)


@dataclass(frozen=True, slots=True, kw_only=True)
class VectorFrame(Frame):
    """Has no pixels until the steps say how many: `image` is one transparent pixel."""

    draw: Callable[[Processing], Image.Image]

    def after(self, processing: Processing, size: Size) -> Image.Image:
        return self.draw(processing)


def still(image: Image.Image, orientation: int) -> Iterator[Frame]:
    """Returns the only frame of a picture that is stored with that orientation."""
    return iter([Frame(image=turned_upright(image, orientation))])


def turned_upright(image: Image.Image, orientation: int) -> Image.Image:
    transpose = _TRANSPOSES.get(orientation)
    return image if transpose is None else image.transpose(transpose)


def as_stored(point: Point, orientation: int) -> Point:
    """Returns where a point of the upright picture is in the picture as it is stored."""
    (x, y), (from_right, from_bottom) = point, (1 - point[0], 1 - point[1])
    stored = {
        2: (from_right, y),
        3: (from_right, from_bottom),
        4: (x, from_bottom),
        5: (y, x),
        6: (y, from_right),
        7: (from_bottom, from_right),
        8: (from_bottom, x),
    }
    return stored.get(orientation, point)


def check_memory(size_bytes: int) -> None:
    """Raises MemoryError if this many bytes aren't free. Some libraries report damage when they run out of memory, so this comes
    first."""
    try:
        mmap.mmap(-1, max(1, size_bytes)).close()
    except OSError:
        raise MemoryError(f"{size_bytes} bytes") from None


def mapped(mode: str, size: Size, pixels: bytes | mmap.mmap, offset: int = 0) -> Image.Image:
    """Returns a picture that uses the memory of `pixels`, where an RGB pixel takes four bytes. Pillow's public `frombuffer` would
    copy an RGB picture."""
    image = Image.new(mode, (0, 0))._new(_imaging.map_buffer(pixels, size, "raw", offset, (mode, 0, 1)))
    image.readonly = True
    return image


def blank(mode: str, size: Size) -> Image.Image:
    """Returns a picture for a decoder that writes every pixel or fails."""
    size_bytes = size[0] * size[1] * (1 if mode == "L" else 4)
    if size_bytes > _BLOCK_BYTES:
        return Image.new(mode, size, None)
    image = mapped(mode, size, unfilled(size_bytes))
    image.readonly = False
    return image


def pillows_decoder(name: str, image: Image.Image, *arguments: object) -> Any:
    """Returns a decoder that draws on the image.

    Its `decode` takes a file in pieces, and returns how much of each it has used. Nothing public in Pillow does that."""
    decoder = Image._getdecoder(image.mode, name, arguments)
    decoder.setimage(image.im, (0, 0, *image.size))
    return decoder


# How libraries report that they ran out of memory: Pillow, libheif, libwebp (encoding errors 1 and 2, and 0 if it happens while it
# compresses transparency), and libavif, which gives no other reason.
_OUT_OF_MEMORY = re.compile(
    r"out of memory|decoder error -9\b|Allocating \d+ bytes failed|^encoding error [012]\b|WebPEncodingError: [12]\b"
    r"|^could not create encoder|Encoding of \w+ planes failed",
    re.IGNORECASE,
)


class Damaged(Exception):
    """Part of the picture is missing or was changed on its way."""


@contextmanager
def lack_of_memory_is_told() -> Iterator[None]:
    """Turns what a library raises when it runs out of memory into MemoryError."""
    try:
        yield
    except (OSError, RuntimeError, ValueError) as error:
        if _OUT_OF_MEMORY.search(str(error)):
            raise MemoryError from error
        raise


@contextmanager
def errors_as_damage() -> Iterator[None]:
    """Turns what a library's decoder raises for a broken file into Damaged. Wrap it around that call, and nothing else."""
    try:
        with lack_of_memory_is_told():
            yield
    except (EOFError, LookupError, OSError, RuntimeError, SyntaxError, ValueError) as error:
        raise Damaged(str(error)) from error


def inflated_bytes(pieces: Iterable[bytes], enough: int) -> int:
    """Returns how many bytes the deflated pieces have together once they are inflated, and stops counting at `enough`. Raises
    zlib.error if they are damaged."""
    inflater, count = zlib.decompressobj(), 0
    for piece in pieces:
        while piece and count < enough and not inflater.eof:
            count += len(inflater.decompress(piece, 1 << 16))
            piece = inflater.unconsumed_tail
    return count
