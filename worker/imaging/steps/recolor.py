"""Draws the step `recolor`.

The matrices of `sepia` and `hue` are those of CSS (W3C, Filter Effects Module Level 1).
"""

import math

import numpy as np
from numpy.typing import NDArray
from PIL import Image

from common.domain.steps import Recolor

# The shares of red, green and blue in BT.601 luma.
LUMA = (0.299, 0.587, 0.114)

_SAME = np.eye(3, 4)
_SEPIA = np.array([[0.393, 0.769, 0.189, 0], [0.349, 0.686, 0.168, 0], [0.272, 0.534, 0.131, 0]])
_HUE_GRAY = np.array([[0.213, 0.715, 0.072, 0]] * 3)
_HUE_SINE = np.array([[-0.213, -0.715, 0.928, 0], [0.143, 0.140, -0.283, 0], [-0.787, 0.715, 0.072, 0]])


def recolored(image: Image.Image, step: Recolor) -> Image.Image:
    """Takes and returns a picture as the functions of drawing.py do."""
    amount = float(step.amount)
    if step.is_neutral or (step.effect == "hue" and image.mode in ("L", "LA")):
        return image
    match step.effect:
        case "invert":
            return with_levels(image, [*range(255, -1, -1)])
        case "gamma":
            return with_levels(image, [round(255 * (level / 255) ** (1 / amount)) for level in range(256)])
        case "hue":
            angle = math.radians(amount)
            return with_matrix(image, _HUE_GRAY + math.cos(angle) * (_SAME - _HUE_GRAY) + math.sin(angle) * _HUE_SINE)
        case "sepia":
            full = _SEPIA
        case "duotone":
            dark, light = (np.array([*bytes.fromhex(colour)]) for colour in step.colours)
            full = np.column_stack((np.outer((light - dark) / 255, LUMA), dark))
    return with_matrix(image, _SAME + (full - _SAME) * amount / 100)


def with_levels(image: Image.Image, levels: list[int]) -> Image.Image:
    """Looks up each colour channel's value in 256 levels.

    Doesn't change alpha.
    """
    return image.point([level for band in image.getbands() for level in (range(256) if band == "A" else levels)])


def with_matrix(image: Image.Image, rows: NDArray[np.float64]) -> Image.Image:
    """Returns RGB or RGBA.

    `rows`: for each channel, what it takes from red, green and blue, and a constant.
    """
    colours = image if image.mode == "RGB" else image.convert("RGB")
    result = colours.convert("RGB", tuple(map(float, rows.flat)))
    if image.mode.endswith("A"):
        result.putalpha(image.getchannel("A"))
    return result
