"""Reads a transformation's angle (`a_90`), effect (`e_blur:300`) and corner radius (`r_20`).

The number behind an effect's name is its level. Cloudinary doesn't say what its levels measure, so their conversions
to our steps are estimates.

Effects that hide faces or a region, such as `e_blur_region`, are read here too, by `read_redaction`.
"""

from dataclasses import dataclass
from fractions import Fraction
from typing import NamedTuple

from common.domain.steps import (
    Blur,
    Brightness,
    Contrast,
    Corners,
    Flip,
    Grayscale,
    Mirror,
    Pixelate,
    Recolor,
    Redact,
    Rotate,
    Saturation,
    Sharpen,
    Step,
    Trim,
)
from common.domain.steps.arguments import MAX_SIDE, Point, four_sides
from common.domain.steps.redact import BLUR, PIXELATE, covering
from common.errors import InvalidParameter, UnsupportedOptions
from common.formats import Size
from gateway.dialects.cloudinary.parameters import Parameters, checked_number, parse_rgba, refuse_expression
from gateway.dialects.cloudinary.sizing import COMPASS, MODES, anchored_start
from gateway.dialects.values import Length, number_in, thousandths

# `e_blur:40` becomes a blur with a sigma of 1 pixel, and `e_sharpen:100` a sharpening with an amount of 1.
BLUR_PER_SIGMA = 40
SHARPEN_PER_AMOUNT = 100
_MIN_AMOUNT = Fraction(1, 10)
_MAX_SHARPEN_AMOUNT = Fraction(10)


class _LevelRange(NamedTuple):
    """The levels that an effect takes."""

    minimum: int
    maximum: int
    default: int

    def parse(self, name: str, text: str) -> Fraction:
        """Reads a level written as `50` or `level_50`. An empty text gives the default."""
        number = text.removeprefix("level_") or str(self.default)
        return checked_number(name, number, self.minimum, self.maximum)


_EFFECTS = {
    "e_grayscale": _LevelRange(0, 100, default=100),
    "e_blur": _LevelRange(0, 2000, default=100),
    "e_sharpen": _LevelRange(0, 2000, default=100),
    "e_pixelate": _LevelRange(1, 200, default=10),
    "e_brightness": _LevelRange(-100, 100, default=80),
    "e_brightness_hsb": _LevelRange(-100, 100, default=80),
    "e_contrast": _LevelRange(-100, 100, default=0),
    "e_saturation": _LevelRange(-100, 100, default=80),
    "e_trim": _LevelRange(0, 100, default=10),
}
# `e_contrast:level_150;type_linear` names the share of the contrast that stays, in percent.
_LINEAR_CONTRAST = _LevelRange(1, 200, default=100)
# These effects all become a `Recolor` step.
_RECOLORS = {
    "e_sepia": _LevelRange(0, 100, default=80),
    "e_negate": _LevelRange(0, 0, default=0),
    "e_hue": _LevelRange(-100, 100, default=80),
    "e_gamma": _LevelRange(-50, 150, default=0),
}
_FLIPS = {"hflip": Mirror(), "vflip": Flip()}
# These angles only say whether EXIF's orientation counts, and add no step.
_ORIENTATION_WORDS = ("exif", "auto", "ignore")


def read_effects(parameters: Parameters, dpr: Fraction) -> list[Step]:
    """Returns the steps that follow the transformation's resize.

    `dpr` is the factor for lengths in pixels. Raises InvalidParameter.
    """
    return [
        *_read_angle(parameters),
        *_read_effect(parameters),
        *_read_recolor(parameters),
        *_read_corners(parameters, dpr),
    ]


def _read_angle(parameters: Parameters) -> list[Step]:
    """Reads `a_`, whose words are joined by dots: `a_hflip.90` mirrors the picture and then turns it."""
    steps: list[Step] = []
    for word in parameters.text("a").split("."):
        if not word or word in _ORIENTATION_WORDS:
            continue
        if word in _FLIPS:
            steps.append(_FLIPS[word])
            continue
        if degrees := _parse_degrees(word):
            steps.append(Rotate(degrees=degrees))
    return steps


def _parse_degrees(word: str) -> int:
    """Reads a right angle, and returns 0, 90, 180 or 270."""
    refuse_expression("a", word)
    if word in ("auto_left", "auto_right"):
        raise UnsupportedOptions([f"a_{word}"])
    angle = number_in(word)
    if angle is None:
        raise InvalidParameter("a", "takes a right angle, hflip, vflip or ignore, as in a_90 or a_hflip.180")
    if angle % 90 != 0:
        raise UnsupportedOptions(["a other than a right angle"])
    return int(angle % 360)


def _read_effect(parameters: Parameters) -> list[Step]:
    name = parameters.first_present(_EFFECTS)
    if name is None:
        return []
    # Only `e_trim` has a second argument, as in `e_trim:10:white`.
    level_text, _, trim_colour = parameters.text(name).partition(":")
    level = _parse_contrast(level_text) if name == "e_contrast" else _EFFECTS[name].parse(name, level_text)
    match name:
        case "e_grayscale":
            return [Grayscale()]
        case "e_trim":
            colour = _parse_border_colour(trim_colour) if trim_colour else None
            tolerance = level * 255 / 100  # from percent to a colour level
            return [Trim(amount=thousandths(tolerance), colour=colour)]
        case _ if level == 0:  # the remaining effects do nothing at this level
            return []
        case "e_blur":
            sigma = max(level / BLUR_PER_SIGMA, _MIN_AMOUNT)
            return [Blur(amount=thousandths(sigma))]
        case "e_sharpen":
            amount = min(max(level / SHARPEN_PER_AMOUNT, _MIN_AMOUNT), _MAX_SHARPEN_AMOUNT)
            return [Sharpen(amount=thousandths(amount))]
        case "e_pixelate":
            return [Pixelate(side=round(level))] if round(level) > 1 else []
        case "e_contrast":
            return [Contrast(amount=thousandths(level))]
        case "e_saturation":
            return [Saturation(amount=thousandths(level))]
        case _:  # e_brightness and e_brightness_hsb
            return [Brightness(amount=thousandths(level))]


def _parse_contrast(text: str) -> Fraction:
    """Reads `20` or `level_120;type_linear`, and returns by how many percent the contrast rises."""
    level_text, _, curve = text.partition(";")
    if curve == "type_linear":
        return _LINEAR_CONTRAST.parse("e_contrast", level_text) - 100
    if curve not in ("", "type_sigmoidal"):
        raise InvalidParameter("e_contrast", "takes type_sigmoidal or type_linear after its level")
    return _EFFECTS["e_contrast"].parse("e_contrast", level_text)


def _parse_border_colour(text: str) -> str:
    rgba = parse_rgba("e_trim", text)
    return "transparent" if rgba.endswith("00") else rgba[:6]


def _read_recolor(parameters: Parameters) -> list[Step]:
    name = parameters.first_present(_RECOLORS)
    if name is None:
        return []
    level = _RECOLORS[name].parse(name, parameters.text(name))
    match name:
        case "e_sepia":
            step = Recolor(effect="sepia", amount=thousandths(level))
        case "e_negate":
            step = Recolor(effect="invert")
        case "e_hue":
            # The levels from -100 to 100 stand for -180 to 180 degrees, and the step takes 0 up to but excluding 360.
            # The second modulo is needed because rounding can turn 359.9999 into 360.
            degrees = level * 180 / 100 % 360
            step = Recolor(effect="hue", amount=thousandths(degrees) % 360)
        case _:  # `e_gamma:50` is a gamma of 1.5
            step = Recolor(effect="gamma", amount=thousandths(1 + level / 100))
    return [] if step.is_neutral else [step]


def _read_corners(parameters: Parameters, dpr: Fraction) -> list[Step]:
    """Reads `r_max`, or up to four radii as in `r_20:0:20:0`."""
    text = parameters.text("r")
    if not text:
        return []
    words = [str(MAX_SIDE)] if text == "max" else text.split(":", maxsplit=3)
    requested_radii = [checked_number("r", word, 0, MAX_SIDE) for word in words]
    radii = [min(round(radius * dpr), MAX_SIDE) for radius in requested_radii]
    return [Corners(radii=four_sides(radii))] if any(radii) else []


@dataclass(frozen=True, slots=True, kw_only=True)
class Region:
    """The part of the picture that `e_blur_region` or `e_pixelate_region` hides.

    It becomes a step only when the picture's size is known, because its lengths may be fractions of that size.
    """

    style: str  # BLUR or PIXELATE
    offsets: tuple[Length | None, Length | None]  # `x` and `y`, counted from the anchor
    sides: tuple[Length | None, Length | None]  # `w` and `h`; a missing side is the picture's
    anchor: Point  # the gravity: (0, 0) is the top left, and (1, 1) the bottom right
    dpr: Fraction  # the factor for lengths in pixels

    def steps(self, size: Size, _focus: Point | None) -> list[Step]:
        """Returns the step for a picture of that size, or no step if the region lies outside the picture."""
        x, width = self._clipped_span(axis=0, side=size[0])
        y, height = self._clipped_span(axis=1, side=size[1])
        if width <= 0 or height <= 0:
            return []
        return [Redact(area=covering(x, y, width, height), style=self.style)]

    def _clipped_span(self, axis: int, side: int) -> tuple[Fraction, Fraction]:
        """Returns the region's start and length along one axis, without the part outside the picture."""
        offset = self._to_pixels(self.offsets[axis], side, default=0)
        length = self._to_pixels(self.sides[axis], side, default=side)
        start = anchored_start(self.anchor[axis], offset, free_space=side - length)
        end = min(start + length, Fraction(side))
        start = max(start, Fraction(0))
        return start, end - start

    def _to_pixels(self, length: Length | None, side: int, default: int) -> Fraction:
        if length is None:
            return Fraction(default)
        return length.at_dpr(self.dpr).of(side)


def read_redaction(parameters: Parameters, dpr: Fraction) -> Redact | Region | None:
    """Takes an effect that hides faces or a region out of a transformation.

    The effect's level is ignored, because the step derives its strength from the hidden part's size.
    Raises InvalidParameter.
    """
    for style in (BLUR, PIXELATE):
        if parameters.flag(f"e_{style}_faces"):
            return Redact(style=style)
        if parameters.flag(f"e_{style}_region"):
            return _read_region(parameters, style, dpr)
    return None


def _read_region(parameters: Parameters, style: str, dpr: Fraction) -> Region:
    # The SDKs write `w` and `h` only together with a crop mode. Here they are the region's size, so the mode is
    # checked and then dropped.
    parameters.choice("c", MODES)
    anchor = COMPASS[parameters.choice("g", COMPASS) or "north_west"]
    offsets = parameters.length("x"), parameters.length("y")
    sides = parameters.length("w"), parameters.length("h")
    return Region(style=style, offsets=offsets, sides=sides, anchor=anchor, dpr=dpr)
