"""Scales down the steps of an unsigned URL from its first trim on.

Only the worker learns what a trim leaves, which may be any shape within the untrimmed size. So these functions can't
compute the steps' results. They scale the lengths that the steps name, until the limits hold for every such shape.

size_limits.py has the limits, and explains *canvas*, *free pixels* and *listed widths*. A resize has an *open side* if
it names only a width or only a height.
"""

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

from common.domain.steps import Crop, Fit, Margin, Pad, Resize, Step
from common.domain.steps.unsigned import SIZING
from common.formats import Size
from gateway.dialects.scaled_steps import (
    as_exact,
    scale_arguments,
    side_scales,
    size_after,
)
from gateway.dialects.size_limits import (
    MAX_VECTOR_SIDE,
    Steps,
    Widths,
    max_canvas_scale,
    max_free_scale,
    scale_to_listed_width,
)


def enlarge_after_trim(steps: Steps, untrimmed: Size, widths: Widths, free_pixels: int) -> list[Step] | None:
    """Scales the steps so that their results are within the free pixels, whatever the trim leaves.

    Returns None if the free pixels don't apply, and `shrink_after_trim` should be used. That is so if a resize has an
    open side, which has no bound, or if the picture has enough pixels of its own for a larger result.
    """
    sizing = [step for step in steps if isinstance(step, SIZING)]
    if not (free_pixels and sizing and isinstance(sizing[0], Resize)):
        return None
    margins = _margin_pixels(steps)
    limits = []
    for step in sizing:
        if isinstance(step, Resize | Pad):
            if not (step.width and step.height):
                return None
            limits.append(max_free_scale(as_exact((step.width + margins, step.height + margins)), free_pixels))

    width_scale = _scale_for_listed_width(steps, untrimmed, widths)
    has_more_than_free_pixels = untrimmed[0] * untrimmed[1] > free_pixels
    if min(limits) < width_scale and has_more_than_free_pixels:
        return None
    return scale_arguments(steps, untrimmed, min(width_scale, *limits), may_enlarge=True)


def shrink_after_trim(steps: Steps, untrimmed: Size, original_size: Size, widths: Widths) -> list[Step]:
    """Shrinks all lengths by one factor until each canvas is within its bounds, and lets no resize enlarge."""
    width_scale = _scale_for_listed_width(steps, untrimmed, widths)
    pads = [step for step in steps if isinstance(step, Pad)]
    limits = [max_canvas_scale(as_exact((pad.width, pad.height)), original_size) for pad in pads]
    limits += _first_resize_limit(steps, untrimmed, has_pad=bool(pads))

    # A margin's canvas depends on the trimmed shape, so there is no formula for its limit. Halve until it fits.
    scale = min([width_scale, *limits])
    while True:
        scaled = scale_arguments(steps, untrimmed, scale)
        if _margins_are_within_bounds(scaled, untrimmed, original_size):
            return scaled
        scale /= 2


def _first_resize_limit(steps: Steps, untrimmed: Size, *, has_pad: bool) -> list[Fraction]:
    """Returns the factor at which the first resize stops enlarging the untrimmed picture, or [] if none applies."""
    size = untrimmed
    for step in steps:
        # A resize that only shrinks can't enlarge anyway. Its limit would only make a pad smaller than requested.
        if isinstance(step, Resize) and not (step.down and has_pad):
            enlargements = side_scales(step, size)
            enlargement = min(enlargements) if step.fit is Fit.FIT else max(enlargements)
            return [1 / enlargement]
        size = step.size_after(size)
    return []


def _margins_are_within_bounds(steps: list[Step], untrimmed: Size, original_size: Size) -> bool:
    """Whether each margin keeps the canvas within its bounds, whatever shape the trim leaves."""
    width, height = untrimmed  # the largest sides that are possible
    for step in steps:
        if isinstance(step, Resize):
            width = min(width, step.width or width)
            height = min(height, step.height or height)
        elif isinstance(step, Pad | Crop):
            width, height = step.width, step.height
        else:
            width, height = step.size_after((width, height))
        if (
            isinstance(step, Margin)
            and step.adds_alpha
            and max_canvas_scale(as_exact((width, height)), original_size) < 1
        ):
            return False
    return True


def resize_vector_after_trim(steps: Steps, untrimmed: Size, widths: Widths) -> list[Step]:
    """Keeps an SVG within MAX_VECTOR_SIDE. Each resize gets both sides, because an open side has no bound."""
    width_scale = _scale_for_listed_width(steps, untrimmed, widths)
    longest = max(max(step.width or 0, step.height or 0) for step in steps if isinstance(step, Resize | Pad))
    limit = Fraction(MAX_VECTOR_SIDE, longest + _margin_pixels(steps))
    scaled = scale_arguments(steps, untrimmed, min(width_scale, limit))

    max_side = max(1, MAX_VECTOR_SIDE - _margin_pixels(scaled))
    for index, step in enumerate(scaled):
        if isinstance(step, Resize):
            width = min(step.width or max_side, max_side)
            height = min(step.height or max_side, max_side)
            scaled[index] = replace(step, width=width, height=height, down=False)
    return scaled


def _margin_pixels(steps: Sequence[Step]) -> int:
    """Returns the most pixels that the margins can add to a side."""
    return sum(max(step.left + step.right, step.top + step.bottom) for step in steps if isinstance(step, Margin))


def _scale_for_listed_width(steps: Steps, untrimmed: Size, widths: Widths) -> Fraction:
    """Returns the factor that gives the result a listed width, if the trim removes nothing."""
    width, _ = size_after(steps, untrimmed)
    return scale_to_listed_width(width, Fraction(width), widths)
