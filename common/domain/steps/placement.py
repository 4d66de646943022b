"""The exact size and place of a watermark, in a form that fits a picture of any size.

In `watermark:ID:at:end+10:start+5p:20p:0:1`, the *placement* is `end+10:start+5p:20p:0`. It has two *places*: 10 pixels
from the right edge, and 5 % from the top. Two *extents* follow: 20 % of the picture's width, and any height.

A *mark* is the watermark's image. It may be drawn several times, and each of these is a *repeat*.
"""

import re
from decimal import Decimal
from enum import StrEnum
from typing import NamedTuple, Self

from common.domain.steps.arguments import MAX_SIDE, plain
from common.errors import InvalidProcessing
from common.formats import Size

# A mark isn't enlarged beyond this many pixels a side, unless the picture is larger.
MAX_MARK_SIDE = 4096
# If `spread` would make more repeats than this, it makes only a few along each side.
_CROWDED_REPEATS = 100
_REPEATS_PER_SIDE_IF_CROWDED = 6
# The pixels between repeats, if `spread` can't fit two whole ones.
_NARROW_GAP = 10
_MAX_PERCENT = 999
# Pixels such as `-10`, or a percentage such as `2.5p`.
_EXTENT = re.compile(r"(?P<pixels>[+-]?[0-9]{1,5})|(?P<percent>[+-]?[0-9]{1,3}(?:\.[0-9]{1,3})?)p")
_USAGE = "after `at` come two places, a width, a height and an opacity, as in watermark:ID:at:end+10:start+5p:20p:0:1."


class Extent(NamedTuple):
    """Whole pixels, or a percentage of the picture's side."""

    number: Decimal = Decimal(0)
    is_percent: bool = False

    @classmethod
    def pixels(cls, number: float) -> Self:
        """Returns an extent in pixels, rounded and clamped to MAX_SIDE."""
        return cls(Decimal(round(max(-MAX_SIDE, min(number, MAX_SIDE)))))

    @classmethod
    def percent(cls, number: float) -> Self:
        """Returns a clamped percentage with three decimals. `0p` becomes `0`, so that zero has one canonical form."""
        rounded = Decimal(f"{max(-_MAX_PERCENT, min(number, _MAX_PERCENT)):.3f}")
        return cls(rounded, is_percent=bool(rounded))

    @classmethod
    def parse(cls, text: str) -> Self:
        """Reads pixels such as `10`, or a percentage such as `2.5p`."""
        found = _EXTENT.fullmatch(text)
        if found is None:
            raise InvalidProcessing(_USAGE)
        if found["pixels"]:
            return cls.pixels(int(found["pixels"]))
        return cls.percent(float(found["percent"]))

    @property
    def canonical(self) -> str:
        return f"{plain(self.number)}p" if self.is_percent else plain(self.number)

    def of(self, side: int) -> int:
        """Returns the extent in pixels, on a side of that length."""
        if self.is_percent:
            return int((self.number * side / 100).to_integral_value("ROUND_HALF_UP"))
        return int(self.number)


class Align(StrEnum):
    """Where a watermark lies along one side.

    TILE repeats it outwards from the middle. SPREAD puts as many whole repeats as fit from edge to edge.
    """

    START = "start"
    MIDDLE = "middle"
    END = "end"
    TILE = "tile"
    SPREAD = "spread"


class Place(NamedTuple):
    """A watermark's place along one side of the picture.

    A positive `offset` leads inwards from START or END, and towards the end from MIDDLE. For TILE, it is the gap
    between repeats.
    """

    align: Align
    offset: Extent = Extent()

    @classmethod
    def parse(cls, text: str) -> Self:
        """Reads an alignment that an offset may follow, such as `end+10`."""
        found = re.fullmatch(f"(?P<align>{'|'.join(Align)})(?P<offset>[+-].+)?", text)
        if found is None:
            raise InvalidProcessing(_USAGE)
        return cls(Align(found["align"]), Extent.parse(found["offset"] or "0"))

    @property
    def canonical(self) -> str:
        plus = "+" if self.offset.number >= 0 else ""
        return f"{self.align}{plus}{self.offset.canonical}"

    def starts(self, side: int, length: int, max_spread: int) -> range:
        """Returns where each repeat of a watermark of this length begins, which may be outside the picture.

        For example, `end+10` puts a watermark of 30 pixels at 60 on a side of 100. `max_spread` is the most repeats
        that SPREAD may make.
        """
        offset = self.offset.of(side)
        free_space = side - length
        match self.align:
            case Align.START:
                start = offset
            case Align.MIDDLE:
                start = int(free_space / 2) + offset
            case Align.END:
                start = free_space - offset
            case Align.TILE:
                return _tiled_starts(side, length, gap=max(0, offset))
            case Align.SPREAD:
                return _spread_starts(side, length, max_spread)
        return range(start, start + 1)


class Placement(NamedTuple):
    """A watermark's two places, and the box that it is fitted into.

    A `width` or `height` of 0 leaves that side open. With `down`, or with both sides open, the watermark is never
    enlarged.
    """

    x: Place
    y: Place
    width: Extent = Extent()
    height: Extent = Extent()
    down: bool = False

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        """Reads `X:Y:WIDTH:HEIGHT[:down]`."""
        if len(arguments) < 4 or arguments[4:] not in ([], ["down"]):
            raise InvalidProcessing(_USAGE)
        x, y, width_text, height_text, *down = arguments
        width = Extent.parse(width_text)
        height = Extent.parse(height_text)
        for side in (width, height):
            maximum = 100 if side.is_percent else MAX_MARK_SIDE
            if not 0 <= side.number <= maximum:
                raise InvalidProcessing(f"a side of the mark may have up to {MAX_MARK_SIDE} pixels, or 100p.")
        return cls(Place.parse(x), Place.parse(y), width, height, down=bool(down))

    @property
    def enlarges(self) -> bool:
        """Whether a mark that is smaller than its box is made to fill it."""
        return not self.down and bool(self.width.number or self.height.number)

    def box(self, size: Size) -> Size:
        """Returns the box that the watermark is fitted into, on a picture of that size."""
        width, height = size
        return self._box_side(self.width, width), self._box_side(self.height, height)

    def _box_side(self, extent: Extent, side: int) -> int:
        if extent.number:
            return max(1, extent.of(side))
        # The side is open. It only has to stop an enlarged mark from growing without bounds.
        return max(side, MAX_MARK_SIDE) if self.enlarges else MAX_SIDE

    def starts(self, size: Size, mark_size: Size) -> tuple[range, range]:
        """Returns the left edges and the top edges of the mark's repeats."""
        width, height = size
        mark_width, mark_height = mark_size
        is_spread = self.x.align is Align.SPREAD and self.y.align is Align.SPREAD
        is_crowded = is_spread and (width // mark_width) * (height // mark_height) > _CROWDED_REPEATS
        max_spread = _REPEATS_PER_SIDE_IF_CROWDED if is_crowded else MAX_SIDE
        return self.x.starts(width, mark_width, max_spread), self.y.starts(height, mark_height, max_spread)


def _tiled_starts(side: int, length: int, gap: int) -> range:
    """Returns the starts of repeats that cover the whole side, with one repeat in its middle.

    For example, repeats of 30 pixels with a gap of 10 begin at -5, 35 and 75 on a side of 100.
    """
    stride = length + gap
    centred = (side - length) // 2
    return range(centred % stride - stride, side, stride)


def _spread_starts(side: int, length: int, max_repeats: int) -> range:
    """Returns the starts of whole repeats at equal distances, from edge to edge.

    For example, repeats of 30 pixels begin at 0, 35 and 70 on a side of 100.
    """
    repeats = min(side // length, max_repeats)
    if repeats < 2:
        return range(0, side, length + _NARROW_GAP)
    stride = (side - length) // (repeats - 1)
    return range(0, side, stride)[:repeats]
