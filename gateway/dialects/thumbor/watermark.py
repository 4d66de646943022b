"""Reads thumbor's filter `watermark`, as in `watermark(logo.png,-10,-10,50,20)`.

That example draws logo.png 10 pixels from the right and bottom edges, half transparent, in a fifth of the width.
"""

import re
from urllib.parse import quote

from common.domain.steps.placement import Align, Extent, Place, Placement
from common.errors import InvalidParameter, UnsupportedOptions
from gateway.dialects.thumbor.syntax import URL_PUNCTUATION, restore_slashes
from gateway.dialects.watermarks import Mark

_PLACE = "(-?[0-9]{1,9}p?|center|repeat)"  # `10`, `-10` or `25p`
_RATIO = "(?:,(?:(-?[0-9]{1,9})|none))?"  # an optional percentage of the picture's side
_MARK = re.compile(f"('[^']+'|[^,]+),{_PLACE},{_PLACE},([0-9]{{1,9}}){_RATIO}{_RATIO}")


def read_watermark(arguments: str) -> Mark:
    """Reads the decoded `ADDRESS,X,Y,ALPHA[,WIDTH[,HEIGHT]]`.

    Raises InvalidParameter for wrong arguments. thumbor would skip the filter, and so publish an unmarked picture.
    """
    match = _MARK.fullmatch(arguments)
    if not match:
        raise InvalidParameter(
            "watermark",
            "takes an address, x, y, a transparency and up to two percentages, as in watermark(logo.png,-10,-10,50,20)",
        )
    address, x, y, transparency, width, height = match.groups("0")
    if not all(0 <= int(percent) <= 100 for percent in (width, height)):
        raise UnsupportedOptions(["a watermark's size outside 0 to 100 percent"])
    url = quote(address.strip("'"), safe=f"{URL_PUNCTUATION}%", errors="replace")
    return Mark(
        address=restore_slashes(url),
        placement=Placement(_place(x), _place(y), Extent.percent(int(width)), Extent.percent(int(height))),
        opacity=max(0, 100 - int(transparency)) / 100,
    )


def _place(text: str) -> Place:
    """Reads a watermark's x or y. A `p` marks a percentage. A minus counts from the far edge, even in `-0`."""
    if text == "center":
        return Place(Align.MIDDLE)
    if text == "repeat":
        return Place(Align.SPREAD)
    number = int(text.strip("-p"))
    offset = Extent.percent(number) if text.endswith("p") else Extent.pixels(number)
    return Place(Align.END if text.startswith("-") else Align.START, offset)
