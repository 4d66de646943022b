"""Decides whether a URL gets an SVG as a cleaned file or drawn."""

from dataclasses import replace

from common.domain.processings.processing import Processing
from common.domain.steps import Fit, Resize, Step
from common.formats import Format, Size
from gateway.dialects import Original
from gateway.dialects.canonical import canonical

CLEANED = Processing(format=Format.SVG)


def only_scales(processing: Processing, original: Original) -> bool:
    """Whether the processing only scales the SVG, which a browser can do with the file itself.

    Raises InvalidProcessing if a step doesn't fit the picture.
    """
    if processing.format not in (None, Format.SVG) or processing.background:
        return False
    steps = canonical(Processing(steps=processing.steps), original).steps
    return not steps or (len(steps) == 1 and _keeps_shape(steps[0], original.size))


def rasterized(processing: Processing) -> Processing:
    """Returns the processing for an SVG that becomes pixels."""
    kind = None if processing.format is Format.SVG else processing.format
    return replace(processing.applied_to(Format.SVG), format=kind)


def _keeps_shape(step: Step, size: Size) -> bool:
    if not isinstance(step, Resize) or step.fit is Fit.FILL:
        return False
    width, height = step.size_after(size)
    # Each side may be rounded by half a pixel.
    return 2 * abs(width * size[1] - height * size[0]) <= sum(size)
