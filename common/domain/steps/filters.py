"""The steps that change a picture's colours or its detail."""

from dataclasses import dataclass
from typing import Self

from common.domain.steps.arguments import read_pixels
from common.domain.steps.step import Cost, Filter, Step
from common.errors import InvalidProcessing


class Grayscale(Step):
    name = "grayscale"
    examples = ("grayscale",)


class Brightness(Filter):
    """Adds `amount` percent of white to each colour channel."""

    name = "brightness"
    takes = "a percentage", "-100", "100"
    examples = ("brightness:20",)


class Contrast(Filter):
    """Scales each colour channel's distance from mid gray by 1 + `amount` / 100."""

    name = "contrast"
    takes = "a percentage", "-100", "300"
    examples = ("contrast:-20",)


class Saturation(Filter):
    """Scales each colour's distance from the gray of the same luma by 1 + `amount` / 100."""

    name = "saturation"
    takes = "a percentage", "-100", "900"
    examples = ("saturation:50",)
    cost = Cost(simd=10, stock=10)


class Blur(Filter):
    name = "blur"
    takes = "a sigma in pixels", "0.1", "100"
    examples = "blur:1", "blur:100"
    cost = Cost(simd=15, stock=50)
    works_on_gray = True


class Sharpen(Filter):
    name = "sharpen"
    takes = "an amount", "0.1", "10"
    default = "1"
    examples = ("sharpen:2",)
    cost = Cost(simd=25, stock=55)


@dataclass(frozen=True, slots=True, kw_only=True)
class Pixelate(Step):
    """Gives each block of `side` × `side` pixels its mean colour.

    The first block is at the top left.
    """

    name = "pixelate"
    examples = "pixelate:2", "pixelate:1000"
    cost = Cost(simd=5, stock=5)
    works_on_gray = True

    side: int

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        if len(sides := read_pixels(arguments, "the side", 2, 1000)) != 1:
            raise InvalidProcessing("takes the side of a block in pixels, as in pixelate:8.")
        return cls(side=sides[0])

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.side}"
