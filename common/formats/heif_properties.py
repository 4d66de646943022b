"""The properties that say how a picture of a HEIC or AVIF file is shown. Source: ISO/IEC 23008-12, 6.5."""

from fractions import Fraction

from common.formats import Size
from common.formats.header import Box
from common.formats.heif_boxes import Span

Properties = list[tuple[bytes, Span]]

_LONGEST_PROFILE = 4 << 20
# EXIF's orientation, by where the upright picture's right and down point in the stored one. There, 1 is right and 1j is down.
_ORIENTATIONS = {(1, 1j): 1, (-1, 1j): 2, (-1, -1j): 3, (1, -1j): 4, (1j, 1): 5, (-1j, 1): 6, (-1j, -1): 7, (1j, -1): 8}


def shown(listed: Properties, size: Size) -> tuple[Box, int]:
    """Returns the part of the stored picture that is shown, and its orientation. The steps may come in any order."""
    # Where the shown picture has its top left corner, and where its right and down point. See _ORIENTATIONS.
    corner, right, down = 0j, 1 + 0j, 1j
    width, height = size
    for name, found in listed:
        box = Span(found.file, found.at, found.end)
        if name == b"clap":
            left, top, width, height = _part(box, (width, height))
            corner += left * right + top * down
        elif name == b"irot":
            for _ in range(box.number(1) & 3):  # quarter turns to the left
                corner, right, down, width, height = corner + width * right, down, -right, height, width
        elif name == b"imir" and box.number(1) & 1:
            corner, right = corner + width * right, -right
        elif name == b"imir":
            corner, down = corner + height * down, -down
    opposite = corner + width * right + height * down
    (left, last_x), (top, last_y) = (
        sorted(map(int, pair)) for pair in ((corner.real, opposite.real), (corner.imag, opposite.imag))
    )
    return (left, top, last_x, last_y), _ORIENTATIONS[right, down]


def _part(box: Span, size: Size) -> tuple[int, int, int, int]:
    """Returns left, top, width and height. The box has the size, and how far the middle is from the picture's, as fractions."""
    box.spend(2)
    numbers = [(box.signed(4), box.signed(4)) for _ in range(4)]
    if any(below <= 0 for _, below in numbers):
        raise box.file.damaged("the part of the picture to show has an impossible size")
    width, height, x, y = (Fraction(*number) for number in numbers)
    left, top = int((size[0] - width) / 2 + x), int((size[1] - height) / 2 + y)
    right, bottom = left + round(width), top + round(height)
    if not (0 <= left < right <= size[0] and 0 <= top < bottom <= size[1]):
        raise box.file.damaged("the part to show reaches beyond the picture")
    return left, top, right - left, bottom - top


def colours(listed: Properties) -> tuple[bytes | None, bytes | None]:
    """Returns the first profile and the first code points."""
    profile, code_points = None, None
    for name, found in listed:
        if name == b"colr":
            box = found.part(found.at, found.end)
            kind = box.take(4)
            if kind == b"nclx":
                code_points = code_points or box.take(7)
            elif kind in (b"prof", b"rICC") and box.end - box.at <= _LONGEST_PROFILE:
                profile = profile or box.take(box.end - box.at)
    return profile, code_points
