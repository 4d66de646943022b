"""The boxes of a HEIC or AVIF file that describe its items.

They list the items, their references, and the properties that say how they are shown.

Sources: ISO/IEC 14496-12, 8.11; ISO/IEC 23008-12, 6.5 (properties).
"""

from collections.abc import Iterator
from fractions import Fraction

from common.formats import Size
from common.formats.header import Box, Extent, FileBytes

# A phone's picture of 200 megapixels has about 1,000 tiles, each in four lists. This allows for 20,000 parts.
_STEPS_A_PART = 20
_LONGEST_PROFILE = 4 << 20
# EXIF's orientation, by where the upright picture's right and down point in the stored one. There, 1 is right and 1j is
# down.
_ORIENTATIONS = {(1, 1j): 1, (-1, 1j): 2, (-1, -1j): 3, (1, -1j): 4, (1j, 1): 5, (-1j, 1): 6, (-1j, -1): 7, (1j, -1): 8}


class Span:
    """A part of the file that is read from front to back."""

    def __init__(self, file: FileBytes, at: int, end: int) -> None:
        self.file = file
        self.at = at
        self.end = end

    def number(self, length: int) -> int:
        return int.from_bytes(self.take(length), "big")

    def signed(self, length: int) -> int:
        return int.from_bytes(self.take(length), "big", signed=True)

    def take(self, length: int) -> bytes:
        """Returns a copy of the next bytes.

        The caller has to limit the length.
        """
        self.at += length
        if self.at > self.end:
            raise self.file.damaged("one of its parts ends early")
        return self.file.content[self.at - length : self.at]

    def versioned(self) -> tuple[int, int]:
        """Returns the version and the flags that many boxes begin with."""
        return self.number(1), self.number(3)

    def boxes(self) -> Iterator[tuple[bytes, Span]]:
        """Yields the name and the contents of each box.

        A box of length 0 reaches to the end.
        """
        while self.at < self.end:
            start = self.at
            length = self.number(4)
            name = self.take(4)
            if length == 1:
                length = self.number(8)
            end = start + length if length else self.end
            if end > self.end:
                # The extents of the pixels are checked one by one, so `mdat` may be cut off here.
                if self.end == self.file.size and name != b"mdat":
                    raise self.file.cut_off()
                end = self.end
            if end < self.at:
                raise self.file.damaged("one of its parts has an impossible length")
            yield name, self.part(self.at, end)
            self.at = end

    def part(self, at: int, end: int) -> Span:
        self.spend()
        return Span(self.file, at, end)

    def spend(self, parts: int = 1) -> None:
        self.file.spend(parts * _STEPS_A_PART)


Properties = list[tuple[bytes, Span]]


def inside_meta(file: Span) -> dict[bytes, Span]:
    """Returns the boxes inside `meta`.

    If there are several of a name, the first one counts.
    """
    has_video = False
    for name, box in file.boxes():
        has_video |= name == b"moov"
        if name == b"mini":
            raise file.file.unsupported("the short header for small pictures (mini)", "JPEG")
        if name == b"meta":
            box.versioned()
            found = dict(reversed(list(box.boxes())))
            if b"pitm" not in found:
                raise file.file.unsupported("a video without a still picture", "JPEG")
            return found
    if has_video:
        raise file.file.unsupported("a video without a still picture", "JPEG")
    raise file.file.damaged("it has no list of its contents")


def item_extents(box: Span, inside: Span | None) -> Iterator[tuple[int, tuple[Extent, ...]]]:
    """Yields each item, and where its bytes are.

    `inside`: the box `idat`, which holds small items.
    """
    version, _ = box.versioned()
    sizes = box.number(2)
    of_offset = sizes >> 12
    of_length = sizes >> 8 & 15
    of_base = sizes >> 4 & 15
    of_index = sizes & 15 if version else 0
    for _ in range(box.number(4 if version == 2 else 2)):
        item = box.number(4 if version == 2 else 2)
        method = box.number(2) & 15 if version else 0
        box.take(2)  # which file: always this one
        base = box.number(of_base)
        end = box.file.size
        if method == 1 and inside is not None:
            base = base + inside.at
            end = inside.end
        extents = []
        count = box.number(2)
        box.spend(count + 1)
        for _ in range(count):
            box.take(of_index)
            start = base + box.number(of_offset)
            length = box.number(of_length)
            extents.append((start, start + length if length else end))
        yield item, tuple(extents) if method < 2 else ()


def kinds(box: Span) -> Iterator[tuple[int, bytes]]:
    version, _ = box.versioned()
    box.take(4 if version else 2)
    for name, entry in box.boxes():
        if name == b"infe":
            version, _ = entry.versioned()
            if version >= 2:
                item = entry.number(2 if version == 2 else 4)
                _ = entry.take(2)
                yield item, entry.take(4)


def properties(box: Span) -> dict[int, Properties]:
    """Returns the properties of each item.

    The file has one list of properties, and another list that assigns them to items.
    """
    found: dict[int, Properties] = {}
    parts = list(box.boxes())
    listed = next((list(part.boxes()) for name, part in parts if name == b"ipco"), [])
    for name, part in parts:
        if name == b"ipma":
            version, flags = part.versioned()
            for _ in range(part.number(4)):
                item = part.number(4 if version else 2)
                count = part.number(1)
                part.spend(count + 1)
                numbers = [part.number(2) & 0x7FFF if flags & 1 else part.number(1) & 0x7F for _ in range(count)]
                found.setdefault(item, []).extend(listed[number - 1] for number in numbers if 0 < number <= len(listed))
    return found


def references(box: Span) -> Iterator[tuple[bytes, int, tuple[int, ...]]]:
    """Yields each reference: its kind, the item that it belongs to, and the items that it names."""
    width = 4 if box.versioned()[0] else 2
    for name, entry in box.boxes():
        item = entry.number(width)
        count = entry.number(2)
        entry.spend(count)
        yield name, item, tuple(entry.number(width) for _ in range(count))


def shown(listed: Properties, size: Size) -> tuple[Box, int]:
    """Returns the part of the stored picture that is shown, and its orientation.

    The steps may come in any order.
    """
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
    """Returns left, top, width and height.

    The box has the size, and how far the middle is from the picture's, as fractions.
    """
    box.spend(2)
    numbers = [(box.signed(4), box.signed(4)) for _ in range(4)]
    if any(below <= 0 for _, below in numbers):
        raise box.file.damaged("the part of the picture to show has an impossible size")
    width, height, x, y = (Fraction(*number) for number in numbers)
    left = int((size[0] - width) / 2 + x)
    top = int((size[1] - height) / 2 + y)
    right, bottom = left + round(width), top + round(height)
    if not (0 <= left < right <= size[0] and 0 <= top < bottom <= size[1]):
        raise box.file.damaged("the part to show reaches beyond the picture")
    return left, top, right - left, bottom - top


def colours(listed: Properties) -> tuple[bytes | None, bytes | None]:
    """Returns the first profile and the first code points."""
    profile = None
    code_points = None
    for name, found in listed:
        if name == b"colr":
            box = found.part(found.at, found.end)
            kind = box.take(4)
            if kind == b"nclx":
                code_points = code_points or box.take(7)
            elif kind in (b"prof", b"rICC") and box.end - box.at <= _LONGEST_PROFILE:
                profile = profile or box.take(box.end - box.at)
    return profile, code_points
