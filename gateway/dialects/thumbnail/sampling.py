"""Reads a worker's tiny copy of a picture, and reduces it to a grid of at most 48 x 48 *cells*.

The copy is a BMP, whose pixels the gateway can read without a picture library. BMP has no transparency, so a picture
that may have some is rendered twice, on white and on black. The difference between the two gives each pixel's opacity.

Each cell gives two values. Its mean colour is for the BlurHash. One real pixel, its *sample*, is for finding the main
colours, because a mean may be a colour that the picture doesn't have.
"""

import math
import struct
from itertools import chain
from random import Random
from typing import NamedTuple, Self

# The copy's side in pixels. Main colours need the larger copy: at 48 pixels, thin shapes such as a logo's letters are
# blended with their background, and their true colour is lost.
SIDE = 48
SIDE_FOR_COLOURS = 256
# Later computations run over the cells, so this limit bounds their cost whatever the copy's size is.
_MAX_CELLS = 48

# From byte 10 of a BMP: the offset of its pixels, the size of its header, width, height, planes, and bits per pixel.
_BMP_HEADER = struct.Struct("<IIiiHH")
_BMP_HEADER_OFFSET = 10

Rgb = tuple[int, int, int]
Rgba = tuple[int, int, int, int]
Point = tuple[int, int]


class Thumbnail(NamedTuple):
    """The cells of a picture's tiny copy."""

    means: list[bytes]  # for each row of cells, their mean colours on white, in RGB
    samples: bytes  # one pixel of each cell, in RGBA

    @property
    def pixels(self) -> list[Rgba]:
        """The samples as tuples, row by row."""
        return list(struct.iter_unpack("4B", self.samples))

    @classmethod
    def read(cls, on_white: bytes, on_black: bytes) -> Self:
        """Reads the two BMP files. For an opaque picture, pass the same file twice."""
        white_bitmap = _Bitmap(on_white)
        black_bitmap = _Bitmap(on_black)
        x_ranges = _cell_ranges(white_bitmap.width)
        # Sampling the same spot in every cell could miss one colour of a striped picture, so the spot is random.
        # The seed is fixed, so that a picture always gives the same colours.
        random = Random(0)  # noqa: S311

        means = []
        samples = bytearray()
        for y_range in _cell_ranges(white_bitmap.height):
            row = bytearray()
            for x_range in x_ranges:
                row.extend(white_bitmap.mean(x_range, y_range))
                point = _move_off_edge(white_bitmap, random.choice(x_range), random.choice(y_range))
                samples.extend(_unblend(white_bitmap.pixel(point), black_bitmap.pixel(point)))
            means.append(bytes(row))
        return cls(means, bytes(samples))


class _Bitmap:
    """The pixels of a BMP as workers write it: uncompressed, from the bottom up, and in colour or gray."""

    def __init__(self, bmp: bytes) -> None:
        pixels_offset, _, width, height, _, bits_per_pixel = _BMP_HEADER.unpack_from(bmp, _BMP_HEADER_OFFSET)
        row_bytes = width * bits_per_pixel // 8
        stride = 4 * math.ceil(row_bytes / 4)  # each row is padded to a multiple of 4 bytes
        row_starts = range(pixels_offset, pixels_offset + height * stride, stride)
        rows = [bmp[row_start : row_start + row_bytes] for row_start in reversed(row_starts)]
        if bits_per_pixel == 8:  # Repeat each gray level as blue, green and red.
            rows = [bytes(chain.from_iterable(zip(gray, gray, gray, strict=True))) for gray in rows]

        self.width: int = width
        self.height: int = height
        self._rows = rows  # each pixel is three bytes: blue, green and red

    def pixel(self, point: Point) -> Rgb:
        x, y = point
        blue, green, red = self._rows[y][3 * x : 3 * x + 3]
        return red, green, blue

    def mean(self, x_range: range, y_range: range) -> Rgb:
        """Returns the mean colour of a cell."""
        cell = b"".join([self._rows[y][3 * x_range.start : 3 * x_range.stop] for y in y_range])
        pixel_count = len(x_range) * len(y_range)
        blue, green, red = (round(sum(cell[channel::3]) / pixel_count) for channel in range(3))
        return red, green, blue


def _cell_ranges(length: int) -> list[range]:
    """Divides a side into cells, and returns each cell's coordinates: 96 pixels give 0-1, 2-3, … 94-95."""
    count = min(length, _MAX_CELLS)
    return [range(index * length // count, (index + 1) * length // count) for index in range(count)]


def _move_off_edge(bitmap: _Bitmap, x: int, y: int) -> Point:
    """Returns the point itself, or a neighbour if the point lies on an edge between two colours.

    Resizing mixes the colours along an edge, and the mixture may not occur in the original. So if the point's colour
    lies between the colours of two opposite neighbours, the more similar neighbour replaces it.
    """
    left, right = (max(x - 1, 0), y), (min(x + 1, bitmap.width - 1), y)
    above, below = (x, max(y - 1, 0)), (x, min(y + 1, bitmap.height - 1))
    colours = {point: bitmap.pixel(point) for point in (left, right, above, below)}
    horizontal_contrast = math.dist(colours[left], colours[right])
    vertical_contrast = math.dist(colours[above], colours[below])
    # An edge runs between the pair of neighbours that differ more.
    first, second = (left, right) if horizontal_contrast > vertical_contrast else (above, below)

    point_colour = bitmap.pixel((x, y))
    to_first = math.dist(point_colour, colours[first])
    to_second = math.dist(point_colour, colours[second])
    lies_between = max(to_first, to_second) < max(horizontal_contrast, vertical_contrast)
    if not lies_between:
        return x, y
    return first if to_first <= to_second else second


def _unblend(on_white: Rgb, on_black: Rgb) -> Rgba:
    """Recovers a pixel's own colour and opacity from its colours on the two backgrounds.

    An opaque pixel is the same on both, and a transparent one differs by 255. On black, a pixel shows its own colour
    times its opacity: (255, 127, 127) on white and (128, 0, 0) on black are pure red with an alpha of 128.
    """
    transparency = round((sum(on_white) - sum(on_black)) / 3)
    alpha = max(0, min(255, 255 - transparency))
    if alpha == 0:
        return 0, 0, 0, 0
    red, green, blue = (min(255, round(level * 255 / alpha)) for level in on_black)
    return red, green, blue, alpha
