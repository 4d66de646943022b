"""Collects the steps for a thumbor URL, and tracks the picture's size from step to step."""

from dataclasses import dataclass, field

from common.domain.processings.processing import parse
from common.domain.steps import Resize
from common.formats import Size
from gateway.dialects.thumbor.filters import Colour


@dataclass(slots=True)
class Plan:
    """The steps so far, and the state in which they leave the picture."""

    size: Size
    is_trimmed: bool  # only the worker knows the size that a trim leaves, so `size` is a guess
    steps: list[str] = field(default_factory=list)
    box: Size = (0, 0)  # the size that the URL asks for; a side is 0 if the URL leaves it open
    background: Colour | None = None  # for everything that is transparent in the end

    def add(self, step: str) -> None:
        """Appends a step, and updates the size. Raises InvalidProcessing if the step is invalid."""
        self.size = parse(step).steps[0].size_after(self.size)
        self.steps.append(step)

    def scale(self, width: int, height: int) -> None:
        """Resizes to exactly this size, which differs from the picture's shape only by rounding."""
        width = max(1, width)
        height = max(1, height)
        if (width, height) == self.size:
            return

        if Resize(width=width).size_after(self.size) == (width, height):
            self.add(f"resize:{width}")
        elif Resize(height=height).size_after(self.size) == (width, height):
            self.add(f"resize:x{height}")
        else:
            self.add(f"resize:{width}x{height}:stretch")

    def offer_background(self, colour: Colour | None) -> None:
        """Sets the background, unless an earlier filter has set one."""
        if self.background is None:
            self.background = colour
