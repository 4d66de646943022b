"""The steps for scanned and photographed pages."""

import re
from dataclasses import dataclass
from typing import Self

from common.domain.steps.arguments import within
from common.domain.steps.step import ArgumentFacts, Cost, Step
from common.errors import InvalidProcessing

MIN_DPI = 30
MAX_DPI = 1200


@dataclass(frozen=True, slots=True, kw_only=True)
class Dpi(Step):
    """Scales the picture to so many `dots` an inch of paper.

    Only the worker learns a scan's own resolution, so `size_after` returns the size unchanged. Once the resolution is
    known, processings/resolution.py puts a resize in the step's place.
    """

    name = "dpi"
    description = "Draws a page or resamples a scan at this resolution."
    examples = ("dpi:200",)
    display_examples = ("dpi:300",)
    described_arguments = (ArgumentFacts("resolution", "integer", MIN_DPI, MAX_DPI),)
    cost = Cost(simd=5, stock=20)
    works_on_gray = True
    works_in_p3 = True
    keeps_placeholder = True

    dots: int

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        if len(arguments) != 1 or not re.fullmatch("[0-9]{1,9}", arguments[0]):
            raise InvalidProcessing("takes a whole number of dots an inch, as in dpi:300.")
        return cls(dots=within(int(arguments[0]), "the resolution", MIN_DPI, MAX_DPI))

    @property
    def canonical(self) -> str:
        return f"{self.name}:{self.dots}"


class Whiten(Step):
    name = "whiten"
    description = "Evens out the light on a photographed page, so that its paper is white."
    examples = ("whiten",)
    described_arguments = ()
    cost = Cost(simd=60, stock=60, per_picture=20)
