"""Gives each picture one canonical form, so that all requests for it share a rendition, whatever their dialect.

For example, `rotate:90|rotate:90` becomes `rotate:180`, and a resize to the original's own size is left out.

A *rendition* is a stored result, and its canonical form is its key. So a change to these rules doesn't change how
pictures look, but every picture whose form changes is rendered again.
"""

import math
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

from common.domain.processings.processing import Processing
from common.domain.steps import (
    Crop,
    Dpi,
    Fit,
    Flip,
    Grayscale,
    Margin,
    Mirror,
    Pad,
    Recolor,
    Resize,
    Rotate,
    Step,
    Trim,
)
from common.domain.steps.arguments import CENTER, POSITIONS, Point
from common.formats import Format, Size
from gateway.dialects import Original

_MIDDLE = CENTER[0]
_WHITE = "ffffff"
_GRAYSCALE_AS_DUOTONE = Recolor(effect="duotone", colours=("000000", _WHITE))
_WIDE_GAMUT_FORMATS = (Format.JPEG, Format.PNG, Format.WEBP, Format.AVIF, Format.JXL)


def canonical(processing: Processing, original: Original, *, picks_format: bool = False) -> Processing:
    """Returns the canonical form of the processing for this picture.

    With `picks_format`, the format is negotiated later, so an option is kept if it matters in any format.

    Raises InvalidProcessing if a step doesn't fit the picture.
    """
    steps = _canonical_steps(processing.with_faces_first(), original.size)
    output = processing.output_format(original.kind)
    shows_background = original.kind is not Format.JPEG or any(step.adds_alpha for step in steps)
    default_output = Processing().output_format(original.kind)
    result = replace(
        processing,
        steps=steps,
        page=None if processing.page == 1 else processing.page,
        second=second_in(original, processing.second),
        background=processing.background if shows_background else None,
        format=None if output is default_output else output,
        first_frame=processing.first_frame and original.frames > 1,
        frame_stride=processing.frame_stride if original.frames > 1 and not processing.first_frame else 1,
        keeps_gamut=processing.keeps_gamut and not original.kind.is_drawn,
    )
    return result if picks_format else _for_format(result, output, original.kind)


def second_in(original: Original, second: Decimal | None) -> Decimal | None:
    """Returns the canonical time of a video's frame, or None if the original isn't a video.

    All times beyond the video's end show the same frame, so they become one time.
    """
    if second is None or not original.kind.is_video:
        return None
    return min(second, Decimal(math.ceil(original.duration))) if original.duration else second


def _for_format(processing: Processing, output: Format, original_kind: Format) -> Processing:
    """Leaves out the output options that change nothing in this format."""
    is_lossy = processing.is_lossy_in(output)
    has_default_background = processing.background == _WHITE and not output.traits.has_alpha
    has_default_quality = processing.quality == Processing().output_quality(output)
    return replace(
        processing,
        background=None if has_default_background else processing.background,
        quality=processing.quality if is_lossy and not has_default_quality else None,
        max_bytes=processing.max_bytes if is_lossy else None,
        lossless=processing.lossless and output.traits.is_lossy,
        keeps_gamut=processing.keeps_gamut and output in _WIDE_GAMUT_FORMATS,
        first_frame=processing.first_frame and output.keeps_frames_of(original_kind),
    )


def _canonical_steps(processing: Processing, size: Size) -> tuple[Step, ...]:
    """Drops the steps that do nothing, simplifies the others, and merges neighbours. `size` is the original's."""
    steps: list[Step] = []
    for index, (step, after) in enumerate(processing.sizes(size)):
        if isinstance(step, Trim | Dpi):
            # Only the worker learns the size that these leave, so the remaining steps stay as they are.
            return (*steps, *processing.steps[index:])
        if not _does_nothing(step, size, after):
            _append_or_merge(steps, _canonical_step(step, size, after))
        size = after
    return tuple(steps)


def _does_nothing(step: Step, before: Size, after: Size) -> bool:
    match step:
        case Resize(down=False) if step.zoom:
            return False  # a zoom enlarges a part of the picture, even at the same size
        case Resize() | Crop() | Pad() | Margin():
            return after == before
    return step.is_neutral


def _canonical_step(step: Step, before: Size, after: Size) -> Step:
    match step:
        case Resize():
            return _simplest_resize(step, before, after)
        case Pad():
            return _pad_or_margin(before, after, *step.offset(before))
        case Margin():
            return _pad_or_margin(before, after, step.left, step.top)
    return Grayscale() if step == _GRAYSCALE_AS_DUOTONE else step


def _simplest_resize(step: Resize, before: Size, after: Size) -> Resize:
    """Returns the simplest resize that has the same result."""
    width, height = after
    if step.zoom:
        return replace(step, width=width, height=height)

    x_scale = Fraction(width, before[0])
    y_scale = Fraction(height, before[1])
    if step.fit is Fit.FILL and x_scale != y_scale:
        focus = _fill_focus(step.focus, x_scale, y_scale) if step.focus else None
        return Resize(width=width, height=height, fit=Fit.FILL, focus=focus, keeps_faces=step.keeps_faces)

    for one_sided in (Resize(width=width), Resize(height=height)):
        if one_sided.size_after(before) == after:
            return one_sided
    return Resize(width=width, height=height, fit=Fit.STRETCH)


def _fill_focus(focus: Point, x_scale: Fraction, y_scale: Fraction) -> Point:
    """Returns the canonical focus of a fill. The scales are the result's sides divided by the picture's."""
    x, y = focus
    scale = max(x_scale, y_scale)
    return _canonical_focus(x, kept_share=x_scale / scale), _canonical_focus(y, kept_share=y_scale / scale)


def _canonical_focus(focus: Decimal, kept_share: Fraction) -> Decimal:
    """Returns a fill's focus along one axis, on which the fill keeps `kept_share` of the picture.

    The kept part can't move beyond an edge. If half is kept, every focus below 0.25 gives the same picture as 0.
    """
    if kept_share == 1:
        return _MIDDLE
    if Fraction(focus) < kept_share / 2:
        return Decimal(0)
    if Fraction(focus) > 1 - kept_share / 2:
        return Decimal(1)
    return focus


def _pad_or_margin(before: Size, after: Size, left: int, top: int) -> Pad | Margin:
    """Returns a pad if one of the named positions puts the picture at that offset, and otherwise a margin."""
    width, height = after
    for position in POSITIONS.values():
        pad = Pad(width=width, height=height, position=position)
        if pad.offset(before) == (left, top):
            return pad
    return Margin(top=top, right=width - before[0] - left, bottom=height - before[1] - top, left=left)


def _append_or_merge(steps: list[Step], step: Step) -> None:
    """Adds a step to the list. Two crops in a row become one, and so do two grayscales or a run of turns."""
    previous = steps[-1] if steps else None
    match previous, step:
        case Crop() as outer, Crop():
            steps[-1] = replace(step, x=outer.x + step.x, y=outer.y + step.y)
        case Grayscale(), Grayscale():
            pass
        case _, Rotate() | Flip() | Mirror():
            turns: list[Step] = [step]
            while steps and isinstance(steps[-1], Rotate | Flip | Mirror):
                turns.insert(0, steps.pop())
            steps += _fewest_turns(turns)
        case _:
            steps.append(step)


def _fewest_turns(turns: list[Step]) -> list[Step]:
    """Returns the fewest steps that rotate and mirror a picture as these steps do."""
    is_mirrored = False
    degrees = 0
    for step in turns:
        if isinstance(step, Rotate):
            degrees += step.degrees
        else:
            # A mirror reverses the rotations before it. A flip is a mirror and half a turn.
            is_mirrored = not is_mirrored
            degrees = -degrees
            if isinstance(step, Flip):
                degrees += 180
    degrees %= 360

    if is_mirrored and degrees == 180:
        return [Flip()]
    steps: list[Step] = [Mirror()] if is_mirrored else []
    if degrees:
        steps.append(Rotate(degrees=degrees))
    return steps
