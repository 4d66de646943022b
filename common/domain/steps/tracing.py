"""Follows a rectangle of a picture through the steps that cut, scale, turn and pad it.

A *span* is a start and an end along one side, in pixels. A *box* is a rectangle as two spans:
`[(left, right), (top, bottom)]`. A *move* is a step with the picture's size before and after it, which is enough to
tell where the step takes a box. For example, `resize:50` takes `[(20, 40), (0, 10)]` of a picture that is 100 pixels
wide to `[(10, 20), (0, 5)]`.
"""

from collections.abc import Iterable, Sequence
from fractions import Fraction
from typing import NamedTuple

from common.domain.steps import Corners, Crop, Dpi, Fit, Flip, Margin, Mirror, Pad, Resize, Rotate, Step, Trim
from common.domain.steps.arguments import CENTER, Point
from common.formats import Size

Span = tuple[Fraction | int, Fraction | int]
Box = Sequence[Span]


class Move(NamedTuple):
    """A step, with the picture's size before and after it."""

    step: Step
    before: Size
    after: Size

    @property
    def is_known(self) -> bool:
        """Whether sizes alone tell where the step takes each part of the picture. If not, only the worker knows."""
        if isinstance(self.step, Trim | Dpi):
            return False
        if isinstance(self.step, Resize) and self.step.crops_by_content:
            # The search for a subject decides nothing if the whole picture is kept. `fill:face` may always zoom in.
            return not (self.step.zoom or self.cuts)
        return True

    @property
    def cuts(self) -> bool:
        """Whether the step's `_window` leaves out a part of the picture. A trim doesn't count."""
        return any(start > 0 or end < side for (start, end), side in zip(self._window, self.before, strict=True))

    def forward(self, box: Box) -> Box:
        """Returns where a box lies after the step, clipped to the result."""
        if isinstance(self.step, Rotate):
            return _turned(box, self.before, self.step.degrees)
        return overlap(self._mapped(box, self._window, whole(self.after)), whole(self.after))

    def back(self, box: Box) -> Box:
        """Returns where a box of the result lay before the step, clipped to the picture."""
        if isinstance(self.step, Rotate):
            return _turned(box, self.after, 360 - self.step.degrees)
        return overlap(self._mapped(box, whole(self.after), self._window), whole(self.before))

    @property
    def _window(self) -> Box:
        """The box of the picture that the result shows. With padding, it reaches beyond the picture's edges.

        For example, `margin:10` on a picture of 100 × 50 has the window `[(-10, 110), (-10, 60)]`.
        """
        step = self.step
        match step:
            case Crop():
                return box_of(step)
            case Pad():
                left, top = step.offset(self.before)
                return _padded_window(left, top, self.after)
            case Margin():
                return _padded_window(step.left, step.top, self.after)
            case Resize(fit=Fit.FILL):
                return _filled_window(step.focus or CENTER, self.before, self.after)
        return whole(self.before)

    def _mapped(self, box: Box, old_frame: Box, new_frame: Box) -> Box:
        """Returns the box after `old_frame` is stretched onto `new_frame`, and mirrored or flipped by the step."""
        across, down = zip(box, old_frame, new_frame, strict=True)
        return [
            _mapped_span(*across, is_reversed=isinstance(self.step, Mirror)),
            _mapped_span(*down, is_reversed=isinstance(self.step, Flip)),
        ]


def moves_of(sizes: Iterable[tuple[Step, Size]], size: Size) -> list[Move]:
    """Returns the moves for the steps that `Processing.sizes` yields. `size` is the size before the first step."""
    moves = []
    before = size
    for step, after in sizes:
        moves.append(Move(step, before, after))
        before = after
    return moves


def traced_back(box: Box, moves: Sequence[Move]) -> Box:
    """Returns where a box of the result lay before all these moves."""
    for move in reversed(moves):
        box = move.back(box)
    return box


def visible_box(moves: Sequence[Move], size: Size, inset: tuple[int, int]) -> Box:
    """Returns the box of the result that shows the original, and no padding.

    `size` is the original's. `inset` says how far the box keeps from the edges of a picture with rounded corners:
    across and down, in tenths of the largest radius.
    """
    box = whole(size)
    for move in moves:
        box = move.forward(box)
        if isinstance(move.step, Corners):
            box = overlap(box, _inside_corners(move.step, move.after, inset))
    return box


def whole(size: Size) -> Box:
    """Returns the box of a whole picture."""
    return [(0, size[0]), (0, size[1])]


def box_of(area: Crop) -> Box:
    return [(area.x, area.x + area.width), (area.y, area.y + area.height)]


def is_empty(box: Box) -> bool:
    return any(start >= end for start, end in box)


def overlap(one: Box, other: Box) -> Box:
    """Returns the part that both boxes share, which may be empty."""
    return [
        (max(start, other_start), min(end, other_end))
        for (start, end), (other_start, other_end) in zip(one, other, strict=True)
    ]


def around(middle: Fraction, length: Fraction | int, within: Span) -> Span:
    """Returns the span of this length that lies within another, with its middle as near to `middle` as possible.

    For example, the length 40 around 90 within (0, 100) gives (60, 100).
    """
    low, high = within
    start = max(low, min(middle - Fraction(length, 2), high - length))
    return start, start + length


def _padded_window(left: int, top: int, canvas: Size) -> Box:
    """Returns the canvas as a box in the coordinates of the picture, which lies at `left` and `top` on it."""
    width, height = canvas
    return [(-left, width - left), (-top, height - top)]


def _filled_window(focus: Point, before: Size, after: Size) -> Box:
    """Returns the box that `fill` keeps: the largest with the result's shape, as near to the focus as possible."""
    width, height = before
    new_width, new_height = after
    focus_x, focus_y = focus
    scale = min(Fraction(width, new_width), Fraction(height, new_height))
    return [
        around(Fraction(focus_x) * width, new_width * scale, (0, width)),
        around(Fraction(focus_y) * height, new_height * scale, (0, height)),
    ]


def _inside_corners(corners: Corners, size: Size, inset: tuple[int, int]) -> Box:
    """Returns the picture's box without a strip along each edge. `visible_box` explains `inset`."""
    width, height = size
    radius = max(corners.radii_on(size))
    gap_x, gap_y = (Fraction(radius * tenths, 10) for tenths in inset)
    return [(gap_x, width - gap_x), (gap_y, height - gap_y)]


def _mapped_span(span: Span, old_frame: Span, new_frame: Span, *, is_reversed: bool) -> Span:
    """Stretches a span with its frame: (2, 4) in (0, 10) becomes (20, 40) in (0, 100), or (60, 80) if reversed."""
    old_start, old_end = old_frame
    new_start, new_end = new_frame
    scale = Fraction(new_end - new_start, old_end - old_start)
    start, end = ((edge - old_start) * scale for edge in span)
    if is_reversed:
        return new_end - end, new_end - start
    return new_start + start, new_start + end


def _turned(box: Box, size: Size, degrees: int) -> Box:
    """Returns where a box lies after its picture is turned clockwise by a multiple of 90 degrees."""
    width, height = size
    for _ in range(degrees // 90):
        (left, right), (top, bottom) = box
        box = [(height - bottom, height - top), (left, right)]
        width, height = height, width
    return box
