"""imgproxy's gravity, which says where a *part* lies within a *whole*.

The part is a crop within the picture, or the picture on a canvas. `soea:10:20` puts it in the south-east corner, 10
pixels from the right edge and 20 from the bottom. `fp:0.3:0.5` centres it on a focus point.
"""

from dataclasses import dataclass
from enum import Enum, auto

from common.formats import Size


class Anchor(Enum):
    """The position along one side from which an offset counts."""

    START = auto()
    MIDDLE = auto()
    END = auto()
    POINT = auto()


# The horizontal and the vertical anchor of each of imgproxy's gravity types.
ANCHORS = {
    "ce": (Anchor.MIDDLE, Anchor.MIDDLE),
    "no": (Anchor.MIDDLE, Anchor.START),
    "so": (Anchor.MIDDLE, Anchor.END),
    "we": (Anchor.START, Anchor.MIDDLE),
    "ea": (Anchor.END, Anchor.MIDDLE),
    "nowe": (Anchor.START, Anchor.START),
    "noea": (Anchor.END, Anchor.START),
    "sowe": (Anchor.START, Anchor.END),
    "soea": (Anchor.END, Anchor.END),
    "fp": (Anchor.POINT, Anchor.POINT),
}
_FRACTIONS = {Anchor.START: 0.0, Anchor.MIDDLE: 0.5, Anchor.END: 1.0}


@dataclass(frozen=True, slots=True)
class Axis:
    """Gravity along one side.

    `offset` leads away from an edge, or from the middle towards the end. It is in pixels, or a fraction of the whole
    if it is below 1. For a POINT, it is the point's position as a fraction.
    """

    anchor: Anchor = Anchor.MIDDLE
    offset: float = 0

    @property
    def fraction(self) -> float:
        """The anchor's position, from 0 to 1."""
        if self.anchor is Anchor.POINT:
            return min(1, max(0, self.offset))
        return _FRACTIONS[self.anchor]

    @property
    def is_shifted(self) -> bool:
        """Whether an offset moves the part away from its anchor. A POINT's `offset` is a position, not a shift."""
        return self.anchor is not Anchor.POINT and self.offset != 0

    def start(self, whole: int, part: int, dpr: float) -> int:
        """Returns the pixels before the part, which stays inside the whole.

        A part of 300 in a whole of 1000 starts at 690 if it lies 10 pixels from the END. Halves are rounded to even,
        as in imgproxy.
        """
        spare_pixels = whole - part
        is_in_pixels = abs(self.offset) >= 1
        shift = round(self.offset * dpr) if is_in_pixels else round(self.offset * whole)
        match self.anchor:
            case Anchor.START:
                start = shift
            case Anchor.MIDDLE:
                start = round((spare_pixels + 1) / 2) + shift
            case Anchor.END:
                start = spare_pixels - shift
            case Anchor.POINT:
                start = round(whole * self.offset) - part // 2
        return max(0, min(start, spare_pixels))

    def reversed(self) -> Axis:
        """Returns the same position, measured from the other end."""
        match self.anchor:
            case Anchor.START:
                return Axis(Anchor.END, self.offset)
            case Anchor.MIDDLE:
                return Axis(Anchor.MIDDLE, -self.offset)
            case Anchor.END:
                return Axis(Anchor.START, self.offset)
            case Anchor.POINT:
                return Axis(Anchor.POINT, 1 - self.offset)


@dataclass(frozen=True, slots=True)
class Gravity:
    """Which part of a picture a crop keeps, or where the picture lies on a canvas."""

    x: Axis = Axis()
    y: Axis = Axis()
    is_smart: bool = False  # the worker chooses the part by its content, and ignores the axes
    keeps_faces: bool = False  # a smart crop looks for faces

    @property
    def is_shifted(self) -> bool:
        return self.x.is_shifted or self.y.is_shifted

    def corner(self, whole: Size, part: Size, dpr: float = 1) -> tuple[int, int]:
        """Returns the pixels left of and above the part."""
        whole_width, whole_height = whole
        part_width, part_height = part
        return self.x.start(whole_width, part_width, dpr), self.y.start(whole_height, part_height, dpr)

    def before_turning(self, degrees: int, mirror: bool, flip: bool) -> Gravity:
        """Converts a position in the turned picture to the same position in the picture before turning.

        Turning rotates clockwise, and then mirrors and flips. After a rotation by 90 degrees, the top edge is the
        former left edge, so the gravity `no` becomes `we`.
        """
        x = self.x.reversed() if mirror else self.x
        y = self.y.reversed() if flip else self.y
        for _ in range(degrees // 90):
            x, y = y, x.reversed()
        return Gravity(x, y, self.is_smart, self.keeps_faces)
