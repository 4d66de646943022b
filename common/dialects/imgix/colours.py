"""Reads imgix's parameters that become the step `recolor`.

A value that can't be read stays in the query, so it is ignored and `check-urls` lists it. A number out of range is
clamped.
"""

from fractions import Fraction

from common.dialects.imgix.query import Query
from common.dialects.values import clamped, number_in, thousandths, tint
from common.domain.steps import Recolor
from common.errors import InvalidParameter

# imgix doesn't say what `gam` measures, so this is an estimate: the value that doubles the gamma.
GAM_PER_DOUBLING = 50


def read_recolors(given: Query) -> list[Recolor]:
    """Returns the steps in a fixed order: imgix's adjustments, then its styles."""
    gamma = Fraction(2 ** float(clamped(_number(given, "gam"), -100, 100) / GAM_PER_DOUBLING))
    steps = [
        Recolor(effect="gamma", amount=thousandths(gamma)),
        Recolor(effect="hue", amount=thousandths(_number(given, "hue") % 360) % 360),
        *[Recolor(effect="invert")] * given.switch("invert"),
        *_duotone(given),
        *(tint(colour[:6], Fraction(int(colour[6:], 16), 255)) for colour in _colours(given, "monochrome", 1)),
        Recolor(effect="sepia", amount=thousandths(clamped(_number(given, "sepia"), 0, 100))),
    ]
    return [step for step in steps if not step.is_neutral]


def _number(given: Query, name: str, default: int = 0) -> Fraction:
    if (number := number_in(given.rest.get(name, ""))) is None:
        return Fraction(default)
    given.text(name)
    return number


def _colours(given: Query, name: str, count: int) -> list[str]:
    """Returns `count` colours as RRGGBBAA, or none."""
    try:
        colours = [Query.read_rgba(name, word.strip()) for word in given.rest.get(name, "").split(",", count)]
    except InvalidParameter:
        return []
    if len(colours) != count:
        return []
    given.text(name)
    return colours


def _duotone(given: Query) -> list[Recolor]:
    colours = tuple(colour[:6] for colour in _colours(given, "duotone", 2))
    percent = thousandths(clamped(_number(given, "duotone-alpha", 100), 0, 100))
    return [Recolor(effect="duotone", colours=colours, amount=percent)] if colours else []
