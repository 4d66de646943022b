"""The limits on the sizes in an unsigned URL, which keep a visitor from asking for costly pictures.

- A *canvas* is the result of a pad or a margin. It may be somewhat larger than the original.
- *Free pixels* are the size up to which any picture may be enlarged. A URL gets up to a megapixel of them if it
  explicitly asks to enlarge, and otherwise none.
- *Listed widths* are a source's `widths`, in ascending order. If there are any, a result is scaled to one of them.

Each limit is expressed as a factor for the requested size: 1/2 means that the size must be halved.
"""

import math
from collections.abc import Sequence
from fractions import Fraction

from common.domain.steps import Step
from common.domain.steps.arguments import MAX_SIDE
from common.formats import Size
from gateway.dialects.scaled_steps import (
    ExactSize,
)

# A canvas may have this many times the original's pixels, and sides of this many times the original's longer side.
CANVAS_FACTOR = 2
# This many pixels cost little, however small the original is. A narrow logo needs them to be padded to a square.
CHEAP_CANVAS_PIXELS = 1_000_000
# An enlarged animation may have this many pixels in all its frames together.
CHEAP_ANIMATION_PIXELS = 20_000_000
# An SVG has no pixels that could bound a result, so it has a fixed limit.
MAX_VECTOR_SIDE = 2048

UNSCALED = Fraction(1)

Steps = tuple[Step, ...]
Widths = tuple[int, ...]


def max_canvas_scale(canvas: ExactSize, original_size: Size, free_pixels: int = 0) -> Fraction:
    """Returns the largest factor by which the canvas may be scaled."""
    max_pixels = max(CANVAS_FACTOR * original_size[0] * original_size[1], CHEAP_CANVAS_PIXELS)
    max_side = min(CANVAS_FACTOR * max(original_size), MAX_SIDE)
    by_pixels = Fraction(math.sqrt(max_pixels / (canvas[0] * canvas[1])))
    by_side = max_side / max(canvas)
    return max(min(by_side, by_pixels), max_free_scale(canvas, free_pixels))


def max_free_scale(size: ExactSize, free_pixels: int) -> Fraction:
    """Returns the largest factor that keeps the size within the free pixels, also after rounding."""
    width, height = size
    max_width = min(math.isqrt(int(free_pixels * width / height)), MAX_SIDE)
    max_height = min(math.isqrt(int(free_pixels * height / width)), MAX_SIDE)
    return min(max_width / width, max_height / height)


def scale_to_listed_width(width: int, exact_width: Fraction, widths: Widths) -> Fraction:
    """Returns the factor that takes a result to the next larger listed width, or else to the largest.

    With the widths 400 and 800, a result of 500 gets 800, and so does a result of 1000.
    """
    if not widths or width in widths:
        return UNSCALED
    listed = next((each for each in widths if each > width), widths[-1])
    return listed / exact_width


def has_step(steps: Sequence[Step], *kinds: type[Step]) -> bool:
    return any(isinstance(step, kinds) for step in steps)
