"""Says how hard the encoder of a lossy still picture works.

Workers encode by this table, and gateways estimate by it.

Larger pictures get faster levels, so that no effort takes a render over the default limits of time and memory.
"""

from enum import StrEnum
from math import inf
from typing import NamedTuple

from common.formats import Format, Size


class Effort(StrEnum):
    """How much CPU time an encoder may spend on a smaller file that looks the same."""

    NORMAL = "normal"
    HIGH = "high"


class Level(NamedTuple):
    """An encoder's level of effort, and its cost.

    `milliseconds`: the cost of a megapixel.

    `setting`: libwebp's method, libaom's speed, libjxl's effort, or whether a JPEG's codes are optimized.
    """

    max_megapixels: float
    setting: int
    milliseconds: int


LEVELS = {
    (Format.JPEG, Effort.NORMAL): [Level(inf, False, 10)],
    (Format.JPEG, Effort.HIGH): [Level(25, True, 60), Level(inf, False, 10)],
    (Format.WEBP, Effort.NORMAL): [Level(4, 3, 150), Level(inf, 2, 60)],
    (Format.WEBP, Effort.HIGH): [Level(6, 6, 500), Level(25, 3, 150), Level(inf, 2, 60)],
    (Format.AVIF, Effort.NORMAL): [Level(3, 8, 600), Level(inf, 9, 150)],
    (Format.AVIF, Effort.HIGH): [Level(0.7, 5, 8000), Level(3, 6, 2000), Level(8, 8, 600), Level(inf, 9, 150)],
    (Format.JXL, Effort.NORMAL): [Level(inf, 4, 60)],
    (Format.JXL, Effort.HIGH): [Level(8, 7, 550), Level(inf, 4, 60)],
}
# What a megapixel costs with `quality:lossless`.
LOSSLESS_MILLISECONDS = {Format.WEBP: 800, Format.JXL: 400}


def level_of(kind: Format, effort: Effort, size: Size) -> Level:
    return next(level for level in LEVELS[kind, effort] if size[0] * size[1] <= level.max_megapixels * 1e6)
