"""Says how large a TIFF's page is on paper, if its pixels aren't square.

A standard fax has 204 dots an inch across and 98 down. Its coarser side is stretched, so that no detail is lost.
"""

from contextlib import suppress

from common.errors import UnsupportedMedia
from common.formats import Size
from common.formats.tiff_directory import Directory
from common.formats.tiff_pages import size_in

_DOTS_ACROSS = 282
_DOTS_DOWN = 283
# Less is a writer's rounding.
_LEAST_STRETCH = 1.01
# The most for a fax is 408 by 98 dpi. Far more is a mistake in the file.
_MAX_STRETCH = 5


def size_on_paper(directory: Directory) -> Size:
    """Returns the page's size in square pixels, before its orientation is applied."""
    width, height = size_in(directory)
    with suppress(UnsupportedMedia):
        across, down = directory.ratio(_DOTS_ACROSS), directory.ratio(_DOTS_DOWN)
        if down and _LEAST_STRETCH <= across / down <= _MAX_STRETCH:
            return width, round(height * across / down)
        if across and _LEAST_STRETCH <= down / across <= _MAX_STRETCH:
            return round(width * down / across), height
    return width, height
