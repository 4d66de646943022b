"""Keeps a text on the part of the picture that a result shows.

Padding doesn't count as the picture. The worker shrinks a text to the picture that it is drawn on.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

from common.domain.processings.processing import Processing
from common.domain.steps import Corners, Flip, Margin, Mirror, Overlay, Pad, Rotate, Step, Text, Trim, Watermark
from common.domain.steps.arguments import MAX_SIDE
from common.domain.steps.text import Distance
from common.domain.steps.tracing import Move, is_empty, moves_of, visible_box
from common.errors import SignatureNeeded
from common.formats import Size

# How much of a rounded corner's radius a text keeps from both edges, in tenths.
_INSET = 3
# In units of the font's size, at most.
_LINE_HEIGHT = 2
# On a narrower picture, a text leaves next to no trace.
_LEAST_SIDE = 4


def leaves_stamps_alone(step: Step) -> bool:
    """Whether a watermark or a text that is drawn before this step keeps its colours and its size."""
    if isinstance(step, Overlay):
        return step.is_background
    return isinstance(step, Pad | Margin | Corners | Rotate | Flip | Mirror | Watermark)


def with_visible_text(steps: Sequence[Step], text: Text, size: Size) -> list[Step]:
    """Returns the steps with the text: before the padding, or else last and in the middle of the visible picture.

    Raises SignatureNeeded. `size`: the original's.
    """
    moves = moves_of(Processing(steps=tuple(steps)).sizes(size), size)
    if any(end - start < min(_LEAST_SIDE, *size) for start, end in visible_box(moves, size, (0, 0))):
        raise SignatureNeeded(["a picture that is too small for the source's text"])
    at = next((at for at, step in enumerate(steps) if isinstance(step, Pad | Margin | Corners)), len(steps))
    later = moves[at:]
    if not later:
        return [*steps, text]

    radius = max((max(step.radii_on(after)) for step, _, after in later if isinstance(step, Corners)), default=0)
    inset = math.ceil(radius * _INSET / 10)
    picture = later[0].before
    # The worker keeps a distance of up to a quarter of each side.
    if inset <= min(picture) / 4 and all(leaves_stamps_alone(move.step) for move in later):
        if inset > text.pad.pixels(picture[0]):
            text = replace(text, pad=_pixels(inset))
        return [*steps[:at], text, *steps[at:]]
    return [*steps, _in_the_middle(text, moves, at, size)]


def _in_the_middle(text: Text, moves: list[Move], padded: int, size: Size) -> Text:
    box = visible_box(moves, size, (_INSET, _INSET))
    is_trimmed = any(isinstance(move.step, Trim) for move in moves)
    if is_trimmed or is_empty(box) or not all(move.is_known for move in moves[padded:]):
        raise SignatureNeeded(["a crop, a trim or an effect with padding or rounded corners"])
    canvas = moves[-1].after
    width, height = (end - start for start, end in box)
    x, y = (Decimal(f"{float((start + end) / 2 / side):.3f}") for (start, end), side in zip(box, canvas, strict=True))
    font_size = min(text.size.pixels(canvas[0]), float(height / _LINE_HEIGHT))
    return replace(text, at=(x, y), pad=Distance(Decimal(0)), size=_pixels(font_size), width=_pixels(width))


def _pixels(length: Fraction | float) -> Distance:
    return Distance(Decimal(min(max(1, math.floor(length)), MAX_SIDE)))
