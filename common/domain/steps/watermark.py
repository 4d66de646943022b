"""The step that lays another image over a picture."""

from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Self
from uuid import UUID

from common.domain.steps.arguments import POSITIONS, Point, plain, position_text, read_decimal, read_id, read_position
from common.domain.steps.placement import Placement
from common.domain.steps.step import Cost, Step
from common.errors import InvalidProcessing
from common.formats import Size

_REDACT = "redact"
# As a fraction of the picture's width, on all sides.
_MARGIN = 0.02


@dataclass(frozen=True, slots=True, kw_only=True)
class Watermark(Step):
    """Lays the original of another image over the picture.

    `scale`: its width, as a fraction of the picture's.

    A `placement` takes the place of `position` and `scale`. `hides_faces`: the mark is drawn as after `redact:faces`.
    """

    name = "watermark"
    description = "Lays another of your images over the picture."
    examples = ()
    shown_examples = ("watermark:01936c2e-7b1a-7c3d-9e4f-5a6b7c8d9e0f:top-left",)
    # Between a mark of the usual size and one that covers the picture.
    cost = Cost(simd=8, stock=12)
    works_in_p3 = True
    keeps_pixels_apart = True

    image_id: UUID
    position: Point = POSITIONS["bottom-right"]
    scale: Decimal = Decimal("0.2")
    opacity: Decimal = Decimal(1)
    placement: Placement | None = None
    hides_faces: bool = False

    @classmethod
    def parse(cls, arguments: list[str]) -> Self:
        if arguments[-1:] == [_REDACT] and arguments[-2:-1] != [_REDACT]:
            return replace(cls.parse(arguments[:-1]), hides_faces=True)
        if arguments[1:2] == ["at"] and (image_id := read_id(arguments[0])):
            placement = Placement.parse(arguments[2:6] + arguments[7:])
            opacity = "".join(arguments[6:7]) or "1"
            return cls(image_id=image_id, placement=placement, opacity=read_decimal(opacity, "an opacity", "0", "1"))
        if not 1 <= len(arguments) <= 4 or (image_id := read_id(arguments[0])) is None:
            raise InvalidProcessing(
                "takes the id of an uploaded image; a position, a scale and an opacity may follow, "
                "as in watermark:ID:top:0.3:0.5."
            )
        position, scale, opacity = [*arguments, "", "", ""][1:4]
        usual = cls(image_id=image_id)
        return cls(
            image_id=image_id,
            position=read_position(position, "the id") if position else usual.position,
            scale=read_decimal(scale, "a scale", "0.001", "1") if scale else usual.scale,
            opacity=read_decimal(opacity, "an opacity", "0", "1") if opacity else usual.opacity,
        )

    @property
    def canonical(self) -> str:
        if self.hides_faces:
            return f"{replace(self, hides_faces=False).canonical}:{_REDACT}"
        if at := self.placement:
            parts = (part.canonical for part in (at.x, at.y, at.width, at.height))
            return ":".join((self.name, str(self.image_id), "at", *parts, plain(self.opacity), *["down"] * at.down))
        usual = Watermark(image_id=self.image_id)
        given = (
            3
            if self.opacity != usual.opacity
            else 2
            if self.scale != usual.scale
            else int(self.position != usual.position)
        )
        options = position_text(self.position), plain(self.scale), plain(self.opacity)
        return ":".join((self.name, str(self.image_id), *options[:given]))

    @property
    def enlarges(self) -> bool:
        """Whether a mark that is smaller than its box is made to fill it."""
        return self.placement is None or self.placement.enlarges

    def box(self, size: Size) -> Size:
        """Returns the box that the mark is fitted into, on a picture of that size."""
        if self.placement:
            return self.placement.box(size)
        return max(1, round(size[0] * self.scale)), size[1]

    def corner(self, size: Size, mark: Size) -> list[int]:
        """Returns the left and the top edge of a mark without a `placement`."""
        return [_start(*along, round(size[0] * _MARGIN)) for along in zip(size, mark, self.position, strict=True)]


def _start(length: int, part: int, at: Decimal, margin: int) -> int:
    """Returns where the mark begins along one side: with its middle as near to `at` as the margin allows.

    A mark that needs the margin's space gets it.
    """
    margin = min(margin, (length - part) // 2)
    return min(max(int(float(at) * length - part / 2), margin), length - part - margin)
