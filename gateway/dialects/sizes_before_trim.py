"""Scales down the steps of an unsigned URL that come before any trim, where the size after each step is known.

The steps are split into *stages*, each of which is a resize and the steps up to the next resize. All lengths in a stage
are scaled by one factor, so the result keeps its shape. For an original of 1000 × 1000, `resize:2000|margin:100`
becomes `resize:1000|margin:50`.

size_limits.py has the limits, and explains *canvas*, *free pixels* and *listed widths*.
"""

from fractions import Fraction
from itertools import takewhile

from common.domain.processings.processing import Processing
from common.domain.steps import Crop, Resize, Step
from common.domain.steps.arguments import whole_pixels
from common.domain.steps.unsigned import SIZING
from common.formats import Size
from gateway.dialects import Original
from gateway.dialects.scaled_steps import (
    ExactSize,
    as_exact,
    exact_sizes,
    scale_results,
    size_after,
    with_canvas,
)
from gateway.dialects.size_limits import (
    MAX_VECTOR_SIDE,
    UNSCALED,
    Steps,
    Widths,
    has_step,
    max_canvas_scale,
    max_free_scale,
    scale_to_listed_width,
)


def bound_before_trim(steps: Steps, original: Original, widths: Widths, free_pixels: int) -> list[Step]:
    """Scales each stage as far down as the limits require. The last stage also aims at a listed width."""
    if not has_step(steps, *SIZING):
        return list(steps)
    if not original.kind.is_drawn:
        steps = _tighten_canvases(steps, original.size, free_pixels)
    stages = _split_into_stages(steps, original.size)

    result: list[Step] = []
    requested_size = original.size  # before the stage, as the URL expects it
    actual_size = original.size  # before the stage, now that the earlier stages are bounded
    for stage in stages:
        sizes = exact_sizes(stage, requested_size)
        requested_result = size_after(stage, requested_size)
        width_scale = UNSCALED
        if stage is stages[-1]:
            exact_width, _ = sizes[-1]
            width_scale = scale_to_listed_width(requested_result[0], exact_width, widths)
        scale = min([width_scale, *_stage_limits(stage, sizes, actual_size, original, free_pixels)])
        if scale == 1 and actual_size == requested_size:
            result += stage
        else:
            result += scale_results(stage, sizes, actual_size, scale)
        requested_size = requested_result
        actual_size = size_after(result, original.size)
    return result


def _stage_limits(
    stage: list[Step], sizes: list[ExactSize], picture: Size, original: Original, free_pixels: int
) -> list[Fraction]:
    """Returns the factors that a stage's scale may not exceed.

    `picture` is the size before the stage, and `sizes` has the requested size after each of its steps.
    """
    begins_with_resize = isinstance(stage[0], Resize)
    if original.kind.is_drawn:
        return [MAX_VECTOR_SIDE / max(size) for size in sizes] if begins_with_resize else []

    canvases = [size for step, size in zip(stage, sizes, strict=True) if step.adds_alpha]
    limits = [max_canvas_scale(canvas, original.size, free_pixels) for canvas in canvases]
    if begins_with_resize:
        resized = sizes[0]
        without_enlarging = min(picture[0] / resized[0], picture[1] / resized[1])
        limits.append(max(without_enlarging, max_free_scale(resized, free_pixels)))
    return limits


def _tighten_canvases(steps: Steps, original_size: Size, free_pixels: int) -> Steps:
    """Gives each canvas that is too large the smallest size of its shape that holds the picture.

    That way, the padding shrinks before the picture does.
    """
    result: list[Step] = []
    picture = original_size
    # `sizes` raises InvalidProcessing for a step that doesn't fit.
    for index, (step, _) in enumerate(Processing(steps=steps).sizes(original_size)):
        canvas = step.size_after(picture)
        # If the picture is enlarged, its stage will be scaled down by this factor anyway, and the canvas with it.
        later_scale = min(UNSCALED, Fraction(original_size[0], picture[0]), Fraction(original_size[1], picture[1]))
        is_too_large = step.adds_alpha and max_canvas_scale(as_exact(canvas), original_size, free_pixels) < later_scale
        # A later crop or resize refers to the requested canvas, so the canvas must then stay as it is.
        if is_too_large and not has_step(steps[index:], Crop, Resize):
            scale = max(Fraction(picture[0], canvas[0]), Fraction(picture[1], canvas[1]))
            step = with_canvas(step, picture, (whole_pixels(canvas[0] * scale), whole_pixels(canvas[1] * scale)))
        result.append(step)
        picture = step.size_after(picture)
    return tuple(result)


def _split_into_stages(steps: Steps, size: Size) -> list[list[Step]]:
    """Splits the steps before each resize. Crops at the very start are a stage without a resize."""
    crops = list(takewhile(lambda step: isinstance(step, Crop), steps))
    rest = list(steps[len(crops) :])
    if not (rest and isinstance(rest[0], Resize)):
        # Only a resize can scale the picture, so this adds one that keeps the size.
        width, _ = size_after(crops, size)
        rest.insert(0, Resize(width=width))

    stages = [crops] if crops else []
    for step in rest:
        if isinstance(step, Resize):
            stages.append([])
        stages[-1].append(step)
    return stages
