"""The numbers, lengths and colours that imgix's and Cloudinary's parameters have in common."""

import re
from decimal import Decimal
from fractions import Fraction
from typing import NamedTuple

from common.domain.steps import Recolor
from common.domain.steps.arguments import plain

# Browsers compute these numbers, so they may look like 0.30000000000000004 or 1e-7.
_NUMBER = re.compile(r"[+-]?([0-9]{1,12}(\.[0-9]{0,24})?|\.[0-9]{1,24})(e-[0-9]{1,2})?")


def number_in(text: str) -> Fraction | None:
    """Returns the number that a text spells, or None if the text isn't a number."""
    return Fraction(text) if _NUMBER.fullmatch(text) else None


def clamped(number: Fraction, minimum: int, maximum: int) -> Fraction:
    return min(max(number, Fraction(minimum)), Fraction(maximum))


def tint(colour: str, strength: Fraction) -> Recolor:
    """Returns the step for a monochrome picture.

    `colour`: RRGGBB. `strength`: from 0 to 1.

    The colour is made as light as it can be, so that any gray gives a plain gray picture and not a dark one.
    """
    levels = bytes.fromhex(colour)
    highest = max(levels)
    light = bytes(round(255 * level / highest) for level in levels).hex() if highest else "ffffff"
    return Recolor(effect="duotone", colours=("000000", light), amount=thousandths(100 * strength))


def on_white(rgba: str) -> str | None:
    """Returns RRGGBB, or None for a transparent colour.

    A background is opaque, so a translucent colour is mixed with white.
    """
    *levels, alpha = bytes.fromhex(rgba)
    if alpha == 0:
        return None
    return bytes(255 - round((255 - level) * alpha / 255) for level in levels).hex()


class Length(NamedTuple):
    """A length in pixels, or a fraction of the picture's side."""

    number: Fraction
    is_relative: bool = False

    def of(self, side: int) -> Fraction:
        """Returns the length in pixels, on a side of so many pixels."""
        return self.number * side if self.is_relative else self.number

    def at_dpr(self, dpr: Fraction) -> Length:
        """Multiplies a length in pixels by the device pixel ratio. A fraction of a side stays as it is."""
        return self if self.is_relative else Length(self.number * dpr)


def thousandths(number: Fraction) -> Decimal:
    """Rounds to the three decimals that steps take."""
    return Decimal(plain(Decimal(round(number * 1000)) / 1000))
