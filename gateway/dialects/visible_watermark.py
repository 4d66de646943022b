"""Keeps a watermark on the visible picture, so that a URL's steps can't get rid of it.

The *visible picture* is the part of a result that shows the original. Padding and rounded corners aren't part of it.
For example, `pad:4000x4000` would leave a watermark in the corner far from a small photo, where anybody could cut it
off. Such a watermark is moved onto the photo, and made smaller if it must be.

If no place is sure to show, the URL is refused with SignatureNeeded: only the owner may ask for such steps.

A *mark* is a `watermark` step, and `mark_size` the size of the image that it draws. steps/tracing.py explains *boxes*
and *moves*.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from fractions import Fraction
from typing import NamedTuple

from common.domain.processings.processing import Processing
from common.domain.steps import Corners, Crop, Fit, Margin, Pad, Redact, Resize, Step, Trim, Watermark
from common.domain.steps.placement import MAX_MARK_SIDE, Align, Extent, Place, Placement
from common.domain.steps.tracing import (
    Box,
    Move,
    Span,
    around,
    box_of,
    is_empty,
    moves_of,
    overlap,
    traced_back,
    visible_box,
    whole,
)
from common.errors import SignatureNeeded
from common.formats import Size

# A watermark stays where it is if this much of it lies on the visible picture.
_MIN_VISIBLE_SHARE = Fraction(1, 2)
# If a watermark's size is unknown, it must be visible at each of these sizes.
_TYPICAL_MARK_SIZES = (32, 32), (64, 8)
# Rectangles that lie wholly within rounded corners, from the squarest on. Each is given by its distance from the edges,
# across and down, in tenths of the radius.
_INSETS = (3, 3), (6, 1), (1, 6), (10, 0), (0, 10)
# With a trim, an offset in pixels is kept only if it is at most this part of the untrimmed side.
_MAX_EDGE_DISTANCE = Fraction(1, 10)


class _SizedSteps(NamedTuple):
    """The steps that a watermark is added to, with the picture's sizes along the way."""

    steps: Sequence[Step]
    moves: list[Move]
    original_size: Size

    def size_before(self, index: int) -> Size:
        return self.moves[index - 1].after if index else self.original_size

    def with_mark(self, index: int, mark: Watermark) -> list[Step]:
        return [*self.steps[:index], mark, *self.steps[index:]]


def with_visible_mark(
    steps: Sequence[Step], mark: Watermark, mark_size: Size | None, size: Size, at: int | None = None
) -> list[Step]:
    """Returns the steps with the watermark, which is moved and made smaller if it would miss the visible picture.

    Args:
        mark_size: The size of the watermark's image, if that is known.
        size: The original's size.
        at: The watermark's index among the steps. By default, it comes before the final padding.

    Raises SignatureNeeded if the watermark can't be kept visible.
    """
    sized_steps = _SizedSteps(steps, moves_of(Processing(steps=tuple(steps)).sizes(size), size), size)
    if at is None:
        at = _final_padding_index(steps)
    # A trim or a crop by content may keep only the padding, or any part of the photo, so no place would be safe.
    if not all(move.is_known for move in sized_steps.moves[_first_padding_index(steps) :]):
        raise SignatureNeeded(["a crop after a pad"])

    if any(isinstance(step, Trim) for step in steps):
        return _with_mark_on_trimmed(sized_steps, mark, mark_size, at)
    if _is_mark_visible(sized_steps, mark, mark_size, at):
        return sized_steps.with_mark(at, mark)
    visible = _visible_part(sized_steps)
    if visible is None:  # the result shows nothing that a watermark could protect
        return sized_steps.with_mark(at, mark)
    placement = _placement_inside(mark, mark_size, sized_steps.size_before(len(steps)), visible)
    return [*steps, replace(mark, placement=placement)]


def _with_mark_on_trimmed(sized_steps: _SizedSteps, mark: Watermark, mark_size: Size | None, at: int) -> list[Step]:
    """Adds the watermark to steps that include a trim.

    Only the worker learns the trimmed size, so the watermark's place must suit a picture of any size. The requested
    place is kept if it does. Otherwise the watermark goes to the nearest edges, before any padding is added.
    """
    padding_index = _first_padding_index(sized_steps.steps)
    if any(map(may_cut, sized_steps.steps[padding_index:])):
        raise SignatureNeeded(["a crop after a pad"])

    is_cut_later = any(map(may_cut, sized_steps.steps[at:]))
    suits_any_size = at <= padding_index and not is_cut_later and _is_near_edges(mark, sized_steps.size_before(at))
    if suits_any_size and _is_mark_visible(sized_steps, mark, mark_size, at):
        return sized_steps.with_mark(at, _with_relative_offsets(mark, sized_steps.size_before(at)))
    has_round_corners = any(isinstance(step, Corners) for step in sized_steps.steps)
    return sized_steps.with_mark(
        padding_index,
        _placed_for_any_size(
            mark, mark_size, sized_steps.size_before(padding_index), has_round_corners=has_round_corners
        ),
    )


def _first_padding_index(steps: Sequence[Step]) -> int:
    """Returns the index of the first `pad` or `margin`, or the number of steps if there is none."""
    return next((index for index, step in enumerate(steps) if isinstance(step, Pad | Margin)), len(steps))


def _final_padding_index(steps: Sequence[Step]) -> int:
    """Returns the index of the first `pad` or `margin` after the last crop, or the number of steps if there is none."""
    after_crops = max((index + 1 for index, step in enumerate(steps) if isinstance(step, Crop)), default=0)
    return after_crops + _first_padding_index(steps[after_crops:])


def _visible_part(sized_steps: _SizedSteps) -> Box | None:
    """Returns a rectangle of the result that shows the original, or None if the result is only padding.

    Raises SignatureNeeded if all that is visible lies in a rounded corner.
    """
    for inset in _INSETS:
        box = visible_box(sized_steps.moves, sized_steps.original_size, inset)
        if not is_empty(box):
            return box
    if not is_empty(visible_box(sized_steps.moves, sized_steps.original_size, (0, 0))):
        raise SignatureNeeded(["a crop of a rounded corner"])
    return None


def may_cut(step: Step) -> bool:
    return isinstance(step, Crop | Trim) or (isinstance(step, Resize) and step.fit is Fit.FILL)


def _is_near_edges(mark: Watermark, size: Size) -> bool:
    """Whether the watermark's offsets in pixels are small enough to keep after a trim."""
    if mark.placement is None:
        return True
    offsets = mark.placement.x.offset, mark.placement.y.offset
    return all(
        offset.is_percent or abs(offset.of(side)) <= side * _MAX_EDGE_DISTANCE
        for offset, side in zip(offsets, size, strict=True)
    )


def _with_relative_offsets(mark: Watermark, size: Size) -> Watermark:
    """Returns the watermark with offsets that shrink with the picture, because a trim may leave it at any size."""
    if mark.placement is None:
        return mark
    width, height = size
    x = _relative_place(mark.placement.x, width)
    y = _relative_place(mark.placement.y, height)
    return replace(mark, placement=mark.placement._replace(x=x, y=y))


def _relative_place(place: Place, side: int) -> Place:
    if place.offset.is_percent or place.align in (Align.TILE, Align.SPREAD):
        return place
    return Place(place.align, Extent.percent(100 * place.offset.of(side) / side))


def _mark_box(mark: Watermark, mark_size: Size, size: Size) -> Box:
    """Returns where the watermark, or the middle one of its copies, lies on a picture of that size."""
    box_width, box_height = mark.box(size)
    width, height = Resize(width=box_width, height=box_height, down=not mark.enlarges).size_after(mark_size)
    if mark.placement:
        lefts, tops = mark.placement.starts(size, (width, height))
        left = _most_central(lefts, width, size[0])
        top = _most_central(tops, height, size[1])
    else:
        left, top = mark.corner(size, (width, height))
    return [(left, left + width), (top, top + height)]


def _most_central(starts: range, length: int, side: int) -> int:
    """Returns the start of the copy whose middle is nearest to the middle of the side."""
    return min(starts, key=lambda start: abs(2 * start + length - side))


def _is_mark_visible(sized_steps: _SizedSteps, mark: Watermark, mark_size: Size | None, at: int) -> bool:
    """Whether enough of the watermark is sure to show, if it is drawn before the step with the index `at`."""
    if not all(move.is_known for move in sized_steps.moves[at:]):
        return False
    mark_sizes = [mark_size] if mark_size else _TYPICAL_MARK_SIZES
    return all(
        _is_box_mostly_visible(sized_steps, _mark_box(mark, each, sized_steps.size_before(at)), at)
        for each in mark_sizes
    )


def _is_box_mostly_visible(sized_steps: _SizedSteps, box: Box, at: int) -> bool:
    """Whether enough of the box lies on the visible picture, and outside the areas that later steps redact."""
    later_moves = sized_steps.moves[at:]
    redacted_share = Fraction(0)
    for index, move in enumerate(later_moves):
        if isinstance(move.step, Redact) and move.step.area:
            redacted_share += _covered_share(box, traced_back(box_of(move.step.area), later_moves[:index]))

    for inset in _INSETS:
        visible = traced_back(visible_box(sized_steps.moves, sized_steps.original_size, inset), later_moves)
        if _covered_share(box, visible) - redacted_share >= _MIN_VISIBLE_SHARE:
            return True
    return False


def _covered_share(box: Box, cover: Box) -> Fraction:
    return Fraction(_area(overlap(box, cover)), _area(box))


def _area(box: Box) -> Fraction | int:
    (left, right), (top, bottom) = box
    return max(0, right - left) * max(0, bottom - top)


def _placement_inside(mark: Watermark, mark_size: Size | None, size: Size, visible: Box) -> Placement:
    """Returns the placement within the `visible` box that is nearest to where the watermark would have been."""
    requested_box = _mark_box(mark, mark_size or _TYPICAL_MARK_SIZES[0], size)
    (left, right), (top, bottom) = requested_box
    # A watermark of unknown size may fill its box.
    width, height = (int(right - left), int(bottom - top)) if mark_size else mark.box(size)
    x, fitted_width = _fit_along_side(Fraction(left + right, 2), width, visible[0], size[0])
    y, fitted_height = _fit_along_side(Fraction(top + bottom, 2), height, visible[1], size[1])
    return Placement(x, y, fitted_width, fitted_height, down=not mark.enlarges)


def _fit_along_side(middle: Fraction, length: int, visible: Span, side: int) -> tuple[Place, Extent]:
    """Returns the watermark's place and length within the visible span, as near to its old `middle` as possible.

    For example, on a side of 1000 pixels of which 400 to 600 are visible, a watermark of length 100 around 950 moves
    to 500 to 600. That is written as 400 pixels from the end.
    """
    low, high = visible
    # The span is rounded to whole pixels, and keeps at least one.
    first = min(round(low), math.floor(Fraction(low + high, 2)))
    last = max(round(high), first + 1)
    length = min(length, last - first, MAX_MARK_SIDE)
    start = int(around(middle, length, (first, last))[0])

    # The drawn watermark may be shorter than `length`. The alignment decides which way it then shifts, so it follows
    # the third of the side that the watermark was in.
    if 3 * middle < side:
        place = Place(Align.START, Extent.pixels(start))
    elif 3 * middle < 2 * side:
        place = Place(Align.MIDDLE, Extent.pixels(start - (side - length) // 2))
    else:
        place = Place(Align.END, Extent.pixels(side - length - start))
    return place, Extent.pixels(length)


def _placed_for_any_size(mark: Watermark, mark_size: Size | None, size: Size, *, has_round_corners: bool) -> Watermark:
    """Returns the watermark without offsets and with a size in percent, so that it shows on a picture of any size.

    It lies at the nearest edges, or in the middle if the picture has rounded corners.
    """
    if mark.placement is None and not has_round_corners:  # a plain position is relative already
        return mark
    nearest = _placement_inside(mark, mark_size, size, whole(size))
    width, height = nearest.box(size)
    placement = Placement(
        x=Place(Align.MIDDLE if has_round_corners else nearest.x.align),
        y=Place(Align.MIDDLE if has_round_corners else nearest.y.align),
        width=Extent.percent(100 * width / size[0]),
        height=Extent.percent(100 * height / size[1]),
        down=nearest.down,
    )
    return replace(mark, placement=placement)
