"""Keeps a blur or a pixelation as strong as it is meant to be, relative to the original.

It has to come first. After a crop it would have too few pixels to mix, and after an enlargement it would be too fine.
"""

import math
from collections.abc import Collection, Iterator, Sequence
from decimal import Decimal
from fractions import Fraction
from typing import NamedTuple, cast

from common.domain.processings.processing import Processing
from common.domain.steps import Blur, Fit, Pixelate, Resize, Step
from common.domain.steps.tracing import Move, moves_of
from common.formats import Size

_MAX_SIGMA = 100
_MAX_BLOCK = 1000


class _ScaledFilter(NamedTuple):
    """A filter, its index among the steps, and how many of the original's pixels lie along one pixel there."""

    position: int
    step: Step
    scale: Fraction


def with_detail_hidden(asked: Processing, plain: Processing, filters: Collection[Step], size: Size) -> list[Step]:
    """Returns the steps of `asked`, changed so that they show no finer detail of the original than `plain` does.

    `filters` are the blurs and pixelations of `plain` that count. `size` is the original's.
    """
    required = list(_scaled_filters(plain, filters, size))
    if not required:
        return list(asked.steps)
    end = required[-1].position + 1
    if asked.steps[:end] == plain.steps[:end]:
        return list(asked.steps)

    leading: list[Step] = []
    for each in required:
        leading += _on_original(each.step, each.scale, size)
    scales = {each.step: each.scale for each in required}
    # On a smaller picture, the same filter hides more than the leading steps do, so it stays.
    needless = {each.position for each in _scaled_filters(asked, scales, size) if each.scale <= scales[each.step]}
    return leading + [step for index, step in enumerate(asked.steps) if index not in needless]


def coarseness(processing: Processing, size: Size) -> Fraction:
    """Returns the sigma or the block's side of the filter with which a processing ends, in the original's pixels."""
    *_, (_, step, scale) = _scaled_filters(processing, processing.steps[-1:], size)
    return scale * Fraction(step.side if isinstance(step, Pixelate) else cast(Blur, step).amount)


def _scaled_filters(processing: Processing, filters: Collection[Step], size: Size) -> Iterator[_ScaledFilter]:
    scale = Fraction(1)
    for index, move in enumerate(moves_of(processing.sizes(size), size)):
        scale *= _reduction(move)
        if move.step in filters:
            yield _ScaledFilter(index, move.step, scale)


def _reduction(move: Move) -> Fraction:
    """Returns the factor by which a step scales the picture down.

    After a trim or with a face's zoom, the true factor may be lower, so this errs on the safe side.
    """
    if not isinstance(move.step, Resize):
        return Fraction(1)
    factors = map(Fraction, move.before, move.after, strict=False)
    return min(factors) if move.step.fit is Fit.FILL else max(factors)


def _on_original(step: Step, scale: Fraction, size: Size) -> Sequence[Step]:
    """Returns steps that do to the original what the filter does to a picture that is smaller by `scale`."""
    if isinstance(step, Pixelate) and step.side * scale <= _MAX_BLOCK:
        return [Pixelate(side=max(2, math.ceil(step.side * scale)))]
    if isinstance(step, Blur) and (sigma := Fraction(step.amount) * scale) <= _MAX_SIGMA:
        return [step if scale == 1 else Blur(amount=Decimal(math.ceil(sigma * 10)) / 10)]
    # No single step is that strong.
    width, height = (max(1, math.floor(side / scale)) for side in size)
    return [
        Resize(width=width, height=height, fit=Fit.STRETCH),
        step,
        Resize(width=size[0], height=size[1], fit=Fit.STRETCH),
    ]
