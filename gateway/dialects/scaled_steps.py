"""Scales the lengths in a list of steps by one factor, so that the steps make the same picture at another size.

With the factor 1/2, `resize:800x600:fill|margin:20` becomes `resize:400x300:fill|margin:10`. unsigned_sizes.py chooses
the factor.

`scale_results` is exact, but needs the size after each step. `scale_arguments` is for steps that follow a trim, where
those sizes are unknown. A *canvas* is the result of a pad or a margin.
"""

from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction

from common.domain.steps import Crop, Fit, Margin, Pad, Redact, Resize, Rotate, Step, Text
from common.domain.steps.arguments import MAX_SIDE, whole_pixels
from common.domain.steps.plugin import PluginStep
from common.domain.steps.unsigned import SIZING
from common.formats import Size

ExactSize = tuple[Fraction, Fraction]
"""A size before it is rounded to pixels."""


def as_exact(size: Size) -> ExactSize:
    return Fraction(size[0]), Fraction(size[1])


def size_after(steps: Sequence[Step], size: Size) -> Size:
    for step in steps:
        size = step.size_after(size)
    return size


def exact_sizes(steps: Sequence[Step], size: Size) -> list[ExactSize]:
    """Returns the unrounded size after each step. The first step must be a resize or a crop.

    Rounded sizes would distort the picture: 3 : 2 may round to 10 × 7, which is no longer 3 : 2 when it is enlarged.
    """
    sizes: list[ExactSize] = []
    exact = as_exact(size)
    for step in steps:
        rounded = step.size_after(size)
        exact = _exact_size_after(step, exact, size, rounded)
        sizes.append(exact)
        size = rounded
    return sizes


def _exact_size_after(step: Step, exact_before: ExactSize, before: Size, after: Size) -> ExactSize:
    """Returns the unrounded size after one step. `before` and `after` are the sizes in whole pixels."""
    width, height = exact_before
    if isinstance(step, Resize) and step.fit is Fit.FIT:
        scale = min(side_scales(step, before))
        if step.down:
            scale = min(scale, Fraction(1))
        return before[0] * scale, before[1] * scale
    if isinstance(step, Margin):
        return width + (step.left + step.right), height + (step.top + step.bottom)
    if isinstance(step, SIZING) or (isinstance(step, PluginStep) and after != before):
        return as_exact(after)  # the step sets its size in whole pixels
    if isinstance(step, Rotate) and step.degrees != 180:
        return height, width
    return exact_before


def side_scales(resize: Resize, size: Size) -> list[Fraction]:
    """Returns the factor for each side that a resize names: `resize:300` of a 600 × 400 picture gives [1/2]."""
    return [Fraction(side, current) for side, current in zip((resize.width, resize.height), size, strict=True) if side]


def scale_results(steps: Sequence[Step], results: Sequence[ExactSize], size: Size, scale: Fraction) -> list[Step]:
    """Rewrites the steps so that each gives its former result times `scale`.

    Args:
        results: The size after each of the unscaled steps.
        size: The size of the picture before the first step.
    """
    scaled: list[Step] = []
    for step, result in zip(steps, results, strict=True):
        width = whole_pixels(result[0] * scale)
        height = whole_pixels(result[1] * scale)
        match step:
            case Resize():
                fit = Fit.FILL if step.fit is Fit.FILL else Fit.STRETCH
                step = replace(step, width=width, height=height, fit=fit, down=False)
            case Crop():
                step = _scaled_crop(step, size, (width, height), scale)
            case Text() | Redact():
                step = step.scaled(scale)
            case _:
                step = with_canvas(step, size, (width, height))
        scaled.append(step)
        size = step.size_after(size)
    return scaled


def scale_arguments(steps: Sequence[Step], size: Size, scale: Fraction, *, may_enlarge: bool = False) -> list[Step]:
    """Multiplies the lengths that the steps name by `scale`.

    Args:
        size: The size of the picture before the first step. If a step trims, it is assumed to remove nothing.
        may_enlarge: Whether a resize may still enlarge the picture.
    """

    def scaled_side(length: int) -> int:
        # Scaling must not push a side beyond the limit of a step's argument.
        return min(whole_pixels(length * scale), max(length, MAX_SIDE))

    scaled: list[Step] = []
    for step in steps:
        match step:
            case Resize():
                width = scaled_side(step.width) if step.width else None
                height = scaled_side(step.height) if step.height else None
                step = replace(step, width=width, height=height, down=step.down or not may_enlarge)
            case Crop():
                step = _scaled_crop(step, size, (scaled_side(step.width), scaled_side(step.height)), scale)
            case Pad():
                step = with_canvas(step, size, (scaled_side(step.width), scaled_side(step.height)))
            case Margin():
                step = Margin(
                    top=round(step.top * scale),
                    right=round(step.right * scale),
                    bottom=round(step.bottom * scale),
                    left=round(step.left * scale),
                )
            case Text() | Redact():
                step = step.scaled(scale)
        scaled.append(step)
        size = step.size_after(size)
    return scaled


def _scaled_crop(step: Crop, picture: Size, part: Size, scale: Fraction) -> Crop:
    """Returns a crop of the size `part`, at the step's scaled position and within the picture."""
    width = min(part[0], picture[0])
    height = min(part[1], picture[1])
    x = min(round(step.x * scale), picture[0] - width)
    y = min(round(step.y * scale), picture[1] - height)
    return Crop(width=width, height=height, x=x, y=y)


def with_canvas(step: Step, picture: Size, canvas: Size) -> Step:
    """Changes a pad or a margin so that it puts the picture on this canvas. Any other step stays as it is."""
    if isinstance(step, Margin):
        left, right = _divide_space(canvas[0] - picture[0], step.left, step.right)
        top, bottom = _divide_space(canvas[1] - picture[1], step.top, step.bottom)
        return Margin(top=top, right=right, bottom=bottom, left=left)
    if isinstance(step, Pad):
        return replace(step, width=max(canvas[0], picture[0]), height=max(canvas[1], picture[1]))
    return step


def _divide_space(space: int, first: int, second: int) -> tuple[int, int]:
    """Divides the space beside a picture in the ratio of two opposite margins."""
    if space <= 0 or not (first or second):
        return 0, 0
    first_part = space * first // (first + second)
    return first_part, space - first_part
