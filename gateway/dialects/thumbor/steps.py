"""Turns the layout and the filters of a thumbor URL into the steps for one picture.

thumbor trims, crops, resizes and flips, in this order. Then it runs the filters, in the order of the URL.

The *box* is the size that the URL asks for, such as `300x200`. By default the picture covers the box and is cropped to
it. With `fit-in`, the picture is only scaled. A side of the box is *open* if it is 0, as the height is in `300x0`.

The *manual crop* is an area such as `10x10:90x90`. The `Plan` collects the steps, and tracks the picture's size.
"""

import math
from typing import NamedTuple

from common.domain.processings.processing import Processing, parse
from common.domain.steps.arguments import MAX_SIDE
from common.formats import Format, Size
from gateway.dialects import Original
from gateway.dialects.thumbor.effects import apply_effect
from gateway.dialects.thumbor.filters import Colour, Filters
from gateway.dialects.thumbor.layout import Area, Layout, Position
from gateway.dialects.thumbor.plan import Plan

DEFAULT_QUALITY = 80
_CENTRE = (0.5, 0.5)


class Geometry(NamedTuple):
    """What a layout does to a picture, before the filters run."""

    crop: Area  # the manual crop
    size: Size  # after the resize
    crop_focus: Position | None  # the point that a crop to the box keeps; None if the picture is only scaled


class _FocalPoint(NamedTuple):
    """A point of the original, in pixels, that a crop should keep."""

    x: int
    y: int
    weight: int


def processing_for(layout: Layout, filters: Filters, original: Original) -> Processing:
    """Translates a URL's layout and filters into the processing of an original. Raises InvalidProcessing."""
    plan = Plan(original.size, is_trimmed=layout.trim is not None)
    crop = layout.crop_of(original.size)
    if crop.size != original.size:
        plan.add(f"crop:{crop.width}x{crop.height}+{crop.left}+{crop.top}")
    if layout.trim is not None:
        # thumbor measures the distance across all three channels, but the step measures it in each channel.
        plan.add(f"trim:{min(255, int(layout.trim / math.sqrt(3)))}")

    plan.box = _requested_box(plan, layout, filters, original)
    if layout.fits and plan.is_trimmed:
        _fit_trimmed(plan, layout)
    elif layout.fits:
        _fit(plan, layout, original)
    elif "stretch" in filters.switches:
        _resize_to_box(plan, "stretch")
    else:
        _resize_to_box(plan, f"fill:{_fill_position(layout, filters, original, crop)}")

    if layout.mirrors:
        plan.steps.append("mirror")
    if layout.flips:
        plan.steps.append("flip")
    for effect in filters.effects:
        apply_effect(plan, effect)
    return parse("|".join(plan.steps + _output_steps(filters, original, plan.background)))


def geometry_of(layout: Layout, filters: Filters, original: Original) -> Geometry:
    """Returns what a layout without a trim does to an original.

    Only a worker can find the part that `smart` keeps, so the centre is reported instead.
    """
    crop = layout.crop_of(original.size)
    plan = Plan(crop.size, is_trimmed=False)
    plan.box = _requested_box(plan, layout, filters, original)
    if layout.fits:
        _fit(plan, layout, original)
        return Geometry(crop, plan.size, crop_focus=None)
    if "stretch" in filters.switches:
        return Geometry(crop, _completed_box(plan), crop_focus=None)

    crop_focus = _focal_position(layout, filters, original, crop)
    if crop_focus is None and not layout.is_smart:
        crop_focus = layout.alignment
    return Geometry(crop, _completed_box(plan), crop_focus or _CENTRE)


def asks_to_enlarge(layout: Layout, filters: Filters) -> bool:
    """Returns whether the URL names a box that the picture must cover, or asks for `upscale`."""
    if "no_upscale" in filters.switches:
        return False
    has_both_sides = bool(layout.width and layout.height)
    covers_box = layout.is_full or not layout.fits
    return (has_both_sides and covers_box) or filters.has_effect("upscale")


def _requested_box(plan: Plan, layout: Layout, filters: Filters, original: Original) -> Size:
    """Returns the box in pixels. A side is 0 if the URL leaves it open."""
    own_width, own_height = (0, 0) if plan.is_trimmed else plan.size
    width = own_width if layout.width == "orig" else layout.width
    height = own_height if layout.height == "orig" else layout.height

    if "no_upscale" in filters.switches and not original.kind.is_drawn:
        # thumbor limits each side to the original's, even if the picture has been cropped.
        max_width, max_height = original.size
        return min(width, max_width), min(height, max_height)
    return width, height


def _completed_box(plan: Plan) -> Size:
    """Returns the box with both sides. An open side follows from the picture's shape."""
    width, height = plan.size
    box_width, box_height = plan.box
    if not box_width and not box_height:
        return plan.size
    if not box_width:
        return max(1, round(box_height * width / height)), box_height
    if not box_height:
        return box_width, max(1, round(box_width * height / width))
    return plan.box


def _resize_to_box(plan: Plan, mode: str) -> None:
    """Resizes the picture to the box. If the box has both sides, `mode` applies: `stretch` or `fill:POSITION`."""
    width, height = plan.box
    if width and height:
        plan.add(f"resize:{width}x{height}:{mode}")
        plan.is_trimmed = False  # the size is known again
    elif not plan.is_trimmed:
        plan.scale(*_completed_box(plan))
    elif width:
        plan.add(f"resize:{width}")
    elif height:
        plan.add(f"resize:x{height}")


def _fit(plan: Plan, layout: Layout, original: Original) -> None:
    """Scales the picture for `fit-in`, `adaptive-fit-in` or `full-fit-in`."""
    width, height = plan.size
    box_width, box_height = _completed_box(plan)
    orientations_differ = (width - height) * (box_width - box_height) < 0
    if layout.is_adaptive and orientations_differ:
        box_width, box_height = box_height, box_width
        _swap_box_sides(plan, layout)

    # A vector is sharp at any size, so it may always be enlarged.
    may_enlarge = layout.is_full or original.kind.is_drawn
    fits_already = width <= box_width and height <= box_height
    if fits_already and not may_enlarge:
        return

    # `fit-in` gives a wide picture the box's width. `full-fit-in` gives a tall picture the box's width.
    is_wide = width * box_height >= height * box_width
    is_tall = width * box_height <= height * box_width
    takes_box_width = is_tall if layout.is_full else is_wide
    if takes_box_width:
        plan.scale(box_width, _divide_half_up(height * box_width, width))
    else:
        plan.scale(_divide_half_up(width * box_height, height), box_height)
    _grow_box_to_picture(plan)


def _swap_box_sides(plan: Plan, layout: Layout) -> None:
    """Swaps the sides of the box that the filters see. `orig` then means the picture's other side."""
    width, height = plan.size
    box_width, box_height = plan.box
    turned_width = width if layout.height == "orig" else box_height
    turned_height = height if layout.width == "orig" else box_width
    plan.box = turned_width, turned_height


def _grow_box_to_picture(plan: Plan) -> None:
    """Widens the box to hold the scaled picture, so that a later `fill` filter doesn't crop the picture."""
    width, height = plan.size
    box_width, box_height = plan.box
    plan.box = max(box_width, width), max(box_height, height)


def _divide_half_up(dividend: int, divisor: int) -> int:
    return (2 * dividend + divisor) // (2 * divisor)


def _fit_trimmed(plan: Plan, layout: Layout) -> None:
    """Scales a picture of unknown size for `fit-in`."""
    width, height = (min(side, MAX_SIDE) for side in plan.box)
    if width and height:
        step = f"resize:{width}x{height}"
    elif width:
        step = f"resize:{width}"
    elif height:
        step = f"resize:x{height}"
    else:
        return
    plan.add(step if layout.is_full else f"{step}:down")


def _fill_position(layout: Layout, filters: Filters, original: Original, crop: Area) -> str:
    """Returns the position that a crop to the box keeps, as the `resize` step takes it."""
    focal = _focal_position(layout, filters, original, crop)
    if focal:
        x, y = focal
        return f"{x:.3f}x{y:.3f}"
    if layout.is_smart:
        return "auto"
    x, y = layout.alignment or _CENTRE
    return f"{x}x{y}"


def _focal_position(layout: Layout, filters: Filters, original: Original, crop: Area) -> Position | None:
    """Returns the point that a crop to the box should keep, in fractions of the manual crop, or None.

    The `focal` filters come first. Without them the image's stored focus applies, unless the URL has an alignment such
    as `left` and doesn't have `smart`.
    """
    points = [
        _FocalPoint(area.left + area.width // 2, area.top + area.height // 2, weight=area.width * area.height)
        for area in filters.focal
    ]
    if position := _mean_position(points, crop, original.size):
        return position

    follows_alignment = layout.alignment and not layout.is_smart
    if follows_alignment or not original.focus:
        return None

    focus_x, focus_y = original.focus
    width, height = original.size
    focus = _FocalPoint(int(focus_x * width), int(focus_y * height), weight=1)
    return _mean_position([focus], crop, original.size)


def _mean_position(points: list[_FocalPoint], crop: Area, original_size: Size) -> Position | None:
    """Returns the weighted mean of the points that the manual crop leaves, or None if it leaves none."""
    if crop.size != original_size:
        points = [point for point in points if crop.contains(point.x, point.y)]
    if not points:
        return None

    total_weight = sum(point.weight for point in points)
    mean_x = sum(point.x * point.weight for point in points) / total_weight
    mean_y = sum(point.y * point.weight for point in points) / total_weight
    x = min((mean_x - crop.left) / crop.width, 1)
    y = min((mean_y - crop.top) / crop.height, 1)
    return round(x, 3), round(y, 3)


def _output_steps(filters: Filters, original: Original, background: Colour | None) -> list[str]:
    steps = []
    if "cover" in filters.switches and original.frames > 1:
        steps.append("frame:1")
    if background:
        steps.append(f"background:{bytes(background).hex()}")
    if filters.format:
        steps.append(f"format:{filters.format}")
    elif original.kind is Format.TIFF:
        # Browsers don't show TIFF, so thumbor makes a PNG of it.
        steps.append("format:png")
    steps.append(f"quality:{filters.quality or DEFAULT_QUALITY}")
    if filters.max_bytes:
        steps.append(f"max-bytes:{filters.max_bytes}")
    return steps
