"""Reads imgix's parameters that become the step `recolor`."""

from fractions import Fraction

from common.domain.steps import Recolor
from common.errors import InvalidParameter
from gateway.dialects.imgix.query import Query
from gateway.dialects.values import number_in, thousandths, tint

# imgix doesn't say what `gam` measures, so this is an estimate: the value that doubles the gamma.
GAM_PER_DOUBLING = 50


def read_recolors(query: Query) -> list[Recolor]:
    """Returns the steps in a fixed order: imgix's adjustments, then its styles."""
    gamma = Fraction(2 ** float((query.number("gam", -100, 100, "20") or 0) / GAM_PER_DOUBLING))
    steps = [
        Recolor(effect="gamma", amount=thousandths(gamma)),
        Recolor(effect="hue", amount=thousandths(_hue(query) % 360) % 360),
        *[Recolor(effect="invert")] * query.flag("invert"),
        *_duotone(query),
        *_monochrome(query),
        Recolor(effect="sepia", amount=thousandths(query.number("sepia", 0, 100, "80") or Fraction(0))),
    ]
    return [step for step in steps if not step.is_neutral]


def _hue(query: Query) -> Fraction:
    if (degrees := number_in(query.text("hue").lower() or "0")) is None:
        raise InvalidParameter("hue", "takes degrees, as in hue=90")
    return degrees


def _monochrome(query: Query) -> list[Recolor]:
    if not (text := query.text_unless_off("monochrome")):
        return []
    colour = Query.read_rgba("monochrome", text)
    return [tint(colour[:6], Fraction(int(colour[6:], 16), 255))]


def _duotone(query: Query) -> list[Recolor]:
    percent = query.number("duotone-alpha", 0, 100, "50")
    if not (text := query.text_unless_off("duotone")):
        return []
    if text.count(",") != 1:
        raise InvalidParameter("duotone", "takes a dark and a light colour, as in duotone=navy,fa8072")
    colours = tuple(Query.read_rgba("duotone", word.strip())[:6] for word in text.split(","))
    return [
        Recolor(effect="duotone", colours=colours, amount=thousandths(Fraction(100) if percent is None else percent))
    ]
