"""Writes the response to `meta`: the original, the operations that the path asks for, and the size of the result."""

import math
from urllib.parse import quote, unquote

from common.formats import Size
from gateway.dialects import Facts, Json, Original
from gateway.dialects.thumbor.filters import Filters
from gateway.dialects.thumbor.layout import Area, Layout, Position
from gateway.dialects.thumbor.steps import geometry_of


def write_meta(layout: Layout, filters: Filters, address: str, facts: Facts) -> Json:
    """Returns thumbor's JSON for `meta`. Raises InvalidProcessing."""
    operations = _operations(layout, filters, Original(facts.kind, facts.size, facts.frames, facts.focus))

    width, height = facts.size
    # thumbor encodes everything in an address but its slashes, even the colon before a port.
    source = {"url": quote(unquote(address)), "width": width, "height": height, "frameCount": facts.frames}
    result_width, result_height = facts.result_size()
    target = {"width": result_width, "height": result_height}
    return {"thumbor": {"source": source, "operations": operations, "target": target}}


def _operations(layout: Layout, filters: Filters, original: Original) -> list[Json]:
    geometry = geometry_of(layout, filters, original)
    operations = []
    size = geometry.crop.size
    if size != original.size:
        operations.append(_crop_operation(geometry.crop))
    if geometry.crop_focus and _rounded_ratio(size) != _rounded_ratio(geometry.size):
        crop = _largest_crop(size, shape=geometry.size, focus=geometry.crop_focus)
        operations.append(_crop_operation(crop))
        size = crop.size
    if size != geometry.size or layout.is_full:
        width, height = geometry.size
        operations.append({"type": "resize", "width": width, "height": height})
    if layout.mirrors:
        operations.append({"type": "flip_horizontally"})
    if layout.flips:
        operations.append({"type": "flip_vertically"})
    return operations


def _crop_operation(area: Area) -> Json:
    return {"type": "crop", "left": area.left, "top": area.top, "right": area.right, "bottom": area.bottom}


def _rounded_ratio(size: Size) -> float:
    width, height = size
    return round(width / height, 2)


def _largest_crop(size: Size, *, shape: Size, focus: Position) -> Area:
    """Returns the largest area of a picture that has this shape, centred as near to `focus` as possible."""
    full_width, full_height = size
    shape_width, shape_height = shape
    if shape_width * full_height > shape_height * full_width:
        width, height = full_width, max(1, round(full_width * shape_height / shape_width))
    else:
        width, height = math.ceil(shape_width * full_height / shape_height), full_height

    x, y = focus
    left = _start(x, width, full_width)
    top = _start(y, height, full_height)
    return Area(left, top, left + width, top + height)


def _start(centre: float, part: int, whole: int) -> int:
    """Returns the pixels before a part that is centred on a fraction of the whole, but stays inside it."""
    start = int(centre * whole) - part / 2
    return round(min(max(start, 0), whole - part))
