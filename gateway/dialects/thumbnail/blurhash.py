"""Encodes a BlurHash: a short text from which a client draws a blurred preview of a picture.

The picture is described as a sum of cosine waves. Each wave's *component* is its strength in red, green and blue. The
first component is the mean colour, and the others are the *details*.

The text is in base 83. It has one digit for the number of components, one for the *scale* (the strength of the
strongest detail, to which all details are relative), four for the mean colour, and two for each detail.

Source of the formulas and their constants: Algorithm.md of github.com/woltapp/blurhash.
"""

import math
import string
from operator import mul

from gateway.dialects.thumbnail.sampling import Thumbnail

MAX_COMPONENTS = 9  # along each side

_DIGITS = string.digits + string.ascii_uppercase + string.ascii_lowercase + "#$%*+,-.:;=?@[]^_{|}~"
_BASE = len(_DIGITS)
# The strongest detail is stored as one digit, in units of 1/166.
_SCALE_UNITS = 166
# Each channel of a detail is stored as one of 19 levels, of which the middle one means 0.
_DETAIL_LEVELS = 19

Component = tuple[float, ...]  # red, green and blue, in linear light


def _to_linear(level: int) -> float:
    """Converts an sRGB level from 0 to 255 to linear light from 0 to 1."""
    fraction = level / 255
    if fraction <= 0.04045:
        return fraction / 12.92
    return math.pow((fraction + 0.055) / 1.055, 2.4)


def _to_srgb(linear: float) -> int:
    """Converts linear light from 0 to 1 to an sRGB level from 0 to 255."""
    fraction = 12.92 * linear if linear <= 0.0031308 else 1.055 * math.pow(linear, 1 / 2.4) - 0.055
    return _clamp(round(255 * fraction), 255)


_LINEAR = [_to_linear(level) for level in range(256)]


def blurhash_of(thumbnail: Thumbnail, across: int, down: int) -> str:
    """Returns the BlurHash with `across` by `down` components. Transparent parts count as white."""
    mean, *details = _components(thumbnail.means, across, down)
    # The format counts each detail twice as strong as `_components` does, here and in `_pack_detail`.
    strongest = max((2 * abs(level) for detail in details for level in detail), default=0)
    scale = _clamp(math.floor(strongest * _SCALE_UNITS - 0.5), _BASE - 1)

    fields = [
        _encode_base83(across - 1 + MAX_COMPONENTS * (down - 1), digits=1),
        _encode_base83(scale, digits=1),
        _encode_base83(_pack_mean(mean), digits=4),
    ]
    fields += [_encode_base83(_pack_detail(detail, scale), digits=2) for detail in details]
    return "".join(fields)


def _components(rows: list[bytes], across: int, down: int) -> list[Component]:
    """Returns the components of RGB rows, ordered by their vertical and then their horizontal frequency."""
    horizontal_waves = _cosine_waves(across, length=len(rows[0]) // 3)
    vertical_waves = _cosine_waves(down, length=len(rows))

    # Transforming the rows first and then the columns takes far fewer products than doing both at once.
    channels = []
    for channel in range(3):
        linear_rows = [[_LINEAR[level] for level in row[channel::3]] for row in rows]
        columns = [[_dot(wave, row) for row in linear_rows] for wave in horizontal_waves]
        channels.append([_dot(wave, column) for wave in vertical_waves for column in columns])
    return list(zip(*channels, strict=True))


def _cosine_waves(count: int, *, length: int) -> list[list[float]]:
    """Returns `count` waves of rising frequency, each with a weight for every pixel along a side.

    The waves are sampled at the pixels' centres. Sampled at the pixels' edges, a wave wouldn't add up to zero over so
    few pixels, and a picture of one colour would get stripes.
    """
    return [
        [math.cos(math.pi * frequency * (pixel + 0.5) / length) / length for pixel in range(length)]
        for frequency in range(count)
    ]


def _dot(weights: list[float], values: list[float]) -> float:
    return float(sum(map(mul, weights, values, strict=False)))


def _pack_mean(mean: Component) -> int:
    """Returns the mean colour as the number 0xRRGGBB."""
    return int.from_bytes(bytes(map(_to_srgb, mean)))


def _pack_detail(detail: Component, scale: int) -> int:
    """Returns a detail as one number, whose three digits in base 19 are its red, green and blue."""
    red, green, blue = (_quantize(2 * level * _SCALE_UNITS / (scale + 1)) for level in detail)
    return (red * _DETAIL_LEVELS + green) * _DETAIL_LEVELS + blue


def _quantize(strength: float) -> int:
    """Maps a strength from -1 to 1 to a level from 0 to 18. The square root gives weak details finer steps."""
    root = math.copysign(math.sqrt(abs(strength)), strength)
    return _clamp(math.floor(root * 9 + 9.5), _DETAIL_LEVELS - 1)


def _clamp(number: int, maximum: int) -> int:
    return max(0, min(maximum, number))


def _encode_base83(number: int, *, digits: int) -> str:
    """Writes a number with a fixed count of digits: 84 in two digits is `11`."""
    return "".join(_DIGITS[number // _BASE**place % _BASE] for place in reversed(range(digits)))
