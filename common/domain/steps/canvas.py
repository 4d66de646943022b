"""The steps that put transparency around a picture."""

from dataclasses import dataclass
from fractions import Fraction
from typing import Self

from common.domain.steps.arguments import (
    CENTER,
    MAX_KEPT_SIDE,
    MAX_SIDE,
    Point,
    four_sides,
    position_text,
    read_box,
    read_pixels,
    read_position,
)
from common.domain.steps.step import Cost, Step
from common.errors import InvalidProcessing
from common.formats import Size


@dataclass(frozen=True, slots=True, kw_only=True)
class Pad(Step):
    """Puts the picture on a transparent canvas of `width` × `height` pixels.

    `position`: the fractions of the free space that lie left of the picture and above it.
    """

    name = "pad"
    description = "Puts the picture on a larger canvas, without scaling it."
    examples = "pad:2200x1700", "pad:2200x1700:top-left"
    shown_examples = "pad:1200x1200", "pad:1200x1200:top-left"
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True

    width: int
    height: int
    position: Point = CENTER

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        width, height = read_box(arguments[0] if arguments else "")
        if not (width and height) or len(arguments) > 2:
            raise InvalidProcessing(
                "takes a size in pixels, WIDTHxHEIGHT, and a position may follow, as in pad:800x600:top."
            )
        return cls(
            width=width, height=height, position=read_position(arguments[1], "the size") if arguments[1:] else CENTER
        )

    @property
    def canonical(self) -> str:
        position = "" if self.position == CENTER else f":{position_text(self.position)}"
        return f"{self.name}:{self.width}x{self.height}{position}"

    @property
    def adds_alpha(self) -> bool:
        return True

    def offset(self, size: Size) -> tuple[int, int]:
        """Returns how many pixels lie left of a picture of that size, and above it."""
        return int((self.width - size[0]) * self.position[0]), int((self.height - size[1]) * self.position[1])

    def size_after(self, size: Size) -> Size:
        if size[0] > self.width or size[1] > self.height:
            raise InvalidProcessing(
                f"the picture is larger: it has {size[0]} × {size[1]} pixels here. "
                f"Make it smaller first, as in resize:{self.width}x{self.height}:down."
            )
        return self.width, self.height


@dataclass(frozen=True, slots=True, kw_only=True)
class Margin(Step):
    """Adds so many transparent pixels on each side."""

    name = "margin"
    description = "Adds room around the picture."
    examples = ("margin:10:20:0",)
    shown_examples = "margin:20", "margin:10:20:10:20"
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True

    top: int
    right: int
    bottom: int
    left: int

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        sides = read_pixels(arguments, "a margin", 0, MAX_KEPT_SIDE)
        if not 1 <= len(sides) <= 4:
            raise InvalidProcessing(
                "takes pixels for all sides, or for top, right, bottom and left, as in margin:10 or margin:0:5:20:5."
            )
        top, right, bottom, left = four_sides(sides)
        return cls(top=top, right=right, bottom=bottom, left=left)

    @property
    def canonical(self) -> str:
        given = 4 if self.left != self.right else 3 if self.bottom != self.top else 2 if self.right != self.top else 1
        return ":".join(map(str, (self.name, *(self.top, self.right, self.bottom, self.left)[:given])))

    @property
    def adds_alpha(self) -> bool:
        return any((self.top, self.right, self.bottom, self.left))

    def size_after(self, size: Size) -> Size:
        return self.left + size[0] + self.right, self.top + size[1] + self.bottom


@dataclass(frozen=True, slots=True, kw_only=True)
class Corners(Step):
    """Rounds the corners.

    `radii`: in pixels, clockwise from the top left.
    """

    name = "corners"
    description = "Rounds the corners."
    examples = "corners:20", "corners:9999:0:9000:1"
    shown_examples = "corners:20", "corners:20:20:0:0"
    cost = Cost(simd=10, stock=10)
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True

    radii: tuple[int, ...]

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        radii = read_pixels(arguments, "a radius", 0, MAX_SIDE)
        if len(radii) not in (1, 4):
            raise InvalidProcessing(
                "takes one radius in pixels, or four from the top left on, as in corners:20 or corners:20:20:0:0."
            )
        return cls(radii=four_sides(radii))

    @property
    def canonical(self) -> str:
        return ":".join(map(str, (self.name, *(self.radii if len(set(self.radii)) > 1 else self.radii[:1]))))

    @property
    def is_neutral(self) -> bool:
        return not self.adds_alpha

    @property
    def adds_alpha(self) -> bool:
        return any(self.radii)

    def radii_on(self, size: Size) -> list[int]:
        """Returns the radii on a picture of that size.

        As in CSS, all shrink by one factor if two on a side would overlap.
        """
        on_sides = zip(size * 2, self.radii, (*self.radii[1:], self.radii[0]), strict=True)
        scale = min(Fraction(side, max(side, first + second)) for side, first, second in on_sides)
        return [int(radius * scale) for radius in self.radii]
