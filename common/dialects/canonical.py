"""Gives each picture one canonical form, so that all requests for it share a rendition, whatever their dialect.

Stored renditions are found by these forms. A change here shows the same pictures, but they are all rendered once more.
"""

import math
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

from common.dialects import Original
from common.domain.processings.processing import Processing
from common.domain.steps import (
    Crop,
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
from common.domain.steps.arguments import CENTER, POSITIONS
from common.formats import Format, Size

_MIDDLE = CENTER[0]
_WHITE = "ffffff"
_TO_GRAY = Recolor(effect="duotone", colours=("000000", _WHITE))
_WITH_GAMUT = (Format.JPEG, Format.PNG, Format.WEBP, Format.AVIF, Format.JXL)


def canonical(processing: Processing, original: Original, *, picks_format: bool = False) -> Processing:
    """Returns the canonical form of what the processing makes of this picture.

    Raises InvalidProcessing if a step doesn't fit it.

    `picks_format`: the format is chosen afterwards, so all stays that matters in any format.
    """
    steps = _steps(processing.with_faces_first(), original.size)
    output = processing.output_format(original.kind)
    shows_background = original.kind is not Format.JPEG or any(step.adds_alpha for step in steps)
    plain = replace(
        processing,
        steps=steps,
        page=None if processing.page == 1 else processing.page,
        second=second_in(original, processing.second),
        background=processing.background if shows_background else None,
        format=None if output is Processing().output_format(original.kind) else output,
        first_frame=processing.first_frame and original.frames > 1,
        keeps_gamut=processing.keeps_gamut and not original.kind.is_drawn,
    )
    return plain if picks_format else _for_format(plain, output, original.kind)


def second_in(original: Original, second: Decimal | None) -> Decimal | None:
    """Returns None unless the original is a video.

    All times beyond its end show the same frame, so they become one.
    """
    if second is None or not original.kind.is_video:
        return None
    return min(second, Decimal(math.ceil(original.duration))) if original.duration else second


def _for_format(processing: Processing, output: Format, given: Format) -> Processing:
    is_lossy = processing.is_lossy_in(output)
    is_white_anyway = not output.traits.has_alpha
    return replace(
        processing,
        background=None if is_white_anyway and processing.background == _WHITE else processing.background,
        quality=processing.quality if is_lossy and processing.quality != Processing().output_quality(output) else None,
        max_bytes=processing.max_bytes if is_lossy else None,
        lossless=processing.lossless and output.traits.is_lossy,
        keeps_gamut=processing.keeps_gamut and output in _WITH_GAMUT,
        first_frame=processing.first_frame and output.keeps_frames_of(given),
    )


def _steps(processing: Processing, size: Size) -> tuple[Step, ...]:
    kept: list[Step] = []
    for index, (step, after) in enumerate(processing.sizes(size)):
        if isinstance(step, Trim):
            # Only the worker learns the size that is left.
            return (*kept, *processing.steps[index:])
        if not _does_nothing(step, size, after):
            _append(kept, _canonical_step(step, size, after))
        size = after
    return tuple(kept)


def _does_nothing(step: Step, before: Size, after: Size) -> bool:
    match step:
        case Resize(down=False) if step.zoom:
            return False
        case Resize() | Crop() | Pad() | Margin():
            return after == before
    return step.is_neutral


def _canonical_step(step: Step, before: Size, after: Size) -> Step:
    match step:
        case Resize():
            return _resize(step, before, after)
        case Pad():
            return _canvas(before, after, *step.offset(before))
        case Margin():
            return _canvas(before, after, step.left, step.top)
    return Grayscale() if step == _TO_GRAY else step


def _resize(step: Resize, before: Size, after: Size) -> Resize:
    width, height = after
    if step.zoom:
        return replace(step, width=width, height=height)
    across = Fraction(width, before[0])
    down = Fraction(height, before[1])
    if step.fit is Fit.FILL and across != down:
        kept = min(Fraction(1), across / down), min(Fraction(1), down / across)
        focus = step.focus and (_clamped_focus(step.focus[0], kept[0]), _clamped_focus(step.focus[1], kept[1]))
        return Resize(width=width, height=height, fit=Fit.FILL, focus=focus, keeps_faces=step.keeps_faces)
    shortest = (each for each in (Resize(width=width), Resize(height=height)) if each.size_after(before) == after)
    return next(shortest, Resize(width=width, height=height, fit=Fit.STRETCH))


def _clamped_focus(focus: Decimal, kept: Fraction) -> Decimal:
    """Returns the focus on one axis, of which the fraction `kept` stays.

    Near an edge, the part that stays can't move further.
    """
    if kept == 1:
        return _MIDDLE
    return Decimal(0) if 2 * Fraction(focus) < kept else Decimal(1) if 2 * (1 - Fraction(focus)) < kept else focus


def _canvas(before: Size, after: Size, left: int, top: int) -> Pad | Margin:
    """Returns a pad if a named position puts the picture there."""
    for position in POSITIONS.values():
        if (pad := Pad(width=after[0], height=after[1], position=position)).offset(before) == (left, top):
            return pad
    return Margin(top=top, right=after[0] - before[0] - left, bottom=after[1] - before[1] - top, left=left)


def _append(kept: list[Step], step: Step) -> None:
    """Adds a step, or merges it into the last ones."""
    match kept[-1:], step:
        case [Crop() as outer], Crop():
            kept[-1] = replace(step, x=outer.x + step.x, y=outer.y + step.y)
        case [Grayscale()], Grayscale():
            pass
        case _, Rotate() | Flip() | Mirror():
            turns: list[Step] = [step]
            while kept and isinstance(kept[-1], Rotate | Flip | Mirror):
                turns.insert(0, kept.pop())
            kept += _turned(turns)
        case _:
            kept.append(step)


def _turned(turns: list[Step]) -> list[Step]:
    """Returns the fewest steps that turn and mirror a picture as these do."""
    is_mirrored = False
    degrees = 0
    for step in turns:
        if isinstance(step, Rotate):
            degrees = (degrees + step.degrees) % 360
        else:
            # A flip is a mirror and half a turn. A mirror reverses the turns before it.
            is_mirrored = not is_mirrored
            degrees = (180 * isinstance(step, Flip) - degrees) % 360
    if is_mirrored and degrees == 180:
        return [Flip()]
    return [*([Mirror()] if is_mirrored else []), *([Rotate(degrees=degrees)] if degrees else [])]
