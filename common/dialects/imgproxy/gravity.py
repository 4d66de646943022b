"""imgproxy's gravity says where a part lies within a whole: a crop in the picture, or the picture on a canvas."""

from dataclasses import dataclass
from enum import Enum, auto

from common.formats import Size


class Anchor(Enum):
    START = auto()
    MIDDLE = auto()
    END = auto()
    POINT = auto()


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

    `offset` leads away from an edge, or from the middle towards the end. It is in pixels, or below 1 a fraction of the
    whole. For a POINT, it is that point as a fraction.
    """

    anchor: Anchor = Anchor.MIDDLE
    offset: float = 0

    @property
    def fraction(self) -> float:
        """The anchor's place, from 0 to 1."""
        return _FRACTIONS.get(self.anchor, min(1, max(0, self.offset)))

    @property
    def is_shifted(self) -> bool:
        return self.anchor is not Anchor.POINT and self.offset != 0

    def start(self, whole: int, part: int, dpr: float) -> int:
        """Returns the pixels before the part, which stays inside the whole.

        Halves are rounded to even, as in imgproxy.
        """
        free = whole - part
        shift = round(self.offset * (dpr if abs(self.offset) >= 1 else whole))
        match self.anchor:
            case Anchor.START:
                start = shift
            case Anchor.MIDDLE:
                start = round((free + 1) / 2) + shift
            case Anchor.END:
                start = free - shift
            case Anchor.POINT:
                start = round(whole * self.offset) - part // 2
        return max(0, min(start, free))

    def reversed(self) -> "Axis":
        if self.anchor in (Anchor.START, Anchor.END):
            return Axis(Anchor.END if self.anchor is Anchor.START else Anchor.START, self.offset)
        return Axis(self.anchor, 1 - self.offset if self.anchor is Anchor.POINT else -self.offset)


@dataclass(frozen=True, slots=True)
class Gravity:
    """Which part of a picture a crop keeps, or where the picture lies on a canvas.

    `is_smart`: the pixels decide, and the axes don't count. `keeps_faces`: the faces among them do.
    """

    x: Axis = Axis()
    y: Axis = Axis()
    is_smart: bool = False
    keeps_faces: bool = False

    @property
    def is_shifted(self) -> bool:
        return self.x.is_shifted or self.y.is_shifted

    def corner(self, whole: Size, part: Size, dpr: float = 1) -> tuple[int, int]:
        """Returns the pixels left of and above the part."""
        return self.x.start(whole[0], part[0], dpr), self.y.start(whole[1], part[1], dpr)

    def before(self, degrees: int, mirror: bool, flip: bool) -> "Gravity":
        """Returns the same place in the picture as it was before it was turned.

        The picture was rotated clockwise, and then mirrored and flipped.
        """
        x = self.x.reversed() if mirror else self.x
        y = self.y.reversed() if flip else self.y
        for _ in range(degrees // 90):
            x, y = y, x.reversed()
        return Gravity(x, y, self.is_smart, self.keeps_faces)
