"""Turns `dpi` into a resize once the original's resolution is known, and works out the result's resolution."""

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple, cast

from common.domain.processings.processing import Processing
from common.domain.steps import Crop, Dpi, Fit, Resize, Rotate
from common.domain.steps.arguments import whole_pixels
from common.domain.steps.paper import MIN_DPI
from common.domain.steps.tracing import Move, moves_of
from common.formats import Format, Size


class Resolution(NamedTuple):
    """How many pixels of an upright picture lie along an inch of paper."""

    across: float
    down: float


# A PDF's page and an SVG are measured in CSS pixels.
VECTOR_RESOLUTION = Resolution(96, 96)
# The length of US Legal, which is more than that of A4 or Letter.
_LONGEST_USUAL_INCHES = 14


def at_resolution(processing: Processing, resolution: Resolution, size: Size) -> Processing:
    """Returns the processing with a resize in place of `dpi`, for an original of that resolution and size.

    The step is left out if it changes nothing. Raises InvalidProcessing.
    """
    index = processing.dpi_index
    if index is None:
        return processing
    earlier = processing.steps[:index]
    step = cast(Dpi, processing.steps[index])
    later = processing.steps[index + 1 :]

    moves = moves_of(Processing(steps=earlier).sizes(size), size)
    before = moves[-1].after if moves else size
    after = _scaled(before, _resolution_after(moves, resolution), step.dots)
    if after == before:
        return processing.without_dpi()
    resize = Resize(width=after[0], height=after[1], fit=Fit.STRETCH)
    return replace(processing, steps=(*earlier, resize, *later))


def at_known_resolution(processing: Processing, kind: Format, size: Size) -> Processing:
    """Does what `at_resolution` does for a vector. A scan's `dpi` stays, because only the worker can resolve it."""
    if processing.dpi_index is None or not kind.is_drawn:
        return processing
    return at_resolution(processing.applied_to(kind), VECTOR_RESOLUTION, size)


def likely_enlargement(processing: Processing, size: Size) -> float:
    """Returns by how much `dpi` may enlarge each side of the result of a scan, if its paper is of a usual size."""
    index = processing.dpi_index
    if index is None or any(isinstance(step, Resize | Crop) for step in processing.steps[index:]):
        return 1
    lowest_resolution = max(MIN_DPI, max(size) / _LONGEST_USUAL_INCHES)
    return max(1, cast(Dpi, processing.steps[index]).dots / lowest_resolution)


def result_resolution(requested: Processing, drawn: Processing, size: Size) -> Resolution | None:
    """Returns the resolution that the result records, or None if it records none.

    Args:
        requested: The processing with its `dpi`.
        drawn: The same after `at_resolution`, with a crop in place of each trim.
        size: The original's.
    """
    index = requested.dpi_index
    if index is None:
        return None
    step = cast(Dpi, requested.steps[index])
    later = requested.steps[index + 1 :]
    if any(isinstance(each, Resize) and each.zoom for each in later):
        return None  # The scale depends on the face's size.

    moves = moves_of(drawn.sizes(size), size)
    return _resolution_after(moves[len(moves) - len(later) :], Resolution(step.dots, step.dots))


def _scaled(size: Size, resolution: Resolution, dots: int) -> Size:
    width, height = size
    return (
        whole_pixels(width * dots / Fraction(resolution.across)),
        whole_pixels(height * dots / Fraction(resolution.down)),
    )


def _resolution_after(moves: Sequence[Move], resolution: Resolution) -> Resolution:
    across, down = resolution
    for step, before, after in moves:
        if isinstance(step, Rotate) and step.degrees != 180:
            across, down = down, across
        elif isinstance(step, Resize):
            scale_across, scale_down = _scales_of(step, before, after)
            across, down = across * scale_across, down * scale_down
    return Resolution(across, down)


def _scales_of(resize: Resize, before: Size, after: Size) -> tuple[float, float]:
    across, down = after[0] / before[0], after[1] / before[1]
    if resize.fit is Fit.STRETCH:
        return across, down
    if resize.fit is Fit.FILL:
        return max(across, down), max(across, down)
    # The shorter side is rounded more coarsely.
    scale = max(after) / max(before)
    return scale, scale
