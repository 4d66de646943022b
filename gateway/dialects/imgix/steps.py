"""Turns imgix's parameters into steps for one picture.

The order is fixed. The picture is cut to `rect`, trimmed, zoomed, resized, flipped, turned, filtered and padded, and
then gets its corners. The *box* is the width and the height that the URL asks for. The *focus* is the point that a
crop keeps, from (0, 0) at the top left to (1, 1) at the bottom right.

`fit` says how the picture gets into the box. The values in the second column never enlarge it:

    clip    max       fit inside the box
    crop    min       cover the box, and cut off the rest
    fill    fillmax   fit inside the box, and pad the rest
    scale             stretch to the box
"""

from dataclasses import dataclass, field
from decimal import Decimal
from fractions import Fraction
from typing import NamedTuple

from common.domain.steps import Corners, Crop, Fit, Margin, Pad, Resize, Rotate, Step, Trim
from common.domain.steps.arguments import CENTER, MAX_SIDE, Point, whole_pixels
from common.formats import Size
from gateway.dialects.values import Length, clamped, thousandths

CROPPING_FITS = ("crop", "min")
PADDING_FITS = ("fill", "fillmax")
SHRINK_ONLY_FITS = ("max", "min", "fillmax")


class Span(NamedTuple):
    """Where `rect` starts along one axis, and how long it is."""

    start: Length | Fraction  # a Fraction is the share of the free space before the span: 1/2 for `center`
    length: Length

    def within(self, side: int) -> tuple[int, int]:
        """Returns the start and the length in pixels, moved inside the side."""
        length = min(whole_pixels(self.length.of(side)), side)
        free_space = side - length
        start = self.start.of(side) if isinstance(self.start, Length) else self.start * free_space
        return min(max(int(start), 0), free_space), length


class Edges(NamedTuple):
    """The parameters that trim, pad or limit the picture. Lengths are in pixels, before `dpr`."""

    trim: Trim | None
    padding: tuple[Fraction, ...]  # top, right, bottom and left
    max_width: Fraction | None
    max_height: Fraction | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The parameters that cut, size, turn, filter and pad a picture."""

    rect: tuple[Span, Span] | None  # horizontal and vertical
    width: Length | None
    height: Length | None
    dpr: Fraction  # the device pixel ratio, which multiplies lengths in pixels
    ratio: Fraction | None  # `ar`, as width to height
    fit: str
    position: Point | None  # the point that a crop keeps, if the URL names one
    detects_subject: bool  # the worker chooses the point, whatever `position` is
    face_zoom: Decimal | None  # `facepad`, only with `fit=facearea`
    zoom: Fraction  # `fp-z`: 2 shows half of each side, around the focus
    flips: tuple[Step, ...]
    degrees: int  # clockwise
    pivots: bool  # a quarter turn swaps the result's sides; otherwise the turned picture is cropped to the old shape
    filters: tuple[Step, ...]
    radii: tuple[Length, ...]  # one for each corner, or none
    edges: Edges

    @property
    def is_quarter_turn(self) -> bool:
        return self.degrees % 180 != 0

    @property
    def has_max_size(self) -> bool:
        """Whether `max-w` or `max-h` applies. They count only with `fit=crop`."""
        return self.fit == "crop" and bool(self.edges.max_width or self.edges.max_height)

    @property
    def needs_size(self) -> bool:
        """Whether there are steps that depend on the size of the picture."""
        has_box = self.width or self.height or self.ratio or self.has_max_size
        is_cut = self.rect or self.zoom > 1
        return bool(has_box or is_cut or self.is_quarter_turn or self.radii)

    @property
    def enlarges(self) -> bool:
        """Whether the URL names a size, and a fill, crop or scale that enlarges the picture to it."""
        return self.fit in ("crop", "fill", "scale") and bool(self.width or self.height)

    @property
    def works_after_trim(self) -> bool:
        """Whether the steps can be made without knowing the picture's size.

        A trim needs this, because only the worker learns what size the trim leaves. `w=400&h=300` works after a trim,
        but `w=0.5` doesn't.
        """
        if self.zoom > 1 or (self.is_quarter_turn and not self.pivots):
            return False
        sides = [side for side in (self.width, self.height) if side]
        if any(length.is_relative or length.number * self.dpr > MAX_SIDE for length in (*sides, *self.radii)):
            return False

        knows_both_sides = len(sides) == 2 or bool(sides and self.ratio)
        needs_both_sides = self.ratio or self.has_max_size or (sides and self.fit == "fillmax")
        return knows_both_sides or not needs_both_sides


class _Box(NamedTuple):
    """The box in pixels. A side is None if the URL leaves it open."""

    width: int | None
    height: int | None

    @property
    def has_a_side(self) -> bool:
        return bool(self.width or self.height)

    @property
    def has_both_sides(self) -> bool:
        return bool(self.width and self.height)


@dataclass(slots=True)
class _Plan:
    """The steps so far, and the picture's size and focus after them."""

    size: Size
    focus: Point | None
    steps: list[Step] = field(default_factory=list)

    def add(self, step: Step) -> None:
        self.steps.append(step)
        self.size = step.size_after(self.size)

    def crop(self, horizontal: Span, vertical: Span) -> None:
        """Cuts out a part. A focus outside the part moves to the nearest point inside it."""
        full_width, full_height = self.size
        x, width = horizontal.within(full_width)
        y, height = vertical.within(full_height)
        self.steps.append(Crop(width=width, height=height, x=x, y=y))
        self.size = width, height

        if self.focus:
            focus_x, focus_y = self.focus
            moved_x = (Fraction(focus_x) * full_width - x) / width
            moved_y = (Fraction(focus_y) * full_height - y) / height
            self.focus = thousandths(clamped(moved_x, 0, 1)), thousandths(clamped(moved_y, 0, 1))


def steps_for(layout: Layout, size: Size, focus: Point | None) -> list[Step]:
    """Returns the steps for a picture of this size. The picture's stored `focus` counts if the URL names none."""
    plan = _Plan(size, focus)
    if layout.rect:
        plan.crop(*layout.rect)
    if layout.edges.trim:
        # `plan.size` is wrong from here on, but `works_after_trim` has made sure that no step depends on it.
        plan.steps.append(layout.edges.trim)
    plan.focus = layout.position or plan.focus or CENTER

    margin = _margin(layout)
    box = _box_inside_margin(layout, plan.size, margin)
    if layout.zoom > 1:
        if not box.has_a_side:
            box = _Box(*plan.size)  # the zoomed part is enlarged to the picture's size
        _crop_for_zoom(plan, plan.focus, layout.zoom)
    resize = _resize(layout, plan, box)
    if resize:
        plan.add(resize)

    plan.steps += layout.flips
    if layout.degrees:
        plan.add(Rotate(degrees=layout.degrees))
    plan.steps += layout.filters

    if layout.fit in PADDING_FITS and box.width and box.height:
        plan.steps.append(Pad(width=box.width, height=box.height))
        plan.size = box.width, box.height
    if margin:
        plan.add(margin)
    if layout.radii:
        plan.steps.append(_corners(layout, plan.size))
    return plan.steps


def _margin(layout: Layout) -> Margin | None:
    top, right, bottom, left = (min(round(side * layout.dpr), MAX_SIDE) for side in layout.edges.padding)
    if not any((top, right, bottom, left)):
        return None
    return Margin(top=top, right=right, bottom=bottom, left=left)


def _box_inside_margin(layout: Layout, size: Size, margin: Margin | None) -> _Box:
    """Returns the room for the picture itself. The margin lies inside the box, so `w=400&pad=10` leaves 380."""
    if layout.is_quarter_turn and layout.pivots:
        size = size[::-1]
    box = _requested_box(layout, size)
    if layout.has_max_size:
        box = _limit_to_max_size(layout, size, box)
    if not margin:
        return box

    width = max(1, box.width - margin.left - margin.right) if box.width else None
    height = max(1, box.height - margin.top - margin.bottom) if box.height else None
    return _Box(width, height)


def _requested_box(layout: Layout, size: Size) -> _Box:
    """Returns the box that `w`, `h`, `ar` and `dpr` ask for."""
    picture_width, picture_height = size
    width = layout.width.of(picture_width) * layout.dpr if layout.width else None
    height = layout.height.of(picture_height) * layout.dpr if layout.height else None
    if layout.ratio:
        width = _width_for_ratio(layout.ratio, width, height, size, is_padded=layout.fit in PADDING_FITS)
        height = width / layout.ratio
    box = _Box(whole_pixels(width) if width else None, whole_pixels(height) if height else None)

    # `fillmax` pads where it would have to enlarge, so it needs both sides of the canvas.
    exceeds_picture = (box.width or 0) > picture_width or (box.height or 0) > picture_height
    if layout.fit == "fillmax" and exceeds_picture and not box.has_both_sides:
        return _Box(*Resize(width=box.width, height=box.height).size_after(size))
    return box


def _width_for_ratio(
    ratio: Fraction, width: Fraction | None, height: Fraction | None, size: Size, *, is_padded: bool
) -> Fraction:
    """Returns the width of a box with this ratio. If the URL names both sides, the box fits inside them."""
    if width and height:
        return min(width, height * ratio)
    if width:
        return width
    if height:
        return height * ratio
    # A padded picture gets the smallest box around it, and a cropped picture the largest box within it.
    widths = (Fraction(size[0]), size[1] * ratio)
    return max(widths) if is_padded else min(widths)


def _limit_to_max_size(layout: Layout, size: Size, box: _Box) -> _Box:
    """Shortens a side that would exceed `max-w` or `max-h`. The other side stays, so the picture is cropped."""
    uncapped = Resize(width=box.width, height=box.height, fit=Fit.FILL).size_after(size) if box.has_a_side else size
    width, height = uncapped
    if layout.edges.max_width:
        width = min(width, whole_pixels(layout.edges.max_width * layout.dpr))
    if layout.edges.max_height:
        height = min(height, whole_pixels(layout.edges.max_height * layout.dpr))
    return box if (width, height) == uncapped else _Box(width, height)


def _crop_for_zoom(plan: _Plan, centre: Point, zoom: Fraction) -> None:
    """Cuts out the part around `centre` whose sides are `zoom` times shorter than the picture's."""
    spans = []
    for side, fraction in zip(plan.size, centre, strict=True):
        length = side / zoom
        start = Fraction(fraction) * side - length / 2
        spans.append(Span(Length(start), Length(length)))
    plan.crop(*spans)


def _resize(layout: Layout, plan: _Plan, box: _Box) -> Resize | None:
    """Returns the resize. It runs before the picture is turned, but the box describes the turned result."""
    focus = None if layout.detects_subject else plan.focus
    if not layout.is_quarter_turn:
        return _resize_to(box, layout, focus)
    if layout.pivots:
        return _resize_to(_Box(width=box.height, height=box.width), layout, focus)

    # Without a pivot, a 400 x 300 result stays 400 x 300 when it is turned. So fill 300 x 400 before the turn.
    unturned = _resize_to(box, layout, focus)
    result_width, result_height = unturned.size_after(plan.size) if unturned else plan.size
    fill_focus = focus if layout.fit in CROPPING_FITS else CENTER
    return Resize(width=result_height, height=result_width, fit=Fit.FILL, focus=fill_focus, zoom=layout.face_zoom)


def _resize_to(box: _Box, layout: Layout, focus: Point | None) -> Resize | None:
    """Returns the resize that `fit` asks for, or None if the URL names no size."""
    if not box.has_a_side:
        return None
    width, height = box
    down = layout.fit in SHRINK_ONLY_FITS
    if box.has_both_sides and layout.fit in CROPPING_FITS:
        return Resize(width=width, height=height, fit=Fit.FILL, focus=focus, zoom=layout.face_zoom, down=down)
    if box.has_both_sides and layout.fit == "scale":
        return Resize(width=width, height=height, fit=Fit.STRETCH)
    return Resize(width=width, height=height, down=down)


def _corners(layout: Layout, size: Size) -> Corners:
    """Returns the rounded corners. A relative radius is a fraction of the shorter side."""
    shorter_side = min(size)
    radii = []
    for radius in layout.radii:
        pixels = radius.of(shorter_side) if radius.is_relative else radius.number * layout.dpr
        radii.append(min(round(pixels), shorter_side // 2, MAX_SIDE))
    return Corners(radii=tuple(radii))
