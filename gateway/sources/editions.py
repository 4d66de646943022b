"""Lists the kinds of variant that earlier releases rendered wrongly.

They get new names, so that they are made again.

Each row begins an *edition*, whose number is part of the names of the variants that it concerns. All other variants are
of edition 0, and keep their names.
"""

from collections.abc import Callable
from typing import NamedTuple

from common.domain.images.image import Original
from common.domain.sources.optimizations import Optimizations
from common.formats import Format


class Edition(NamedTuple):
    """Selects the variants that an edition renames.

    Attributes:
        originals: Returns whether the variants of an image are affected.
        optimizations: If set, only the variants with these optimizations are affected.
    """

    originals: Callable[[Original], bool]
    optimizations: Optimizations = Optimizations.NONE


def _has_partial_jpeg_blocks(upload: Original) -> bool:
    return upload.content_type == Format.JPEG and bool(upload.width % 16 or upload.height % 16)


def _is_video_or_raw(upload: Original) -> bool:
    return upload.content_type == Format.RAW or Format(upload.content_type).is_video


# Add a row with the next number, together with the worker's correction. Never change a released row.
EDITIONS = {
    1: Edition(_has_partial_jpeg_blocks, Optimizations.ORIGINAL),  # reused with pixels beyond the edge
    2: Edition(_is_video_or_raw),  # wrong colours, brightness or transparency
    # too few colours for the smaller picture
    3: Edition(lambda upload: upload.content_type == Format.PNG, Optimizations.PALETTE),
}


def edition_of(upload: Original, optimizations: Optimizations) -> int:
    """Returns the latest edition that concerns a variant."""
    numbers = [
        number for number, each in EDITIONS.items() if each.optimizations in optimizations and each.originals(upload)
    ]
    return max(numbers, default=0)
