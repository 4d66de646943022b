"""Lays a colour or a linear gradient over a picture, or under it."""

import math

import numpy as np
from PIL import Image

from common.domain.steps import Overlay
from common.domain.steps.overlay import KEEP_ALPHA, UNDER
from common.formats import Size
from worker.imaging.kernels import composited

# All rows at once would take four bytes a pixel, several times.
_ROWS_AT_ONCE = 64
# A gradient that starts where it stops is an edge.
_SHORTEST = 1e-6


def overlaid(image: Image.Image, step: Overlay) -> Image.Image:
    """Returns a picture in colour, or the same one if it has nothing to lay the colour under."""
    has_alpha = image.mode.endswith("A")
    colour = f"#{step.colour[:6]}"
    if step.blend == UNDER and not has_alpha:
        return image
    result = image.convert("RGBA" if has_alpha else "RGB")
    opacity = _opacity(step, image.size)
    if has_alpha and step.blend != KEEP_ALPHA:
        layer = Image.new("RGBA", image.size, colour)
        layer.putalpha(opacity)
        return composited(layer, result) if step.blend == UNDER else composited(result, layer)
    result.paste(colour, mask=opacity)
    if has_alpha:
        result.putalpha(image.getchannel("A"))
    return result


def _opacity(step: Overlay, size: Size) -> Image.Image:
    """As in CSS, the gradient's line is just long enough for two opposite corners to be its ends."""
    full = int(step.colour[6:], 16)
    if step.degrees is None:
        return Image.new("L", size, full)
    across = -math.sin(math.radians(step.degrees))
    down = math.cos(math.radians(step.degrees))
    length = abs(size[0] * across) + abs(size[1] * down)
    x, y = (
        (np.arange(side, dtype=np.float32) + 0.5 - side / 2) * (share / length)
        for side, share in zip(size, (across, down), strict=True)
    )
    mask = np.empty(size[::-1], np.uint8)
    span = float(step.stop - step.start) or _SHORTEST
    for top in range(0, size[1], _ROWS_AT_ONCE):
        along = (y[top : top + _ROWS_AT_ONCE, None] + x + (0.5 - float(step.start))) / span
        mask[top : top + _ROWS_AT_ONCE] = np.rint(np.clip(along, 0, 1) * full)
    return Image.fromarray(mask)
