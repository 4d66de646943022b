"""Positions a Cloudinary text layer on the picture.

An *anchor* is the layer's gravity along one axis: 0 at the left or top edge, 0.5 in the middle, and 1 at the right or
bottom edge. An *offset* (`x_`, `y_`) is the text's distance from its anchor.
"""

import math
from dataclasses import dataclass, replace
from decimal import Decimal
from fractions import Fraction

from common.domain.steps import Step, Text
from common.domain.steps.arguments import MAX_SIDE, Point
from common.domain.steps.text import Distance
from common.formats import Size
from gateway.dialects.values import Length, clamped, thousandths

EDGE_ANCHORS = (0, 1)
# A letter's average width and a line's height, as multiples of the font's size.
_LETTER_WIDTH = Fraction(9, 20)
_LINE_HEIGHT = Fraction(27, 20)


@dataclass(frozen=True, slots=True, kw_only=True)
class Caption:
    """A text layer. It becomes a step once the picture's size is known.

    Its lengths in pixels are already multiplied by the `dpr`.
    """

    text: Text
    gravity: Point
    offset: tuple[Length, Length]
    wrap_width: Length | None

    def steps(self, size: Size, _focus: Point | None) -> list[Step]:
        """Returns the text step for a picture of that size.

        That step keeps the same padding from all edges, while Cloudinary has an offset for each axis. So the smaller
        offset becomes the padding, and the larger offset moves the text's centre, which needs an estimate of its size.
        `g_south_east,x_10,y_50` gets a padding of 10, and its centre lies 50 plus half its height above the bottom.
        """
        offsets = [length.of(side) for length, side in zip(self.offset, size, strict=True)]
        padding = self._padding(offsets)
        wrap_width = clamped(self.wrap_width.of(size[0]), 1, MAX_SIDE) if self.wrap_width else None
        padded_width = max(size[0] - 2 * padding, Fraction(1))
        text_size = self._estimate_size(max_width=wrap_width or padded_width)
        x, y = (
            _text_position(self.gravity[axis], offsets[axis], padding, text_length=text_size[axis], side=size[axis])
            for axis in (0, 1)
        )
        width = _distance(wrap_width) if wrap_width else None
        return [replace(self.text, at=(x, y), pad=_distance(padding), width=width)]

    def _padding(self, offsets: list[Fraction]) -> Fraction:
        """Returns the smallest offset that is measured from an edge, or 0 if there is none."""
        from_edges = [offset for offset, anchor in zip(offsets, self.gravity, strict=True) if anchor in EDGE_ANCHORS]
        return max(Fraction(0), min(from_edges, default=Fraction(0)))

    def _estimate_size(self, max_width: Fraction) -> tuple[Fraction, Fraction]:
        """Returns about how wide and high the text is, if its lines wrap at `max_width`."""
        font_size = Fraction(self.text.size.amount)
        line_widths = [max(1, len(line)) * font_size * _LETTER_WIDTH for line in self.text.text.split("\n")]
        rows = sum(math.ceil(width / max_width) for width in line_widths)
        return min(max(line_widths), max_width), rows * font_size * _LINE_HEIGHT


def _text_position(anchor: Decimal, offset: Fraction, padding: Fraction, text_length: Fraction, side: int) -> Decimal:
    """Returns the position of a text's centre along one axis, from 0 to 1."""
    if anchor not in EDGE_ANCHORS:
        shift = offset
    elif offset <= padding:
        shift = Fraction(0)  # the padding already keeps that distance
    else:
        shift = offset + text_length / 2
    if anchor == 1:
        shift = -shift  # from the right or bottom edge, the offset points inwards
    return thousandths(clamped(Fraction(anchor) + shift / side, 0, 1))


def _distance(pixels: Fraction) -> Distance:
    return Distance(Decimal(min(round(pixels), MAX_SIDE)))
