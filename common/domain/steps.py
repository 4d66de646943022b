"""The steps of a processing: their names and arguments, and how each changes the size of a picture.

worker/imaging/steps/drawing.py carries them out on pixels.
"""

from dataclasses import dataclass, field
from decimal import Decimal
from enum import StrEnum
from fractions import Fraction

from common.errors import InvalidProcessing
from common.formats import Size


class Fit(StrEnum):
    """How a picture fits into a box: `fit` keeps all of it inside the box, `fill` covers the box and cuts off the rest, and
    `stretch` changes the aspect ratio."""

    FIT = "fit"
    FILL = "fill"
    STRETCH = "stretch"


Point = tuple[Decimal, Decimal]
"""A place in a picture of any size, as fractions of its width and height."""

_START, _MIDDLE, _END = Decimal(0), Decimal("0.5"), Decimal(1)
CENTER = _MIDDLE, _MIDDLE
POSITIONS: dict[str, Point] = {
    "center": CENTER,
    "top": (_MIDDLE, _START),
    "bottom": (_MIDDLE, _END),
    "left": (_START, _MIDDLE),
    "right": (_END, _MIDDLE),
    "top-left": (_START, _START),
    "top-right": (_END, _START),
    "bottom-left": (_START, _END),
    "bottom-right": (_END, _END),
}
_NAMES = {point: name for name, point in POSITIONS.items()}


@dataclass(frozen=True, slots=True, kw_only=True)
class Resize:
    """Resizes to `width`, to `height`, or into a box of both. A side that isn't given follows from the aspect ratio. With `down`,
    pictures are never enlarged. `focus`: what stays as near to the middle as possible when `fill` cuts something off."""

    width: int | None = None
    height: int | None = None
    fit: Fit = Fit.FIT
    focus: Point = CENTER
    down: bool = False
    name: str = "resize"

    @property
    def canonical(self) -> str:
        box = f"{self.width or ''}" if self.height is None else f"{self.width or ''}x{self.height}"
        fit = "" if self.fit is Fit.FIT else self.fit.value
        focus = "" if self.focus == CENTER else _NAMES.get(self.focus) or "x".join(map(plain, self.focus))
        return ":".join(part for part in (self.name, box, fit, focus, "down" if self.down else "") if part)

    def size_after(self, size: Size) -> Size:
        width, height = size
        if self.width is None or self.height is None:
            scale = Fraction(self.width, width) if self.width else Fraction(self.height or 1, height)
            return size if self.down and scale >= 1 else (self.width or _side(width, scale), self.height or _side(height, scale))
        if self.fit is Fit.STRETCH:
            return (min(self.width, width), min(self.height, height)) if self.down else (self.width, self.height)
        across, upward = Fraction(self.width, width), Fraction(self.height, height)
        if self.fit is Fit.FIT:
            scale = min(across, upward)
            if self.down and scale >= 1:
                return size
            return (self.width, _side(height, scale)) if across <= upward else (_side(width, scale), self.height)
        if self.down and max(across, upward) > 1:
            # The largest part of the picture that has the box's shape.
            part = 1 / max(across, upward)
            return min(width, _side(self.width, part)), min(height, _side(self.height, part))
        return self.width, self.height


@dataclass(frozen=True, slots=True, kw_only=True)
class Crop:
    """Cuts out a part of `width` × `height` pixels, `x` from the left and `y` from the top."""

    width: int
    height: int
    x: int
    y: int
    name: str = "crop"

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.width}x{self.height}+{self.x}+{self.y}"

    def size_after(self, size: Size) -> Size:
        if self.x + self.width > size[0] or self.y + self.height > size[1]:
            raise InvalidProcessing(
                f"reaches beyond the picture, which has {size[0]} × {size[1]} pixels here. Choose an area within it."
            )
        return self.width, self.height


@dataclass(frozen=True, slots=True, kw_only=True)
class Pad:
    """Puts the picture in the middle of a transparent canvas of `width` × `height` pixels."""

    width: int
    height: int
    name: str = "pad"

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.width}x{self.height}"

    def size_after(self, size: Size) -> Size:
        if size[0] > self.width or size[1] > self.height:
            raise InvalidProcessing(
                f"the picture is larger: it has {size[0]} × {size[1]} pixels here. "
                f"Make it smaller first, as in resize:{self.width}x{self.height}:down."
            )
        return self.width, self.height


@dataclass(frozen=True, slots=True, kw_only=True)
class Rotate:
    """Rotates clockwise by 90, 180 or 270 `degrees`."""

    degrees: int
    name: str = "rotate"

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.degrees}"

    def size_after(self, size: Size) -> Size:
        return size if self.degrees == 180 else (size[1], size[0])


@dataclass(frozen=True, slots=True, kw_only=True)
class Filter:
    """A step that keeps the size. It has at most one number, whose meaning depends on the step.

    `works_on_gray`: whether the result of making the picture gray is the same before and after the step. If so, a JPEG can be
    decoded without its colours."""

    name: str
    amount: Decimal | None = None
    works_on_gray: bool = field(default=False, compare=False)

    @property
    def canonical(self) -> str:
        return self.name if self.amount is None else f"{self.name}:{plain(self.amount)}"

    def size_after(self, size: Size) -> Size:
        return size


Step = Resize | Crop | Pad | Rotate | Filter


def _side(length: int, scale: Fraction) -> int:
    """Returns a side after scaling: rounded half up, and at least 1."""
    return max(1, int(length * scale + Fraction(1, 2)))


def plain(number: Decimal) -> str:
    """Returns the number without an exponent, a plus sign or trailing zeros."""
    text = f"{number:f}"
    return text.rstrip("0").rstrip(".") if "." in text else text
