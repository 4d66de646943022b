"""Reads the boxes of a HEIC or AVIF file that describe its items.

A *box* is a length, a name of four letters, and contents, which may be more boxes. An *item* is a numbered part of the
file, such as a picture, a tile or the EXIF data. These boxes describe the items:

    meta
        pitm    which item is the main picture
        iinf    each item's type, in a box `infe`
        iloc    where each item's bytes are
        idat    the bytes of small items; the others are in `mdat`, outside of `meta`
        iref    references between items, such as from a grid to its tiles
        iprp    properties: `ipco` lists them, and `ipma` assigns them to items

Sources: ISO/IEC 14496-12, 8.11; ISO/IEC 23008-12, 6.5 (properties).
"""

import struct
from collections.abc import Iterator

from common.formats.header import Extent, FileBytes

# A file has a budget of steps, which bounds the work on a hostile one. At this price, it allows for 20,000 parts.
# A phone's picture of 200 megapixels has about 1,000 tiles, each in four lists.
_STEPS_A_PART = 20
# An item's "construction method" in `iloc`: what its offsets refer to.
_IN_FILE = 0
_IN_IDAT = 1


class Span:
    """A part of the file that is read from front to back."""

    def __init__(self, file: FileBytes, at: int, end: int) -> None:
        self.file = file
        self.at = at
        self.end = end

    def number(self, length: int) -> int:
        return int.from_bytes(self.take(length), "big") if length else 0

    def signed(self, length: int) -> int:
        return int.from_bytes(self.take(length), "big", signed=True)

    def take(self, length: int) -> bytes:
        """Returns a copy of the next bytes. The caller has to limit the length."""
        self.at += length
        if self.at > self.end:
            raise self.file.damaged("one of its parts ends early")
        return self.file.content[self.at - length : self.at]

    def versioned(self) -> tuple[int, int]:
        """Returns the version and the flags that many boxes begin with."""
        return divmod(self.number(4), 1 << 24)

    def boxes(self) -> Iterator[tuple[bytes, Span]]:
        """Yields the name and the contents of each box. A box of length 0 reaches to the end."""
        while self.at < self.end:
            start = self.at
            length = self.number(4)
            name = self.take(4)
            if length == 1:  # the real length follows, in 64 bits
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
        """Charges the file's budget of steps, and raises UnsupportedMedia once that is used up."""
        self.file.spend(parts * _STEPS_A_PART)


Properties = list[tuple[bytes, Span]]


def inside_meta(file: Span) -> dict[bytes, Span]:
    """Returns the boxes inside `meta`, by name. If there are several of a name, the first one counts."""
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


def item_extents(iloc: Span, idat: Span | None) -> Iterator[tuple[int, tuple[Extent, ...]]]:
    """Yields each item, and the ranges of the file that hold its bytes. An item built from other items has none."""
    version, _ = iloc.versioned()
    # Four numbers of four bits say how many bytes the fields below take.
    offset_bytes, length_bytes = divmod(iloc.number(1), 16)
    base_bytes, index_bytes = divmod(iloc.number(1), 16)
    if version == 0:
        index_bytes = 0
    id_bytes = 4 if version == 2 else 2
    item_count = iloc.number(id_bytes)
    for _ in range(item_count):
        item = iloc.number(id_bytes)
        method = iloc.number(2) & 0xF if version else _IN_FILE
        iloc.at += 2  # which file: always this one
        base = iloc.number(base_bytes)
        end = iloc.file.size
        if method == _IN_IDAT and idat is not None:
            base += idat.at
            end = idat.end
        extents = []
        extent_count = iloc.number(2)
        iloc.spend(extent_count + 1)
        for _ in range(extent_count):
            iloc.at += index_bytes
            start = base + iloc.number(offset_bytes)
            length = iloc.number(length_bytes)
            extents.append((start, start + length if length else end))
        yield item, tuple(extents) if method in (_IN_FILE, _IN_IDAT) else ()


def kinds(iinf: Span) -> Iterator[tuple[int, bytes]]:
    """Yields each item and its type, such as `av01`, `grid` or `Exif`."""
    version, _ = iinf.versioned()
    iinf.take(4 if version else 2)  # the number of entries
    for name, entry in iinf.boxes():
        if name == b"infe":
            version, _ = entry.versioned()
            if version >= 2:  # earlier versions have no type
                item = entry.number(2 if version == 2 else 4)
                entry.at += 2  # how the item is protected
                yield item, entry.take(4)


def properties(iprp: Span) -> dict[int, Properties]:
    """Returns the properties of each item, as the names and contents of their boxes."""
    found: dict[int, Properties] = {}
    parts = list(iprp.boxes())
    listed = next((list(part.boxes()) for name, part in parts if name == b"ipco"), [])
    for name, part in parts:
        if name == b"ipma":
            for item, positions in _assignments(part):
                assigned = [listed[position - 1] for position in positions if 0 < position <= len(listed)]
                found.setdefault(item, []).extend(assigned)
    return found


def _assignments(ipma: Span) -> Iterator[tuple[int, list[int]]]:
    """Yields each item, and the positions of its properties in `ipco`, counted from 1."""
    version, flags = ipma.versioned()
    # A position's highest bit only says whether the property is essential.
    position_bytes, mask = (2, 0x7FFF) if flags & 1 else (1, 0x7F)
    item_count = ipma.number(4)
    for _ in range(item_count):
        item = ipma.number(4 if version else 2)
        count = ipma.number(1)
        ipma.spend(count + 1)
        yield item, [ipma.number(position_bytes) & mask for _ in range(count)]


def references(iref: Span) -> Iterator[tuple[bytes, int, tuple[int, ...]]]:
    """Yields each reference: its kind, the item that it belongs to, and the items that it names."""
    version, _ = iref.versioned()
    id_bytes = 4 if version else 2
    for name, entry in iref.boxes():
        item = entry.number(id_bytes)
        count = entry.number(2)
        entry.spend(count)
        yield name, item, struct.unpack(f">{count}{'I' if version else 'H'}", entry.take(count * id_bytes))
