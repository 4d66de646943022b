"""Translates a processing's steps for a picture that was decoded or drawn at a reduced size.

A step's lengths refer to the *planned* picture, which the steps before it make of the whole original. The worker has
the *actual* picture, which shows the same with fewer pixels. So each length is scaled, until a resize gives both the
same size. The *box* is the largest size at which the original can be decoded, turned along with the picture.
"""

import math
from dataclasses import dataclass, replace
from decimal import Decimal
from fractions import Fraction

from common.domain.processings.processing import Processing
from common.domain.steps import (
    Blur,
    Corners,
    Crop,
    Fit,
    Margin,
    Pad,
    Pixelate,
    Redact,
    Resize,
    Rotate,
    Sharpen,
    Step,
    Text,
    Watermark,
)
from common.domain.steps.placement import Extent, Placement
from common.domain.steps.plugin import AbsentStep, PluginStep
from common.domain.steps.redact import covering
from common.errors import InvalidProcessing
from common.formats import Size

# What an area shows reaches this many pixels beyond it after a reduction or a resize, because both mix neighbours.
_SPREAD_PIXELS = 3
# A block's side is rounded up, except for the little that half of an odd side of the picture adds.
_BLOCK_TOLERANCE = Fraction(1, 4)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Picture:
    """The picture between two steps.

    Attributes:
        spread: How many actual pixels a point may show beside its planned place, through mixing and rounding.
    """

    planned: Size
    actual: Size
    box: Size
    spread: float = _SPREAD_PIXELS

    @property
    def is_reduced(self) -> bool:
        return self.actual != self.planned

    @property
    def scales(self) -> tuple[Fraction, Fraction]:
        return Fraction(self.actual[0], self.planned[0]), Fraction(self.actual[1], self.planned[1])


@dataclass(frozen=True, slots=True, kw_only=True)
class ReducedSteps:
    """The steps for a reduced picture.

    Attributes:
        box: The box after the last resize.
        too_large: The last resize, if the result is smaller than that resize asks for.
    """

    processing: Processing
    box: Size
    too_large: Resize | None


def on_reduced(processing: Processing, size: Size, reduced: Size, box: Size) -> ReducedSteps:
    """Translates the steps for an upright original of `size`, of which the worker has a picture of `reduced` pixels.

    The result's size doesn't depend on `reduced`. It is the planned size, or else the largest within the box.

    Raises InvalidProcessing if a step doesn't fit the picture, or can't work on a reduced one.
    """
    picture = _Picture(planned=size, actual=reduced, box=box)
    steps: list[Step] = []
    too_large = None
    for step, planned in processing.sizes(size):
        if isinstance(step, Resize):
            target = _target_of_resize(picture, planned, size)
            too_large = step if target != planned else None
            box = picture.box
            translated: Step = _resize_to(step, picture.actual, target)
        else:
            translated = _translated(step, picture, planned)
            target = translated.size_after(picture.actual) if picture.is_reduced else planned
        steps.append(translated)
        picture = _after(step, picture, planned, target)

    result = within(picture.planned, picture.box) if picture.is_reduced else picture.planned
    if result != picture.actual:
        steps.append(Resize(width=result[0], height=result[1], fit=Fit.STRETCH))
    if result == picture.planned:
        too_large = None
    return ReducedSteps(processing=replace(processing, steps=tuple(steps)), box=box, too_large=too_large)


def needs_translation(processing: Processing, size: Size, box: Size) -> bool:
    """Whether `on_reduced` is needed. It isn't if the steps begin with a resize, and no resize exceeds the box."""
    targets = [after for step, after in processing.sizes(size) if isinstance(step, Resize)]
    return not processing.leading_resize or any(within(target, box) != target for target in targets)


def within(size: Size, box: Size) -> Size:
    """Returns the largest size of the same shape that fits into the box, and is no larger than before."""
    return Resize(width=box[0], height=box[1], down=True).size_after(size)


def _target_of_resize(picture: _Picture, planned: Size, original: Size) -> Size:
    """Keeps a resize within the box if its picture is reduced, or if it brings back all of the original's pixels."""
    if picture.is_reduced or math.prod(planned) >= math.prod(original):
        return within(planned, picture.box)
    return planned


def _resize_to(step: Resize, size: Size, target: Size) -> Resize:
    if step.size_after(size) == target:
        return step
    fit = Fit.FILL if step.fit is Fit.FILL else Fit.STRETCH
    return replace(step, width=target[0], height=target[1], fit=fit, down=False)


def _after(step: Step, picture: _Picture, planned: Size, actual: Size) -> _Picture:
    """Returns the picture after a step that leaves these sizes."""
    box = step.size_after(picture.box) if isinstance(step, Rotate) else picture.box
    spread = picture.spread
    if isinstance(step, Resize):
        scale = max(actual[0] / picture.actual[0], actual[1] / picture.actual[1])
        spread = (spread + _SPREAD_PIXELS) * scale
    elif picture.is_reduced and isinstance(step, Crop | Pad | Margin):
        spread += 1  # Its edges were rounded.
    return _Picture(planned=planned, actual=actual, box=box, spread=spread)


def _translated(step: Step, picture: _Picture, planned_after: Size) -> Step:
    """Returns the step that does to the actual picture what `step` does to the planned one."""
    if isinstance(step, Redact):
        return _redact(step, picture)
    if not picture.is_reduced:
        return step

    scale = max(picture.scales)
    match step:
        case Crop():
            return _crop(step, picture)
        case Pad() | Margin():
            return _margin(step, picture, planned_after)
        case Corners():
            return replace(step, radii=tuple(math.ceil(radius * scale) for radius in step.radii))
        case Blur():
            return replace(step, amount=_times(step.amount, scale))
        case Sharpen():  # Its radius is one pixel, and its effect on coarser detail grows with the radius squared.
            return replace(step, amount=_times(step.amount, scale**2))
        case Pixelate():
            return replace(step, side=max(2, math.ceil(step.side * scale - _BLOCK_TOLERANCE)))
        case Text():
            return step.scaled(scale)
        case Watermark(placement=Placement() as placement):
            return replace(step, placement=_placement(placement, scale))
        case PluginStep() | AbsentStep() if not step.removes_background:
            # Only the plugin knows which of its arguments are lengths, and it may hide what they name.
            raise InvalidProcessing(
                f"would get {picture.planned[0]} × {picture.planned[1]} pixels, and a plugin can't work on a reduced "
                f"picture. Put it after a resize to at most {picture.box[0]} × {picture.box[1]}.",
                step=step.canonical,
            )
    return step


def _redact(step: Redact, picture: _Picture) -> Redact:
    """Scales an area and rounds it outwards, so that nothing of what it hides shows beside it."""
    area = step.area
    if area is None or area.x >= picture.planned[0] or area.y >= picture.planned[1]:
        return step  # Such an area lies outside the actual picture too.
    across, down = picture.scales
    spread = picture.spread
    covered = covering(
        area.x * across - spread,
        area.y * down - spread,
        area.width * across + 2 * spread,
        area.height * down + 2 * spread,
    )
    return replace(step, area=covered)


def _crop(step: Crop, picture: _Picture) -> Crop:
    across, down = picture.scales
    x = min(round(step.x * across), picture.actual[0] - 1)
    y = min(round(step.y * down), picture.actual[1] - 1)
    right = min(round((step.x + step.width) * across), picture.actual[0])
    bottom = min(round((step.y + step.height) * down), picture.actual[1])
    return Crop(width=max(1, right - x), height=max(1, bottom - y), x=x, y=y)


def _margin(step: Pad | Margin, picture: _Picture, canvas: Size) -> Margin:
    left, top = step.offset(picture.planned) if isinstance(step, Pad) else (step.left, step.top)
    right = canvas[0] - picture.planned[0] - left
    bottom = canvas[1] - picture.planned[1] - top
    across, down = picture.scales
    return Margin(
        top=round(top * down), right=round(right * across), bottom=round(bottom * down), left=round(left * across)
    )


def _placement(placement: Placement, scale: Fraction) -> Placement:
    def scaled(extent: Extent) -> Extent:
        return extent if extent.is_percent else Extent(Decimal(math.ceil(_times(extent.number, scale))))

    return placement._replace(
        x=placement.x._replace(offset=scaled(placement.x.offset)),
        y=placement.y._replace(offset=scaled(placement.y.offset)),
        width=scaled(placement.width),
        height=scaled(placement.height),
    )


def _times(amount: Decimal, scale: Fraction) -> Decimal:
    return amount * scale.numerator / scale.denominator
