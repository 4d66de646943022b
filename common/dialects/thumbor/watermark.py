"""Reads the arguments of thumbor's filter `watermark(ADDRESS,X,Y,ALPHA[,WIDTH[,HEIGHT]])`."""

import re
from urllib.parse import quote

from common.dialects.watermarks import Mark
from common.domain.steps.placement import Align, Extent, Place, Placement
from common.errors import InvalidParameter

_PLACE, _RATIO = "(-?[0-9]{1,9}p?|center|repeat)", "(?:,(?:(100|[0-9]{1,2})|none))?"
_ARGUMENTS = re.compile(f"('[^']+'|[^,]+),{_PLACE},{_PLACE},([0-9]{{1,9}}){_RATIO}{_RATIO}")
_MERGED_SLASHES = re.compile(r"\A(https?:/)(?!/)", re.IGNORECASE)


def read_mark(arguments: str) -> Mark:
    """Takes the decoded text. Raises InvalidParameter where thumbor would leave the mark out."""
    if not (given := _ARGUMENTS.fullmatch(",".join(part.strip() for part in arguments.split(",")))):
        raise InvalidParameter(
            "watermark", "takes an address, x, y, a transparency and up to two percentages, as in watermark(logo.png,-10,-10,50,20)"
        )
    address, x, y, transparency, width, height = given.groups("0")
    return Mark(
        address=_MERGED_SLASHES.sub(r"\1/", quote(address.strip("'"), safe="~@#$&()*!+=:;,?/'[]%", errors="replace")),
        placement=Placement(_place(x), _place(y), Extent.percent(int(width)), Extent.percent(int(height))),
        opacity=max(0, 100 - int(transparency)) / 100,
    )


def _place(text: str) -> Place:
    """A minus counts from the far edge, also in `-0`."""
    if text in ("center", "repeat"):
        return Place(Align.MIDDLE if text == "center" else Align.SPREAD)
    number = int(text.strip("-p"))
    offset = Extent.percent(number) if text.endswith("p") else Extent.pixels(number)
    return Place(Align.END if text.startswith("-") else Align.START, offset)
