"""Finds what changes from one frame of an animation to the next.

A mask is a gray picture in which 255 means yes, and 0 no.
"""

from functools import reduce

from PIL import Image, ImageChops

from common.formats.header import Box

# No format has an empty frame.
ONE_PIXEL = (0, 0, 1, 1)
_TOO_SHORT_MS = 10
_INSTEAD_MS = 100


def shown_ms(duration_ms: int) -> int:
    """Returns how long browsers show a frame.

    They take a duration of 10 ms or less for 100 ms.
    """
    return _INSTEAD_MS if duration_ms <= _TOO_SHORT_MS else duration_ms


def changed_box(before: Image.Image, image: Image.Image) -> Box | None:
    """Returns the rectangle in which two pictures differ, or None if they are equal."""
    return ImageChops.subtract_modulo(before, image).getbbox(alpha_only=False)


def distance(one: Image.Image, other: Image.Image) -> Image.Image:
    """Returns a gray picture with each pixel's largest difference in any channel."""
    return reduce(ImageChops.lighter, ImageChops.difference(one, other).split())


def above(levels: Image.Image, level: int = 0) -> Image.Image:
    """Returns a mask of the pixels that are lighter than the level."""
    return levels.point([0] * (level + 1) + [255] * (255 - level))


def share(mask: Image.Image) -> float:
    """Returns how much of its area a mask covers, from 0 to 1."""
    return mask.histogram()[255] / (mask.width * mask.height)


def with_holes(image: Image.Image, mask: Image.Image) -> Image.Image | None:
    """Returns the pixels in the mask on a transparent ground, to be drawn over the frame before.

    Returns None if one of them isn't opaque, because the frame before would show through it.
    """
    layer = Image.new(image.mode.removesuffix("A") + "A", image.size)
    layer.paste(image.convert(layer.mode), mask=mask)
    return None if image.mode == layer.mode and changed_box(layer.getchannel("A"), mask) else layer
