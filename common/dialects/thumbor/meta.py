"""The response to `meta`: the original, what the path asks to be done to it, and the size of the result."""

import math
from urllib.parse import quote, unquote

from common.dialects import Facts, Json, Original
from common.dialects.thumbor.filters import Filters
from common.dialects.thumbor.steps import Layout, geometry_of
from common.formats import Size


def write_meta(layout: Layout, filters: Filters, address: str, facts: Facts) -> Json:
    """Returns thumbor's JSON for `meta`.

    Raises InvalidProcessing.
    """
    area, size, position = geometry_of(layout, filters, Original(facts.kind, facts.size, facts.frames, facts.focus))
    current = area[2] - area[0], area[3] - area[1]
    operations = [_crop(*area)] if current != facts.size else []
    if position and round(current[0] / current[1], 2) != round(size[0] / size[1], 2):
        width, height = _largest(size, current)
        left = _start(position[0], width, current[0])
        top = _start(position[1], height, current[1])
        operations.append(_crop(left, top, left + width, top + height))
        current = width, height
    if current != size or layout.is_full:
        operations.append({"type": "resize", "width": size[0], "height": size[1]})
    operations += [
        {"type": name}
        for name, is_on in (("flip_horizontally", layout.mirrors), ("flip_vertically", layout.flips))
        if is_on
    ]
    # thumbor encodes all of an address but its slashes, also a port's colon.
    source = {
        "url": quote(unquote(address)),
        "width": facts.size[0],
        "height": facts.size[1],
        "frameCount": facts.frames,
    }
    target = dict(zip(("width", "height"), facts.result_size(), strict=True))
    return {"thumbor": {"source": source, "operations": operations, "target": target}}


def _crop(left: int, top: int, right: int, bottom: int) -> Json:
    return {"type": "crop", "left": left, "top": top, "right": right, "bottom": bottom}


def _largest(shape: Size, within: Size) -> Size:
    if shape[0] * within[1] > shape[1] * within[0]:
        return within[0], max(1, round(within[0] * shape[1] / shape[0]))
    return math.ceil(shape[0] * within[1] / shape[1]), within[1]


def _start(fraction: float, part: int, whole: int) -> int:
    return round(min(max(int(fraction * whole) - part / 2, 0), whole - part))
