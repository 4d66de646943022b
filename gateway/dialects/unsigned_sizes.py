"""Bounds the sizes that a URL without a signature can ask for, in any dialect.

A request within the bounds stays as it is. Any other gets the shape that it asks for, at the largest size that the
original allows: a fill of 6000 × 6000 from an original of 3000 × 2000 gives 2000 × 2000.

size_limits.py has the bounds, and explains these terms: a *canvas* is the result of a pad or a margin, *free pixels*
are the size up to which a picture may be enlarged, and *listed widths* are the widths that a source allows.

Only the worker learns what a trim leaves of a picture. So this module splits the steps at the first trim, and hands the
two parts to sizes_before_trim.py and sizes_after_trim.py.
"""

from collections.abc import Collection
from dataclasses import replace
from itertools import takewhile

from common.domain.processings.processing import Processing
from common.domain.steps import Redact, Resize, Step, Trim
from common.domain.steps.plugin import PluginStep
from common.domain.steps.unsigned import SIZING
from common.errors import SignatureNeeded
from common.formats import Size
from gateway.dialects import Original
from gateway.dialects.scaled_steps import (
    as_exact,
    size_after,
)
from gateway.dialects.size_limits import (
    CANVAS_FACTOR,
    CHEAP_ANIMATION_PIXELS,
    CHEAP_CANVAS_PIXELS,
    MAX_VECTOR_SIDE,
    Steps,
    Widths,
    has_step,
    max_canvas_scale,
)
from gateway.dialects.sizes_after_trim import enlarge_after_trim, resize_vector_after_trim, shrink_after_trim
from gateway.dialects.sizes_before_trim import bound_before_trim
from gateway.dialects.unsigned_steps import signed_only


def bounded(
    processing: Processing, original: Original, widths: Widths, allowed: Collection[str] = (), *, enlarges: bool = False
) -> Processing:
    """Checks that the steps need no signature, and returns the processing within the bounds.

    `allowed` is the source's `unsigned`. Raises SignatureNeeded and InvalidProcessing.
    """
    if names := signed_only(processing, allowed):
        raise SignatureNeeded(names)
    return within_sizes(processing, original, widths, enlarges=enlarges)


def within_sizes(processing: Processing, original: Original, widths: Widths, *, enlarges: bool = False) -> Processing:
    """Returns the processing within the bounds, whatever steps it has.

    Args:
        widths: The listed widths. Without any, a result may have any width.
        enlarges: Whether the URL has free pixels.

    Raises:
        InvalidProcessing: A step doesn't fit the picture.
        SignatureNeeded: A plugin's step makes the picture too large.
    """
    # Redactions at the start refer to the original's pixels, so they must not be scaled with the other steps.
    faces_first = processing.with_faces_first().steps
    redactions = tuple(takewhile(lambda step: isinstance(step, Redact), faces_first))
    if redactions:
        others = replace(processing, steps=faces_first[len(redactions) :])
        result = within_sizes(others, original, widths, enlarges=enlarges)
        return replace(result, steps=(*redactions, *result.steps))

    # A plugin's arguments are opaque, so its step can't be scaled. The plugins' steps at the end are set aside and then
    # run on the bounded picture. Afterwards, the result of every plugin's step is checked.
    steps, last_plugins = _split_off_last_plugins(processing.steps)
    if original.kind.is_drawn:
        steps = _bound_vector(steps, original, widths)
    else:
        free_pixels = _free_pixels(processing, original) if enlarges else 0
        steps = _bound_raster(steps, original, widths, free_pixels)
    result = replace(processing, steps=(*steps, *last_plugins))
    if has_step(processing.steps, PluginStep):
        _check_plugins(result, original)
    return result


def _free_pixels(processing: Processing, original: Original) -> int:
    """Returns the number of pixels up to which a frame may be enlarged."""
    frames = 1 if processing.first_frame else original.frames
    return min(CHEAP_CANVAS_PIXELS, CHEAP_ANIMATION_PIXELS // frames)


def _bound_raster(steps: Steps, original: Original, widths: Widths, free_pixels: int) -> Steps:
    """Bounds the steps for an original that consists of pixels."""
    before_trim, from_trim = _split_at_trim(steps)
    # The listed widths apply to the part that has the last resize.
    widths_before, widths_after = ((), widths) if has_step(from_trim, Resize) else (widths, ())
    bounded_before = bound_before_trim(before_trim, original, widths_before, free_pixels)
    untrimmed = size_after(bounded_before, original.size)
    bounded_after = enlarge_after_trim(from_trim, untrimmed, widths_after, free_pixels)
    if bounded_after is None:
        bounded_after = shrink_after_trim(from_trim, untrimmed, original.size, widths_after)
    bounded_before = [_bound_zoom(step, free_pixels) for step in bounded_before]
    return *bounded_before, *bounded_after


def _bound_vector(steps: Steps, original: Original, widths: Widths) -> Steps:
    """Bounds the steps for an SVG, which may be enlarged up to MAX_VECTOR_SIDE."""
    before_trim, from_trim = _split_at_trim(steps)
    resizes_after_trim = has_step(from_trim, Resize)
    if has_step(before_trim, *SIZING):
        bounded_before = bound_before_trim(before_trim, original, () if resizes_after_trim else widths, free_pixels=0)
    elif max(original.size) > MAX_VECTOR_SIDE:
        bounded_before = [Resize(width=MAX_VECTOR_SIDE, height=MAX_VECTOR_SIDE), *before_trim]
    else:
        bounded_before = list(before_trim)

    untrimmed = size_after(bounded_before, original.size)
    if resizes_after_trim:
        bounded_after = resize_vector_after_trim(from_trim, untrimmed, widths)
    else:
        # The canvas limit is a multiple of the original's size. This stand-in size makes that limit MAX_VECTOR_SIDE.
        side = MAX_VECTOR_SIDE // CANVAS_FACTOR
        bounded_after = shrink_after_trim(from_trim, untrimmed, original_size=(side, side), widths=())
    return *bounded_before, *bounded_after


def _bound_zoom(step: Step, free_pixels: int) -> Step:
    """Keeps a zoom on a face from enlarging that part of the picture, unless the result is within the free pixels."""
    if not (isinstance(step, Resize) and step.zoom):
        return step
    if step.width and step.height and step.width * step.height <= free_pixels:
        return step
    return replace(step, down=True)


def _check_plugins(processing: Processing, original: Original) -> None:
    """Refuses a plugin's step that enlarges the picture more than a canvas may."""
    before = original.size
    for step, after in processing.sizes(before):
        width, height = after
        enlarges = width > before[0] or height > before[1]
        if isinstance(step, PluginStep) and enlarges and not _is_allowed_canvas(after, original):
            raise SignatureNeeded([f"{step.name} with a result of {width} × {height} pixels"])
        before = after


def _is_allowed_canvas(canvas: Size, original: Original) -> bool:
    if original.kind.is_drawn:
        return max(canvas) <= MAX_VECTOR_SIDE
    return max_canvas_scale(as_exact(canvas), original.size) >= 1


def _split_at_trim(steps: Steps) -> tuple[Steps, Steps]:
    """Returns the steps before the first trim, and the steps from that trim on."""
    before = tuple(takewhile(lambda step: not isinstance(step, Trim), steps))
    return before, steps[len(before) :]


def _split_off_last_plugins(steps: Steps) -> tuple[Steps, Steps]:
    """Returns the steps up to the last built-in one, and the plugins' steps behind it."""
    end = len(steps)
    while end > 0 and isinstance(steps[end - 1], PluginStep):
        end -= 1
    return steps[:end], steps[end:]
