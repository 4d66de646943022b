"""What a page shows while a picture loads: its mean colour, and a ThumbHash.

A ThumbHash describes a blurred picture in about 25 bytes.

Source of the format, and of the numbers here: https://github.com/evanw/thumbhash
"""

from base64 import b64encode
from functools import lru_cache
from itertools import zip_longest
from typing import Any

import numpy as np
from PIL import Image

from common.formats import Size
from worker.imaging.decoding.colour import p3_to_srgb

# The format is made for pictures of up to so many pixels a side.
_LARGEST = 100
# Of a larger picture, only so many columns and rows count: reading all of it would take longer than everything else
# here. It is a prime, so that the chosen ones don't keep step with a regular pattern.
_CHOSEN = 199
# So many pixels a side then give the same hash as more.
_ENOUGH = 50
# What rounding errors leave of a wave that isn't there.
_NOTHING = 1e-9


def placeholder_of(image: Image.Image, background: str | None = None, *, is_p3: bool = False) -> tuple[str, str]:
    """Returns the mean colour as `#rrggbb`, and the ThumbHash in base64.

    `background`: the colour under transparent parts, as RRGGBB; by default they stay transparent. `is_p3`: the picture
    is in Display P3. The background and the placeholder are always in sRGB.
    """
    small = p3_to_srgb(_small(image)) if is_p3 else _small(image)
    if small.mode == "LA":
        small = small.convert("RGBA")
    levels = np.frombuffer(small.tobytes(), np.uint8).reshape(small.height, small.width, -1)
    planes: Any = np.ascontiguousarray(levels.transpose(2, 0, 1), np.float64) / 255
    colours = planes[:3]
    alpha = planes[3:]
    if not alpha.size or alpha.min() == 1:
        mean = _mean(colours)
        alpha = None
    elif background is not None:
        colours = _over(np.frombuffer(bytes.fromhex(background), np.uint8) / 255, colours, alpha)
        mean = _mean(colours)
        alpha = None
    else:
        mean = (colours * alpha).sum((1, 2)) / (alpha.sum() or 1)
        colours = _over(mean, colours, alpha)
        alpha = alpha[0]
    color = bytes(_rounded(255, level) for level in mean.tolist()) * (3 // len(mean))
    return f"#{color.hex()}", b64encode(_thumbhash(colours, alpha, image.size)).decode()


def _small(image: Image.Image) -> Image.Image:
    if max(image.size) <= _LARGEST:
        return image
    chosen = image.resize((min(image.width, _CHOSEN), min(image.height, _CHOSEN)), Image.Resampling.NEAREST)
    return chosen.reduce((-(-chosen.width // _ENOUGH), -(-chosen.height // _ENOUGH)))


def _mean(colours: Any) -> Any:
    return colours.sum((1, 2)) / colours[0].size


def _over(below: Any, colours: Any, alpha: Any) -> Any:
    """Puts the picture on a colour."""
    return below.reshape(3, 1, 1) * (1 - alpha) + colours * alpha


def _thumbhash(colours: Any, alpha: Any, size: Size) -> bytes:
    """Returns a picture's ThumbHash.

    `colours`: the rows of red, green and blue, or of gray; `alpha`: those of the transparency, if any.

    All from 0 to 1.
    """
    maximum = 7 if alpha is None else 5
    across, down = (max(1, _rounded(maximum, side / max(size))) for side in size)
    is_landscape = size[0] > size[1]
    red, green, blue = [*_waves(colours, max(3, across), max(3, down))] * (3 // len(colours))
    light = _Channel((red + green + blue) / 3)
    yellow_blue = _Channel(((red + green) / 2 - blue)[:3, :3])
    red_green = _Channel((red - green)[:3, :3])
    head = (
        _rounded(63, light.mean)
        | _rounded(31.5, 1 + yellow_blue.mean) << 6
        | _rounded(31.5, 1 + red_green.mean) << 12
        | _rounded(31, light.scale) << 18
        | (alpha is not None) << 23
        | (down if is_landscape else across) << 24
        | _rounded(63, yellow_blue.scale) << 27
        | _rounded(63, red_green.scale) << 33
        | is_landscape << 39
    )
    content = head.to_bytes(5, "little")
    channels = [light, yellow_blue, red_green]
    if alpha is not None:
        opacity = _Channel(_waves(alpha, 5, 5))
        content += bytes([_rounded(15, opacity.mean) | _rounded(15, opacity.scale) << 4])
        channels.append(opacity)
    levels = [level for channel in channels for level in channel.levels]
    return content + bytes(low | high << 4 for low, high in zip_longest(levels[::2], levels[1::2], fillvalue=0))


def _waves(channels: Any, across: int, down: int) -> Any:
    """Returns how strong each cosine wave is in each channel.

    The first is the mean.
    """
    height, width = channels.shape[-2:]
    return _cosines(down, height) @ channels @ _cosines(across, width).T


@lru_cache(maxsize=64)
def _cosines(count: int, length: int) -> Any:
    return np.cos(np.pi / length * np.outer(np.arange(count), np.arange(length) + 0.5)) / length


class _Channel:
    """What the hash says of a channel.

    That is its mean, its strongest wave, and each wave as a part of that, from 0 to 15 around 7.5.
    """

    def __init__(self, waves: Any) -> None:
        down, across = waves.shape
        kept = [wave for y, row in enumerate(waves.tolist()) for wave in row[: across - across * y // down]]
        self.mean = kept[0]
        others = kept[1:]
        self.scale = max(map(abs, others))
        self.levels = [_rounded(7.5, 1 + wave / self.scale) if self.scale > _NOTHING else 0 for wave in others]


def _rounded(maximum: float, level: float) -> int:
    """Returns `maximum` times the level, rounded half up as in JavaScript."""
    return int(maximum * level + 0.5)
