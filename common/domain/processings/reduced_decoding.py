"""Decides by how much a JPEG can be reduced while it is decoded, for the gateway's checks and the worker's decoder.

libjpeg can reduce a picture by 2, 4 or 8. That is the only way to decode a JPEG with more pixels than the limit.
A vector that is too large is drawn at a reduced size likewise. reduced_steps.py translates the steps for both.
"""

import math

from common.domain.processings.processing import Processing
from common.domain.steps import Fit, Grayscale, Pixelate, Redact, Resize, Trim
from common.formats import LEAST_REDUCTION, Size

# A large JPEG that is reduced by more has fewer pixels than the search for faces looks at.
_MAX_REDUCTION_FOR_FACES = 4


def possible_reduction(processing: Processing, size: Size) -> int:
    """Returns the largest reduction that loses nothing of the result, or 1 if that shows all the picture's detail.

    `size` is that of the upright picture.
    """
    max_reduction = _MAX_REDUCTION_FOR_FACES if processing.hides_faces else 8
    margin = 1
    for step, after in processing.sizes(size):
        if isinstance(step, Resize):
            if reduction_for(size, after, step, margin=1) == 1:
                return 1
            # A close-up shows only a part, whose size isn't known yet.
            reduction = LEAST_REDUCTION if step.zoom else reduction_for(size, after, step, margin)
            return max(LEAST_REDUCTION, min(reduction, max_reduction))
        if isinstance(step, Trim | Pixelate):  # What a trim leaves may be small, and blocks have whole pixels.
            max_reduction = LEAST_REDUCTION
        elif not isinstance(step, Grayscale | Redact):  # Edges are rounded to the reduced picture's pixels.
            margin = 2
        size = after
    return 1


def large_jpeg_reduction(processing: Processing, size: Size) -> int:
    """Returns the reduction for an upright JPEG that has more pixels than the limit."""
    return max(possible_reduction(processing, size), LEAST_REDUCTION)


def large_jpeg_box(size: Size) -> Size:
    """Returns the largest size at which a JPEG with more pixels than the limit is decoded."""
    return reduced_size(size, LEAST_REDUCTION)


def large_vector_box(size: Size, max_pixels: int) -> Size:
    """Returns the size at which a vector is drawn if it would have more pixels than the limit.

    That has a quarter of the limit, because drawing takes three times the memory of its result.
    """
    scale = math.sqrt(max_pixels / LEAST_REDUCTION**2 / (size[0] * size[1]))
    return max(1, int(size[0] * scale)), max(1, int(size[1] * scale))


def reduction_for(size: Size, target: Size, resize: Resize, margin: int) -> int:
    """Returns the largest reduction that leaves `margin` times the target's size, or 1 if none does."""
    limits = [side // (margin * target_side) for side, target_side in zip(size, target, strict=True)]
    # If the aspect ratio stays, the longer side decides: the other one may have been rounded to a single pixel.
    longer_side = size.index(max(size))
    limit = limits[longer_side] if resize.fit is Fit.FIT else min(limits)
    return max(reduction for reduction in (1, 2, 4, 8) if reduction <= max(1, limit))


def reduced_size(size: Size, reduction: int) -> Size:
    return -(-size[0] // reduction), -(-size[1] // reduction)
