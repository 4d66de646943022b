"""Reads imgix's filters: brightness, contrast, saturation, sharpening, blur and pixelation."""

from collections.abc import Sequence
from decimal import Decimal
from fractions import Fraction

from common.domain.steps import Blur, Brightness, Contrast, Grayscale, Pixelate, Saturation, Sharpen, Step
from gateway.dialects.imgix.query import Query
from gateway.dialects.values import thousandths

# imgix doesn't say what its numbers measure, so these are estimates: `blur=5` becomes a sigma of 1 pixel, and
# `sharp=20` an amount of 1.
BLUR_PER_SIGMA = 5
SHARP_PER_AMOUNT = 20
# The limits of the steps `blur` and `sharpen`.
_MIN_AMOUNT = Fraction(1, 10)
_MAX_SIGMA = Fraction(100)


def read_filters(query: Query, recolors: Sequence[Step]) -> tuple[Step, ...]:
    """Returns the filters' steps in the order in which they run. `recolors` are the steps from colours.py."""
    return (*_colour_adjustments(query), *recolors, *_detail_filters(query))


def _colour_adjustments(query: Query) -> list[Step]:
    brightness = _percent(query, "bri")
    contrast = _percent(query, "con")
    saturation = _percent(query, "sat")

    steps: list[Step] = []
    if brightness:
        steps.append(Brightness(amount=brightness))
    if contrast:
        steps.append(Contrast(amount=contrast))
    if saturation == -100:
        steps.append(Grayscale())
    elif saturation:
        steps.append(Saturation(amount=saturation))
    return steps


def _percent(query: Query, name: str) -> Decimal | None:
    number = query.number(name, -100, 100, "20")
    return thousandths(number) if number else None


def _detail_filters(query: Query) -> list[Step]:
    sharp = query.number("sharp", 0, 100, "20")
    blur = query.number("blur", 0, 2000, "50")
    block_side = round(query.number("px", 0, 1000, "10") or 0)

    steps: list[Step] = []
    if sharp:
        amount = max(_MIN_AMOUNT, sharp / SHARP_PER_AMOUNT)
        steps.append(Sharpen(amount=thousandths(amount)))
    if blur:
        sigma = min(max(_MIN_AMOUNT, blur / BLUR_PER_SIGMA), _MAX_SIGMA)
        steps.append(Blur(amount=thousandths(sigma)))
    if block_side > 1:
        steps.append(Pixelate(side=block_side))
    return steps
