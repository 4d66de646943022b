"""Decides whether renditions share one decode, and how large the shared picture is.

worker/imaging/shared_decode.py makes it.
"""

from collections.abc import Sequence
from math import ceil

from common.domain.processings.encoder_effort import Effort
from common.domain.processings.processing import Processing
from common.domain.steps import Fit, Grayscale, Resize
from common.formats import Size

# In pixels. Smaller pictures are decoded faster than they are shared.
_SMALLEST = 1_000_000
# A shared picture has at most half of the pixels: to resize more of them takes as long as to decode the file again. And
# it has at most so many, as they take four bytes each in the folder for temporary files, which may be small.
_MAX_PIXELS = 8_000_000
# By how much the shared picture is larger than one that is cut from it: the cut may begin within a pixel.
_CUT_FACTOR = 1.25


def shared_processing(size: Size, requested: Sequence[Processing]) -> Processing | None:
    """Returns what makes the shared picture from an upright picture of that size, or None if sharing isn't worth it."""
    pixels = size[0] * size[1]
    max_pixels = min(pixels // 2, _MAX_PIXELS)
    sizes = [
        (whole, each) for each in requested if (whole := needed_size(size, each)) and whole[0] * whole[1] <= max_pixels
    ]
    if pixels < _SMALLEST or len(sizes) < 2:
        return None
    width, height = max(whole for whole, _ in sizes)
    resize = Resize(width=width, height=height, fit=Fit.STRETCH)
    needs_colours = any(each.needs_colours for _, each in sizes)
    # The majority decides the gamut. The others decode the file themselves if its colours are wide.
    keeps_gamut = 2 * sum(each.keeps_gamut and each.needs_colours for _, each in sizes) > len(sizes)
    effort = Effort.HIGH if any(each.needs_exact_pixels for _, each in sizes) else Effort.NORMAL
    return Processing(
        steps=(resize,) if needs_colours else (resize, Grayscale()), keeps_gamut=keeps_gamut, effort=effort
    )


def needed_size(size: Size, requested: Processing) -> Size | None:
    """Returns how large the whole picture must be to make this rendition from it.

    None: it needs the original pixels.
    """
    resize = requested.leading_resize
    # The shared picture depends on the other renditions, and what `fill:auto` keeps must not.
    if resize is None or resize.focus is None or requested.second is not None:
        return None
    if (requested.page or 1) > 1:  # the shared picture shows the first page
        return None
    target = resize.size_after(size)
    if resize.fit is Fit.FIT:
        return target
    scale = max(side / given for side, given in zip(target, size, strict=True)) * (
        _CUT_FACTOR if resize.fit is Fit.FILL else 1
    )
    return ceil(size[0] * scale), ceil(size[1] * scale)
