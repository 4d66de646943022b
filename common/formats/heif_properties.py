"""What the properties of a HEIC or AVIF picture say about its crop, orientation and colours.

Source: ISO/IEC 23008-12, 6.5.
"""

from dataclasses import dataclass
from fractions import Fraction

from common.formats import Size
from common.formats.header import Box
from common.formats.heif_boxes import Properties, Span

_LONGEST_PROFILE = 4 << 20
# Points and directions in the stored picture are complex numbers, x + y * 1j, which add and scale like vectors.
_RIGHT = 1 + 0j
_DOWN = 1j
# EXIF's orientation, by where the shown picture's right and down point in the stored one.
_ORIENTATIONS = {
    (_RIGHT, _DOWN): 1,
    (-_RIGHT, _DOWN): 2,
    (-_RIGHT, -_DOWN): 3,
    (_RIGHT, -_DOWN): 4,
    (_DOWN, _RIGHT): 5,
    (-_DOWN, _RIGHT): 6,
    (-_DOWN, -_RIGHT): 7,
    (_DOWN, -_RIGHT): 8,
}


@dataclass(slots=True)
class _View:
    """The shown picture: its size, and where its top left corner and its two axes lie in the stored picture."""

    width: int
    height: int
    corner: complex = 0j
    right: complex = _RIGHT
    down: complex = _DOWN

    def crop(self, box: Box) -> None:
        left, top, right, bottom = box
        self.corner += left * self.right + top * self.down
        self.width, self.height = right - left, bottom - top

    def turn_left(self) -> None:
        self.corner += self.width * self.right
        self.right, self.down = self.down, -self.right
        self.width, self.height = self.height, self.width

    def mirror(self, *, left_to_right: bool) -> None:
        if left_to_right:
            self.corner += self.width * self.right
            self.right = -self.right
        else:
            self.corner += self.height * self.down
            self.down = -self.down

    def stored_box(self) -> Box:
        opposite = self.corner + self.width * self.right + self.height * self.down
        left, right = sorted([int(self.corner.real), int(opposite.real)])
        top, bottom = sorted([int(self.corner.imag), int(opposite.imag)])
        return left, top, right, bottom


def shown(properties: Properties, size: Size) -> tuple[Box, int]:
    """Returns the part of the stored picture that is shown, and its EXIF orientation.

    Crops (`clap`), rotations (`irot`) and mirrorings (`imir`) may come in any order. Each applies to the last result.
    """
    view = _View(*size)
    for name, found in properties:
        box = Span(found.file, found.at, found.end)  # a copy, because items share properties
        if name == b"clap":
            view.crop(_read_crop(box, view))
        elif name == b"irot":
            quarter_turns = box.number(1) & 3
            for _ in range(quarter_turns):
                view.turn_left()
        elif name == b"imir":
            view.mirror(left_to_right=bool(box.number(1) & 1))
    return view.stored_box(), _ORIENTATIONS[view.right, view.down]


def _read_crop(clap: Span, view: _View) -> Box:
    """Reads four fractions: the crop's width and height, and how far its middle is from the view's."""
    clap.spend(2)
    fractions = [(clap.signed(4), clap.signed(4)) for _ in range(4)]
    if any(denominator <= 0 for _, denominator in fractions):
        raise clap.file.damaged("the part of the picture to show has an impossible size")
    width, height, x, y = (Fraction(*fraction) for fraction in fractions)
    left = int((view.width - width) / 2 + x)
    top = int((view.height - height) / 2 + y)
    right, bottom = left + round(width), top + round(height)
    if not (0 <= left < right <= view.width and 0 <= top < bottom <= view.height):
        raise clap.file.damaged("the part to show reaches beyond the picture")
    return left, top, right, bottom


def colours(properties: Properties) -> tuple[bytes | None, bytes | None]:
    """Returns the first ICC profile, and the first code points (`nclx`), which name a standard colour space."""
    profile = None
    code_points = None
    for name, found in properties:
        if name == b"colr":
            box = found.part(found.at, found.end)
            kind = box.take(4)
            if kind == b"nclx":
                code_points = code_points or box.take(7)
            elif kind in (b"prof", b"rICC") and box.end - box.at <= _LONGEST_PROFILE:
                profile = profile or box.take(box.end - box.at)
    return profile, code_points
