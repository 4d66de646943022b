"""What descriptions compute from a tiny copy of a picture: its colours, and a BlurHash.

A worker makes the copy as a BMP, whose pixels a gateway can read without a picture library. BMP has no transparency, so
a picture that may have some is made twice, on white and on black.
"""

import heapq
import math
import string
import struct
from collections.abc import Sequence
from colorsys import hls_to_rgb, rgb_to_hls
from itertools import chain
from operator import mul
from random import Random
from typing import NamedTuple, Self

# In pixels. Main colours need the larger copy: in the small one, the letters of a logo only have mixed colours.
SIDE = 48
SIDE_FOR_COLOURS = 256
# The copy is divided into at most so many cells along each side, which bounds the work.
_CELLS = 48

Rgba = tuple[int, int, int, int]
# Colours that differ by less than about three levels count as one.
_LEAST_VARIANCE = 9
# For each kind of dominant colour, the range and the ideal. These are the usual ones, as Android's Palette documents
# them.
_LIGHTNESS = {"": (0.3, 0.7, 0.5), "light_": (0.55, 1, 0.74), "dark_": (0, 0.45, 0.26)}
_SATURATION = {"vibrant": (0.35, 1, 1), "muted": (0, 0.4, 0.3)}
_CANDIDATES = 32
# With fewer groups, the largest could be one of several colours.
_FEWEST_GROUPS = 8
# A rare colour that is this near to a frequent one is taken for the halo that resizing leaves along edges.
_HALO_DISTANCE = 32
_HALO_SHARE = 0.25
_SAME_DISTANCE = 8
_LEAST_SHARE = 0.002
MAX_COMPONENTS = 9
_DIGITS = f"{string.digits}{string.ascii_uppercase}{string.ascii_lowercase}#$%*+,-.:;=?@[]^_{{|}}~"
_LINEAR = [
    level / 12.92 if level <= 0.04045 else ((level + 0.055) / 1.055) ** 2.4
    for level in (each / 255 for each in range(256))
]


class Thumbnail(NamedTuple):
    """A tiny copy of a picture, from which its colours and its BlurHash are computed.

    `means`: the rows of its cells as a page shows them, in RGB. `samples`: a pixel of each cell, in RGBA.
    """

    means: list[bytes]
    samples: bytes

    @property
    def pixels(self) -> list[Rgba]:
        return list(struct.iter_unpack("4B", self.samples))

    @classmethod
    def read(cls, on_white: bytes, on_black: bytes) -> Self:
        """Takes the two BMP files.

        For an opaque picture, they are the same.
        """
        white = _rows_of(on_white)
        black = _rows_of(on_black)
        across, down = _cells(len(white[0]) // 3), _cells(len(white))
        # The place within the cell varies, or regular stripes could be missed.
        choose = Random(0).choice  # noqa: S311
        places = [_off_edge(white, choose(xs), choose(ys)) for ys in down for xs in across]
        means = [bytes(chain(*(_mean_in(white, xs, ys) for xs in across))) for ys in down]
        return cls(means, bytes(chain(*(_unblended(_pixel(white, *place), _pixel(black, *place)) for place in places))))


def _rows_of(bmp: bytes) -> list[bytes]:
    """Reads a worker's own file: uncompressed, from the bottom up, and in colour or gray.

    A pixel is blue, green and red.
    """
    start, _, width, height, _, bits = struct.unpack_from("<IIiiHH", bmp, 10)
    stride = (width * bits + 31) // 32 * 4
    rows = [bmp[at : at + width * bits // 8] for at in reversed(range(start, start + height * stride, stride))]
    return rows if bits > 8 else [bytes(chain(*zip(row, row, row, strict=True))) for row in rows]


def _cells(length: int) -> list[range]:
    count = min(length, _CELLS)
    return [range(at * length // count, (at + 1) * length // count) for at in range(count)]


def _pixel(rows: list[bytes], x: int, y: int) -> tuple[int, ...]:
    return tuple(rows[y][3 * x : 3 * x + 3][::-1])


def _mean_in(rows: list[bytes], xs: range, ys: range) -> tuple[int, ...]:
    cell = b"".join([rows[y][3 * xs.start : 3 * xs.stop] for y in ys])
    return tuple(round(3 * sum(cell[channel::3]) / len(cell)) for channel in (2, 1, 0))


def _off_edge(rows: list[bytes], x: int, y: int) -> tuple[int, int]:
    """Returns the place itself, or that of a neighbour.

    If its colour lies between those of two neighbours, the more similar one is taken.
    """
    places = [
        (max(x - 1, 0), y),
        (min(x + 1, len(rows[0]) // 3 - 1), y),
        (x, max(y - 1, 0)),
        (x, min(y + 1, len(rows) - 1)),
    ]
    own = _pixel(rows, x, y)
    around = [_pixel(rows, *place) for place in places]
    contrast, first = max((math.dist(around[at], around[at + 1]), at) for at in (0, 2))
    near, far = sorted((math.dist(own, around[at]), places[at]) for at in (first, first + 1))
    return near[1] if far[0] < contrast else (x, y)


def _unblended(on_white: tuple[int, ...], on_black: tuple[int, ...]) -> Rgba:
    alpha = max(0, min(255, 255 - round((sum(on_white) - sum(on_black)) / 3)))
    red, green, blue = (min(255, round(level * 255 / alpha)) if alpha else 0 for level in on_black)
    return red, green, blue, alpha


class MainColour(NamedTuple):
    """A frequent colour of a picture.

    `share`: the fraction of the visible pixels that it stands for.
    """

    rgba: Rgba
    share: float


def mean_of(pixels: Sequence[Rgba]) -> Rgba:
    """Returns the mean colour, in which each pixel counts by its opacity, and the mean opacity."""
    if not any(pixel[3] for pixel in pixels):
        return 0, 0, 0, 0
    *channels, alphas = zip(*pixels, strict=True)
    red, green, blue = (round(sum(map(mul, levels, alphas)) / sum(alphas)) for levels in channels)
    return red, green, blue, round(sum(alphas) / len(alphas))


def main_colours(pixels: Sequence[Rgba], count: int) -> list[MainColour]:
    """Returns up to `count` colours of the visible pixels, the most frequent first.

    It splits the group that varies most, at the mean of the channel in which it does, until there are enough.
    """
    faint = max((pixel[3] for pixel in pixels), default=0) // 4
    if not (visible := [pixel for pixel in pixels if pixel[3] > faint]):
        return []
    groups = [_measured(visible)]
    while len(groups) < max(count, _FEWEST_GROUPS) and groups[0][0] < 0:
        _, channel, mean, group = heapq.heappop(groups)
        for is_above in (False, True):
            heapq.heappush(groups, _measured([pixel for pixel in group if (pixel[channel] > mean) == is_above]))
    sizes: dict[Rgba, int] = {}
    for group in sorted((group for *_, group in groups), key=len, reverse=True):
        own = _typical(group)
        reach = {
            each: _HALO_DISTANCE if len(group) < _HALO_SHARE * size else _SAME_DISTANCE for each, size in sizes.items()
        }
        colour = next((each for each in sizes if math.dist(each[:3], own[:3]) < reach[each]), own)
        sizes[colour] = sizes.get(colour, 0) + len(group)
    main = (
        MainColour(colour, size / len(visible)) for colour, size in sizes.items() if size >= _LEAST_SHARE * len(visible)
    )
    return sorted(main, key=lambda each: -each.share)[:count]


def _typical(group: list[Rgba]) -> Rgba:
    """Returns the pixel that is nearest to the median.

    The mean may be a colour that no pixel has.
    """
    median = [sorted(levels)[len(group) // 2] for levels in zip(*group, strict=True)]
    return min(group, key=lambda pixel: math.dist(pixel, median))


def _measured(group: list[Rgba]) -> tuple[float, int, float, list[Rgba]]:
    """Returns the negated spread of the channel that varies most, that channel, its mean, and the group."""
    spread, channel, mean = max(
        (sum(map(mul, levels, levels)) - sum(levels) ** 2 / len(group), channel, sum(levels) / len(group))
        for channel, levels in enumerate([*zip(*group, strict=True)][:3])
    )
    return -spread if spread > _LEAST_VARIANCE * len(group) else 0, channel, mean, group


def dominant_colours(pixels: Sequence[Rgba], *, builds_missing: bool) -> dict[str, tuple[int, ...]]:
    """Returns a vibrant and a muted colour, each also light and dark, by names such as `dark_muted`.

    A kind that the picture lacks is left out, or with `builds_missing` made in the hue of its most frequent colour.
    """
    colours = {
        each: rgb_to_hls(*(level / 255 for level in each.rgba[:3])) for each in main_colours(pixels, _CANDIDATES)
    }
    unused = dict(colours)
    found = {}
    for kind, (palest, strongest, saturation) in _SATURATION.items():
        for shade, (darkest, lightest, lightness) in _LIGHTNESS.items():
            scores = {
                each: each.share - 2 * abs(light - lightness) - abs(strength - saturation)
                for each, (_, light, strength) in unused.items()
                if darkest <= light <= lightest and palest <= strength <= strongest
            }
            if scores:
                del unused[best := max(scores, key=scores.__getitem__)]
                found[shade + kind] = tuple(best.rgba[:3])
            elif builds_missing and colours:
                hue, _, own = next(iter(colours.values()))
                built = hls_to_rgb(hue, lightness, min(max(own, palest), strongest))
                found[shade + kind] = tuple(round(255 * level) for level in built)
    return found


def blurhash_of(thumbnail: Thumbnail, across: int, down: int) -> str:
    """Returns the BlurHash with so many components along each side.

    Transparent parts are white in it.

    Source: Algorithm.md of github.com/woltapp/blurhash.
    """
    rows = thumbnail.means
    along_x = _cosines(across, len(rows[0]) // 3)
    along_y = _cosines(down, len(rows))
    channels = []
    for channel in range(3):
        lines = [[_LINEAR[level] for level in row[channel::3]] for row in rows]
        columns = [[sum(map(mul, wave, line)) for line in lines] for wave in along_x]
        channels.append([sum(map(mul, wave, column)) for wave in along_y for column in columns])
    mean, *waves = zip(*channels, strict=True)
    strongest = max((2 * abs(level) for wave in waves for level in wave), default=0)
    scale = max(0, min(82, math.floor(strongest * 166 - 0.5)))
    words = [
        _base83(across - 1 + 9 * (down - 1), 1),
        _base83(scale, 1),
        _base83(int.from_bytes(bytes(map(_srgb, mean))), 4),
    ]
    for wave in waves:
        red, green, blue = (_quantized(2 * level * 166 / (scale + 1)) for level in wave)
        words.append(_base83((red * 19 + green) * 19 + blue, 2))
    return "".join(words)


def _cosines(count: int, length: int) -> list[list[float]]:
    """They are taken at the pixels' middles.

    At their edges, a flat picture of so few pixels would get stripes.
    """
    return [[math.cos(math.pi * wave * (at + 0.5) / length) / length for at in range(length)] for wave in range(count)]


def _srgb(linear: float) -> int:
    level = 12.92 * linear if linear <= 0.0031308 else 1.055 * linear ** (1 / 2.4) - 0.055
    return max(0, min(255, round(255 * level)))


def _quantized(level: float) -> int:
    return max(0, min(18, math.floor(math.copysign(math.sqrt(abs(level)), level) * 9 + 9.5)))


def _base83(number: int, length: int) -> str:
    return "".join(_DIGITS[number // 83**place % 83] for place in reversed(range(length)))
