"""Turns `fill:focus` into a point, once the image is known.

A stored rendition and a link always have the point, so that their steps never come to mean another picture.
common/domain/images/focus_followers.py keeps named renditions at the focus.
"""

from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

from common.domain.processings.processing import Processing, check_focus_may_move, follows_focus
from common.domain.steps import Resize
from common.domain.steps.arguments import CENTER, Point, plain
from common.domain.steps.tracing import Box, moves_of
from common.errors import InvalidProcessing
from common.formats import Format, Size


def at_focus(processing: Processing, focus: Point | None, kind: Format, size: Size) -> Processing:
    """Returns the processing with a point in place of each `fill:focus`, for an original of this format and size.

    Without a `focus`, the point is the middle. Raises InvalidProcessing.
    """
    if not processing.follows_focus:
        return processing
    # A URL by path may have put several processings together.
    check_focus_may_move(processing)

    done = Processing()
    for step in processing.steps:
        if isinstance(step, Resize) and follows_focus(step):
            point = _after(done.applied_to(kind), focus, size) if focus else CENTER
            step = replace(step, focus=point, follows_focus=False)
        done = replace(done, steps=(*done.steps, step))
    return replace(processing, steps=done.steps)


def check_has_point(processing: Processing) -> None:
    """Refuses `fill:focus` in the steps of a link that somebody has signed without the service."""
    if processing.follows_focus:
        raise InvalidProcessing(
            "can't be in a link that you sign, because a link never changes its picture. "
            "Write the image's point, as in fill:0.3x0.7, or let the service make the link.",
            step="fill:focus",
        )


def _after(earlier: Processing, focus: Point, size: Size) -> Point:
    """Returns where the original's focus lies after the earlier steps. If they cut it off, that is the nearest edge."""
    box: Box = [(Fraction(part) * side,) * 2 for part, side in zip(focus, size, strict=True)]
    for move in moves_of(earlier.sizes(size), size):
        size = move.after
        # Clipping leaves a start beyond the far edge as it is.
        box = [(min(start, side),) * 2 for (start, _), side in zip(move.forward(box), size, strict=True)]
    x, y = (_thousandths(Fraction(start, side)) for (start, _), side in zip(box, size, strict=True))
    return x, y


def _thousandths(part: Fraction) -> Decimal:
    return Decimal(round(part * 1000)) / 1000


def rounded_focus(point: Sequence[float]) -> tuple[Decimal, Decimal]:
    """Returns a caller's point as it is stored, with three decimals."""
    x, y = (Decimal(plain(round(Decimal(str(fraction)), 3))) for fraction in point)
    return x, y
