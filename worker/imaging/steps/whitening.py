"""Draws the step `whiten`: divides a page by the light that falls on it."""

import numpy as np
from PIL import Image

from worker.imaging.steps.page_light import light_on

# The light is measured at the paper's brightest grain. Whatever has this share of it becomes white.
_WHITE_SHARE = 0.9
# The factors take four bytes for each pixel, so they are computed in strips of so many pixels.
_STRIP_PIXELS = 250_000


def whitened(image: Image.Image) -> Image.Image:
    """Takes and returns a picture as the functions of drawing.py do. Doesn't change alpha."""
    light = light_on(image)
    if light is None:
        return image
    factors = [Image.fromarray(255 / np.maximum(_WHITE_SHARE * channel, 1)) for channel in np.moveaxis(light, 2, 0)]

    result = Image.new(image.mode, image.size)
    rows = max(1, _STRIP_PIXELS // image.width)
    for top in range(0, image.height, rows):
        bottom = min(top + rows, image.height)
        result.paste(_brightened_strip(image, top, bottom, factors), (0, top))
    return result


def _brightened_strip(image: Image.Image, top: int, bottom: int, factors: list[Image.Image]) -> Image.Image:
    """`factors` has a small picture for each colour channel, which covers the whole image."""
    bands = list(image.crop((0, top, image.width, bottom)).split())
    for index, small in enumerate(factors):
        part = 0, top * small.height / image.height, small.width, bottom * small.height / image.height
        levels = np.asarray(bands[index]) * np.asarray(small.resize(bands[index].size, Image.Resampling.BILINEAR, part))
        bands[index] = Image.fromarray(np.minimum(levels + 0.5, 255).astype(np.uint8))
    return Image.merge(image.mode, bands)
