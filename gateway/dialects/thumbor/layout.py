"""The layout of a thumbor URL: the parts of its path before the filters, as in `trim/10x10:90x90/fit-in/300x200`."""

from dataclasses import dataclass
from typing import Literal, NamedTuple, Self

from common.formats import Size

Side = int | Literal["orig"]
"""A length in pixels. 0 follows from the other side, and `orig` is the picture's own length."""

Position = tuple[float, float]
"""A point, in fractions of the width and the height."""


class Area(NamedTuple):
    """A rectangle, by the positions of its edges in pixels."""

    left: int
    top: int
    right: int
    bottom: int

    @classmethod
    def covering(cls, size: Size) -> Self:
        """Returns the area of a whole picture."""
        return cls(0, 0, *size)

    @property
    def width(self) -> int:
        return self.right - self.left

    @property
    def height(self) -> int:
        return self.bottom - self.top

    @property
    def size(self) -> Size:
        return self.width, self.height

    @property
    def is_empty(self) -> bool:
        return self.width <= 0 or self.height <= 0

    def contains(self, x: int, y: int) -> bool:
        return self.left <= x <= self.right and self.top <= y <= self.bottom


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """How a URL trims, crops, resizes and flips the picture."""

    trim: int | None  # the tolerance
    area: Area  # the manual crop; empty if the URL has none
    fits: bool  # `fit-in`: the picture is scaled to fit the size, and isn't cropped to it
    is_adaptive: bool  # `adaptive-fit-in`: the width and the height may be swapped to suit the picture
    is_full: bool  # `full-fit-in`: the picture covers the size, and may be larger on one side
    width: Side
    height: Side
    mirrors: bool
    flips: bool
    alignment: Position | None
    is_smart: bool

    def crop_of(self, size: Size) -> Area:
        """Returns the part of the manual crop that lies within a picture, or the whole picture if no part does."""
        width, height = size
        left, top, right, bottom = self.area
        inside = Area(left, top, min(right, width), min(bottom, height))
        return Area.covering(size) if inside.is_empty else inside
