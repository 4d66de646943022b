"""Converts the colours of CSS to sRGB, because resvg reads only the oldest notations.

Source: CSS Color, levels 4 and 5.

It doesn't read relative colours such as `rgb(from …)`, or `currentcolor` in a function.
"""

import colorsys
import math
from collections.abc import Sequence
from typing import Any

import numpy as np
from tinycss2 import color4

from worker.imaging.svg.css import Token, Unsupported, split_at_commas

Rgba = tuple[float, float, float, float]
"""sRGB and alpha, from 0 to 1.

A colour outside sRGB has channels beyond that.
"""

_FUNCTIONS = ("rgb", "rgba", "hsl", "hsla", "hwb", "lab", "lch", "oklab", "oklch", "color", "contrast-color")
_SYSTEM = {
    "canvas": "#fff",
    "canvastext": "#000",
    "field": "#fff",
    "fieldtext": "#000",
    "buttontext": "#000",
    "linktext": "#00e",
}
_BRADFORD = np.array([[0.8951, 0.2664, -0.1614], [-0.7502, 1.7135, 0.0367], [0.0389, -0.0685, 1.0296]])
_D50_TO_D65 = np.linalg.inv(_BRADFORD) @ np.diag((_BRADFORD @ color4.D65) / (_BRADFORD @ color4.D50)) @ _BRADFORD
_XYZ_TO_LMS = np.array(
    [[0.819022, 0.361906, -0.128874], [0.032984, 0.929287, 0.036145], [0.048177, 0.264240, 0.633548]]
)
_LMS_TO_OKLAB = np.array(
    [[0.210454, 0.793618, -0.004072], [1.977999, -2.428592, 0.450594], [0.025904, 0.782772, -0.808676]]
)


def _to_xyz(primaries: Sequence[tuple[float, float]], white: Sequence[float] = color4.D65) -> Any:
    columns = np.array([(x, y, 1 - x - y) for x, y in primaries]).T
    return columns * np.linalg.solve(columns, white)


_SRGB = _to_xyz([(0.64, 0.33), (0.3, 0.6), (0.15, 0.06)])
_FROM_XYZ = np.linalg.inv(_SRGB)
# Each space's matrix to XYZ with D65, and its gamma. None stands for sRGB's curve.
_SPACES: dict[str, tuple[Any, float | None]] = {
    "srgb-linear": (_SRGB, 1),
    "display-p3": (_to_xyz([(0.68, 0.32), (0.265, 0.69), (0.15, 0.06)]), None),
    "a98-rgb": (_to_xyz([(0.64, 0.33), (0.21, 0.71), (0.15, 0.06)]), 563 / 256),
    "rec2020": (_to_xyz([(0.708, 0.292), (0.17, 0.797), (0.131, 0.046)]), 2.4),
    "prophoto-rgb": (
        _D50_TO_D65 @ _to_xyz([(0.734699, 0.265301), (0.159597, 0.840403), (0.036598, 0.000105)], color4.D50),
        1.8,
    ),
    "xyz-d50": (_D50_TO_D65, 1),
    "xyz-d65": (np.identity(3), 1),
}
# For color-mix(): where a space has its hue, and the chroma or saturation below which a colour has none.
_HUES = {"hsl": (0, 0.01), "lch": (2, 0.1), "oklch": (2, 0.001)}


def colour_of(token: Token, *, dark: bool = False) -> Rgba | None:
    """Returns the colour that a token names.

    Returns None for `currentcolor`, and for a token that isn't a colour.

    Raises Unsupported if only a browser can compute it.
    """
    name = token.lower_name if token.type == "function" else ""
    if name == "light-dark":
        choices = split_at_commas(token.arguments)
        return _argument(choices[dark], dark) if len(choices) == 2 else None
    try:
        if name == "color-mix":
            colour = _mixed(split_at_commas(token.arguments), dark)
        else:
            parsed = color4.parse_color(_SYSTEM.get(token.lower_value, token) if token.type == "ident" else token)
            colour = _in_srgb(parsed) if isinstance(parsed, color4.Color) else None
    except (ValueError, ArithmeticError):
        return None
    if colour is None and name in _FUNCTIONS and any(_is_computed(each) for each in token.arguments):
        raise Unsupported
    return colour if colour and all(map(math.isfinite, colour)) else None


def as_hex(colour: Sequence[float]) -> str:
    """Writes `#rrggbbaa`.

    As in browsers, channels beyond sRGB are clipped.
    """
    return "#" + bytes(int(min(max(channel, 0), 1) * 255 + 0.5) for channel in colour).hex()


def _is_computed(token: Token) -> bool:
    return bool(token.type == "function" or (token.type == "ident" and token.lower_value == "from"))


def _argument(tokens: list[Token], dark: bool) -> Rgba | None:
    if len(tokens) == 1 and tokens[0].type == "ident" and tokens[0].lower_value == "currentcolor":
        raise Unsupported
    return colour_of(tokens[0], dark=dark) if len(tokens) == 1 else None


def _linear(channel: float, gamma: float | None = None) -> float:
    size = abs(channel)
    return math.copysign(
        size**gamma if gamma else size / 12.92 if size <= 0.04045 else ((size + 0.055) / 1.055) ** 2.4, channel
    )


def _encoded(channel: float) -> float:
    size = abs(channel)
    return math.copysign(size * 12.92 if size <= 0.0031308 else 1.055 * size ** (1 / 2.4) - 0.055, channel)


def _in_srgb(colour: Any) -> Rgba:
    if colour.space == "hsl":
        hue, *shares = colour.to("hsl").coordinates
        colour = color4.Color("hsl", (hue, *(min(max(share, 0), 100) for share in shares)), colour.alpha)
    if colour.space in ("srgb", "hsl", "hwb"):
        red, green, blue = colour.to("srgb").coordinates
    else:
        colour = colour.to(
            {"lab": "xyz-d50", "lch": "xyz-d50", "oklab": "xyz", "oklch": "xyz"}.get(colour.space, colour.space)
        )
        matrix, gamma = _SPACES[colour.space]
        with np.errstate(all="ignore"):
            red, green, blue = map(
                _encoded, (_FROM_XYZ @ matrix @ [_linear(each, gamma) for each in colour.coordinates]).tolist()
            )
    return red, green, blue, colour.alpha


def _coordinates(colour: Rgba, space: str) -> list[float]:
    if space == "srgb":
        return list(colour[:3])
    if space == "hsl":
        hue, lightness, saturation = colorsys.rgb_to_hls(*colour[:3])
        return [hue * 360, saturation * 100, lightness * 100]
    xyz = _SRGB @ [_linear(channel) for channel in colour[:3]]
    if space in ("oklab", "oklch"):
        light, a, b = (_LMS_TO_OKLAB @ np.cbrt(_XYZ_TO_LMS @ xyz)).tolist()
    elif space in ("lab", "lch"):
        light, a, b = color4.Color("xyz-d50", np.linalg.solve(_D50_TO_D65, xyz), 1).to("lab").coordinates
    elif space == "srgb-linear":
        return [_linear(channel) for channel in colour[:3]]
    else:
        raise Unsupported
    return [light, math.hypot(a, b), math.degrees(math.atan2(b, a))] if space in _HUES else [light, a, b]


def _mixed(arguments: list[list[Token]], dark: bool) -> Rgba | None:
    method = [token.serialize().lower() for token in arguments.pop(0)] if len(arguments) == 3 else ["in", "oklab"]
    if len(arguments) != 2 or len(method) < 2 or method[0] != "in":
        return None
    if method[2:] not in ([], ["shorter", "hue"]):
        raise Unsupported
    # Mixing is the same in all linear spaces.
    space = "srgb-linear" if method[1].startswith("xyz") else method[1]
    one, other = (_argument([token for token in each if token.type != "percentage"], dark) for each in arguments)
    first, second = (
        next((token.value / 100 for token in each if token.type == "percentage"), None) for each in arguments
    )
    first = first if first is not None else 0.5 if second is None else 1 - second
    second = 1 - first if second is None else second
    if not one or not other or not (0 <= first <= 1 and 0 <= second <= 1):
        return None
    share = second / (first + second)
    alpha = one[3] * (1 - share) + other[3] * share
    start = _coordinates(one, space)
    end = _coordinates(other, space)
    mixed = [a + (b - a) * (other[3] * share / alpha if alpha else share) for a, b in zip(start, end, strict=True)]
    if space in _HUES:
        at, gray = _HUES[space]
        a = (end if start[1] < gray else start)[at]
        b = (start if end[1] < gray else end)[at]
        mixed[at] = (a + ((b - a + 180) % 360 - 180) * share) % 360
    return _in_srgb(color4.Color(space, mixed, alpha * min(first + second, 1)))
