"""The step that hides faces or an area, and how a picture is searched for the faces."""

import math
import re
from dataclasses import dataclass, replace
from fractions import Fraction
from typing import Self

from common.domain.steps.geometry import Crop
from common.domain.steps.step import Cost, Step
from common.errors import InvalidProcessing
from common.formats import Size

BLUR = "blur"
PIXELATE = "pixelate"
_ARGUMENTS = re.compile(
    r"(faces?|(?P<area>[0-9]+x[0-9]+\+[0-9]+\+[0-9]+))(:(?P<word>blur|pixelate)|:#?(?P<colour>[0-9a-f]{6}))?"
)
_HOW = (
    "takes faces or an area, and then perhaps blur, pixelate or a colour, "
    "as in redact:faces or redact:400x300+10+20:000000."
)

# The detector sees a square of this many pixels. Neighbouring squares overlap by a small face.
TILE = 192
_TILE_STEP = 172
# It finds a face from about 12 of its pixels on. So the finest search shrinks the picture by this factor, or to so many
# pixels.
_FINEST_SCALE = 0.75
_SEARCHED_PIXELS = 1_990_000
# Each further search is coarser by this factor, until one square holds the picture.
_COARSER = 2.5


@dataclass(frozen=True, slots=True, kw_only=True)
class Redact(Step):
    """Hides an `area`, or else all faces.

    `style`: BLUR, PIXELATE, or a colour as RRGGBB.

    Faces are hidden in the whole original, so `Processing.with_faces_first` moves that step to the start.
    """

    name = "redact"
    description = "Hides all faces, or an area."
    examples = "redact:90x90+1+1", "redact:90x90+1+1:pixelate", "redact:90x90+1+1:ff0000"
    shown_examples = "redact:200x200+10+10", "redact:faces", "redact:faces:pixelate"
    cost = Cost(simd=8, stock=20)
    works_in_p3 = True
    keeps_pixels_apart = True

    area: Crop | None = None
    style: str = BLUR

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        if (found := _ARGUMENTS.fullmatch(":".join(arguments))) is None:
            raise InvalidProcessing(_HOW)
        return cls(
            area=Crop.parse([found["area"]]) if found["area"] else None, style=found["word"] or found["colour"] or BLUR
        )

    @property
    def canonical(self) -> str:
        from common.domain.steps import STEPS

        # Its text would call the plugin, which may hide nothing.
        if STEPS[self.name] is not Redact:
            raise InvalidProcessing(
                "redact: a plugin has a step of this name, so nothing can be hidden. Rename the plugin's step."
            )
        what = self.area.canonical.partition(":")[2] if self.area else "faces"
        return f"{self.name}:{what}" if self.style == BLUR else f"{self.name}:{what}:{self.style}"

    def scaled(self, scale: Fraction) -> Self:
        """Returns the step for a picture that is scaled by this factor.

        The area is rounded outwards.
        """
        if (area := self.area) is None:
            return self
        return replace(self, area=covering(area.x * scale, area.y * scale, area.width * scale, area.height * scale))


def covering(x: Fraction | float, y: Fraction | float, width: Fraction | float, height: Fraction | float) -> Crop:
    """Returns the smallest area of whole pixels that has this rectangle."""
    left, top = math.floor(x), math.floor(y)
    return Crop(x=left, y=top, width=max(1, math.ceil(x + width) - left), height=max(1, math.ceil(y + height) - top))


def hides_faces(step: Step) -> bool:
    return isinstance(step, Redact) and step.area is None


def is_area(step: Step) -> bool:
    return isinstance(step, Redact) and step.area is not None


def search_tiles(size: Size) -> list[tuple[float, float, float]]:
    """Returns the squares in which a picture of that size is searched for faces.

    Each has its middle and its side, in pixels.
    """
    tiles: list[tuple[float, float, float]] = []
    side = TILE / min(_FINEST_SCALE, math.sqrt(_SEARCHED_PIXELS / (size[0] * size[1])))
    # A square that has nearly all of the picture would find what the last one does.
    while side * 1.25 < max(size):
        tiles += [(x, y, side) for x in _middles(size[0], side) for y in _middles(size[1], side)]
        side *= _COARSER
    return [*tiles, (size[0] / 2, size[1] / 2, max(size))]


def _middles(length: int, side: float) -> list[float]:
    gaps = math.ceil((length - side) / (side * _TILE_STEP / TILE))
    return [side / 2 + (length - side) * number / gaps for number in range(gaps + 1)] if gaps > 0 else [length / 2]
