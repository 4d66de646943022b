"""The steps that scale, cut and turn a picture."""

import re
from dataclasses import dataclass, replace
from decimal import Decimal
from enum import StrEnum
from fractions import Fraction
from functools import lru_cache
from typing import Self

from common.domain.steps.arguments import (
    CENTER,
    MAX_KEPT_SIDE,
    Point,
    plain,
    position_text,
    read_box,
    read_decimal,
    read_focus,
    whole_pixels,
    within,
)
from common.domain.steps.step import AmountRange, ArgumentFacts, Cost, Filter, Step
from common.errors import InvalidProcessing
from common.formats import Size

# The shorter side of a `fill:face` crop is this many times the face's, unless the step says otherwise.
DEFAULT_ZOOM = Decimal(2)
# WIDTHxHEIGHT+X+Y, as in `400x300+10+20`.
_AREA = re.compile(r"([0-9]{1,9})x([0-9]{1,9})\+([0-9]{1,9})\+([0-9]{1,9})")


class Fit(StrEnum):
    """How a picture fits into a box: `fit` keeps all of it inside the box, `fill` covers the box and cuts off \
the rest, and `stretch` changes the aspect ratio."""

    FIT = "fit"
    FILL = "fill"
    STRETCH = "stretch"


@dataclass(frozen=True, slots=True, kw_only=True)
class Resize(Step):
    """Resizes to `width`, to `height`, or into a box of both. A side that isn't given follows from the aspect ratio.

    Attributes:
        focus: The point that `fill` keeps as near to the middle as possible, or None if the step `crops_by_content`.
        zoom: Set for `fill:face`. The crop's shorter side is this many times the face's side.
        keeps_faces: True for `fill:faces`.
        follows_focus: True for `fill:focus`, until processings/focus.py has put the image's point in its place.
        keeps_middle: True for `fill:middle`. It makes the picture of a plain `fill`, but its text says that the middle
            was chosen, so clients don't put the image's focus there. `fill:center` is written as a plain `fill`,
            because stored renditions and signed links rely on that.
        down: Whether the picture is never enlarged.
    """

    name = "resize"
    description = "Scales the picture, or fills a box with it."
    examples = "resize:50", "resize:7x5:fill", "resize:5x7:fill:auto", "resize:3000"
    display_examples = "resize:800", "resize:400x300:fill:auto"
    cost = Cost(simd=5, stock=20)
    works_on_gray = True
    works_in_p3 = True
    keeps_placeholder = True

    width: int | None = None
    height: int | None = None
    fit: Fit = Fit.FIT
    focus: Point | None = CENTER
    zoom: Decimal | None = None
    keeps_faces: bool = False
    follows_focus: bool = False
    keeps_middle: bool = False
    down: bool = False

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        """Reads `BOX[:FIT[:FOCUS]][:down]`, as in `800`, `x600:down` or `400x300:fill:face:1.5`."""
        width, height = read_box(arguments[0] if arguments else "")
        if not (width or height):
            raise InvalidProcessing(
                "takes a width, a height or a box in pixels, as in resize:800, resize:x600 or resize:800x600:fill."
            )
        options = arguments[1:]
        down = options[-1:] == ["down"]
        modes = options[:-1] if down else options
        if modes and not (width and height):
            raise InvalidProcessing(
                f"{modes[0]!r} does not go with one side; after it may come only down, as in resize:800:down."
            )

        match modes:
            case []:
                return cls(width=width, height=height, down=down)
            case [fit] if fit in tuple(Fit):
                return cls(width=width, height=height, fit=Fit(fit), down=down)
            case ["fill", "face", *zoom]:
                return cls(width=width, height=height, fit=Fit.FILL, focus=None, zoom=_read_zoom(zoom), down=down)
            case ["fill", "faces"]:
                return cls(width=width, height=height, fit=Fit.FILL, focus=None, keeps_faces=True, down=down)
            case ["fill", "focus"]:
                return cls(width=width, height=height, fit=Fit.FILL, follows_focus=True, down=down)
            case ["fill", "middle"]:
                return cls(width=width, height=height, fit=Fit.FILL, keeps_middle=True, down=down)
            case ["fill", focus]:
                return cls(width=width, height=height, fit=Fit.FILL, focus=read_focus(focus), down=down)
        raise InvalidProcessing(
            "after the box may come fit, fill or stretch, a position for fill, and then down, "
            "as in resize:800x600:fill:top:down."
        )

    @property
    def canonical(self) -> str:
        box = f"{self.width or ''}"
        if self.height is not None:
            box += f"x{self.height}"
        words = [self.name, box]
        if self.fit is not Fit.FIT:
            words.append(self.fit.value)
        words += self._focus_words()
        if self.down:
            words.append("down")
        return ":".join(words)

    def _focus_words(self) -> list[str]:
        if self.zoom:
            return ["face"] if self.zoom == DEFAULT_ZOOM else ["face", plain(self.zoom)]
        if self.keeps_faces:
            return ["faces"]
        if self.follows_focus:
            return ["focus"]
        if self.keeps_middle:
            return ["middle"]
        if self.focus is None:
            return ["auto"]
        return [] if self.focus == CENTER else [position_text(self.focus)]

    @property
    def crops_by_content(self) -> bool:
        """Whether the worker searches the pixels for the part to keep: `fill:auto`, `fill:face` and `fill:faces`."""
        return self.focus is None

    @property
    def needs_faces(self) -> bool:
        """Whether the step is `fill:face` or `fill:faces`."""
        return self.keeps_faces or self.zoom is not None

    def without_faces(self) -> Self:
        """Returns `fill:auto` in place of `fill:face` or `fill:faces`.

        Any other resize stays.
        """
        return replace(self, zoom=None, keeps_faces=False)

    # This is cached because fractions are slow, and every check of a URL asks for the same sizes. The cache keeps the
    # steps alive, which is harmless because they are small.
    @lru_cache(maxsize=1024)  # noqa: B019
    def size_after(self, size: Size) -> Size:
        if self.width is None or self.height is None or self.fit is Fit.FIT:
            return self._fitted_size(size)
        if not self.down:
            return self.width, self.height

        width, height = size
        if self.fit is Fit.STRETCH:
            return min(self.width, width), min(self.height, height)
        # With `fill:down`, a box that is too large keeps its shape, and shrinks until the picture can fill it. So a box
        # of 400 × 200 on a picture of 100 × 100 becomes 100 × 50.
        scale = min(Fraction(1), Fraction(width, self.width), Fraction(height, self.height))
        return whole_pixels(self.width * scale), whole_pixels(self.height * scale)

    def _fitted_size(self, size: Size) -> Size:
        """Returns the largest size with the picture's aspect ratio that keeps within the given sides."""
        width, height = size
        scales = []
        if self.width:
            scales.append(Fraction(self.width, width))
        if self.height:
            scales.append(Fraction(self.height, height))
        scale = min(scales)
        if self.down and scale >= 1:
            return size
        return whole_pixels(width * scale), whole_pixels(height * scale)

    def size_between(self, before: Size, after: Size) -> Size:
        # The sides are scaled one after the other, so in between the picture may have the larger width and height.
        return max(before[0], after[0]), max(before[1], after[1])


def _read_zoom(arguments: list[str]) -> Decimal:
    if not arguments:
        return DEFAULT_ZOOM
    return read_decimal(":".join(arguments), "after face a zoom", "1", "10")


@dataclass(frozen=True, slots=True, kw_only=True)
class Crop(Step):
    """Cuts out a part of `width` × `height` pixels, `x` from the left and `y` from the top."""

    name = "crop"
    description = "Cuts out a part: its width and height, then its left and top."
    examples = ("crop:90x90+1+1",)
    display_examples = ("crop:200x200+10+10",)
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True

    width: int
    height: int
    x: int
    y: int

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        area = _AREA.fullmatch(":".join(arguments))
        if area is None:
            raise InvalidProcessing("takes an area in pixels, WIDTHxHEIGHT+X+Y, as in crop:400x300+10+20.")
        width, height, x, y = map(int, area.groups())
        width = within(width, "the width", 1, MAX_KEPT_SIDE)
        height = within(height, "the height", 1, MAX_KEPT_SIDE)
        return cls(width=width, height=height, x=x, y=y)

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.width}x{self.height}+{self.x}+{self.y}"

    def size_after(self, size: Size) -> Size:
        width, height = size
        if self.x + self.width > width or self.y + self.height > height:
            raise InvalidProcessing(
                f"reaches beyond the picture, which has {width} × {height} pixels here. Choose an area within it."
            )
        return self.width, self.height


@dataclass(frozen=True, slots=True, kw_only=True)
class Trim(Filter):
    """Cuts off a border of one colour.

    The `amount` is how far a pixel may differ from the border's colour. Only the worker finds the border, so
    `size_after` returns the untrimmed size, and limits apply to that.

    Attributes:
        colour: The border's colour as RRGGBB or `transparent`, or None for the colour of the top left corner.
        equal_x: Whether the left and the right side lose the same number of pixels.
        equal_y: The same for the top and the bottom.
    """

    name = "trim"
    description = "Cuts off borders that have the corner's colour."
    takes = AmountRange("a tolerance", "0", "255")
    default = "10"
    examples = ()
    display_examples = "trim", "trim:30"
    amount_name = "tolerance"
    cost = Cost(decodes=True)
    works_in_p3 = True
    keeps_pixels_apart = True

    colour: str | None = None
    equal_x: bool = False
    equal_y: bool = False

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        tolerance, *options = arguments or [cls.default]
        amount = read_decimal(tolerance, *cls.takes)
        colours = [each.removeprefix("#") for each in options if each not in ("equal-x", "equal-y")]
        if len(colours) > 1 or not all(re.fullmatch("[0-9a-f]{6}|transparent", colour) for colour in colours):
            raise InvalidProcessing(
                "takes a tolerance; a colour, equal-x and equal-y may follow, as in trim:10:ffffff:equal-x."
            )
        return cls(
            amount=amount,
            colour=colours[0] if colours else None,
            equal_x="equal-x" in options,
            equal_y="equal-y" in options,
        )

    @property
    def canonical(self) -> str:
        words = [self.name, plain(self.amount)]
        if self.colour:
            words.append(self.colour)
        if self.equal_x:
            words.append("equal-x")
        if self.equal_y:
            words.append("equal-y")
        return ":".join(words)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rotate(Step):
    """Rotates clockwise by 90, 180 or 270 `degrees`."""

    name = "rotate"
    description = "Turns the picture clockwise."
    examples = ("rotate:90",)
    described_arguments = (ArgumentFacts("degrees", "choice", choices=("90", "180", "270")),)
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True

    degrees: int

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        if arguments not in (["90"], ["180"], ["270"]):
            raise InvalidProcessing("takes 90, 180 or 270 degrees, clockwise, as in rotate:90.")
        return cls(degrees=int(arguments[0]))

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.degrees}"

    def size_after(self, size: Size) -> Size:
        width, height = size
        return size if self.degrees == 180 else (height, width)


class Flip(Step):
    name = "flip"
    description = "Swaps top and bottom."
    examples = ("flip",)
    described_arguments = ()
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True


class Mirror(Step):
    name = "mirror"
    description = "Swaps left and right."
    examples = ("mirror",)
    described_arguments = ()
    works_on_gray = True
    works_in_p3 = True
    keeps_pixels_apart = True
