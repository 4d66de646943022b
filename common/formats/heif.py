"""HEIC and AVIF: reads the boxes that describe the file's main picture. In a sequence, that is the still picture in front.

Sources: ISO/IEC 14496-12, 8.11 (boxes of items); ISO/IEC 23008-12, 6.5 (properties) and 6.6.2.3 (grids).
"""

from collections.abc import Iterator
from dataclasses import dataclass
from fractions import Fraction
from graphlib import CycleError, TopologicalSorter
from itertools import chain

from common.errors import TooLarge
from common.formats import Size
from common.formats.header import Box, Extent, FileBytes, Header

# A phone's picture of 200 megapixels has about 1,000 tiles, each in four lists. This allows for 20,000 parts.
_STEPS_A_PART = 20
_LONGEST_PROFILE = 4 << 20
_HEVC_SETTINGS_BYTES = 23
_GRID = b"grid"
_ALPHA = (b"urn:mpeg:mpegB:cicp:systems:auxiliary:alpha\0", b"urn:mpeg:hevc:2015:auxid:1\0")
# EXIF's orientation, by what is mirrored (nothing, top and bottom, left and right), and then by quarter turns to the left.
_ORIENTATIONS = {None: (1, 8, 3, 6), 0: (4, 5, 2, 7), 1: (2, 7, 4, 5)}


@dataclass(frozen=True, slots=True, kw_only=True)
class HeifHeader(Header):
    """`part` is what the file shows of the decoded picture, whose size is `coded_size`. `size` is that of the part, before the
    orientation is applied.

    `coding`: `hvc1` or `av01`. `profile`: an ICC profile. `colours`: the numbers of primaries and transfer characteristics in ITU-T
    H.273. `coded`: where the coded pixels are, for each tile and for the transparency. `hevc_settings`: where each description of
    HEVC's settings begins."""

    coding: bytes
    coded_size: Size
    part: Box
    profile: bytes | None
    colours: tuple[int, int] | None
    coded: tuple[tuple[Extent, ...], ...]
    hevc_settings: tuple[int, ...]


def read_heif(data: FileBytes) -> HeifHeader:
    return _Items(_Span(data, 0, data.size)).header()


class _Span:
    """A part of the file that is read from front to back."""

    def __init__(self, file: FileBytes, at: int, end: int) -> None:
        self.file, self.at, self.end = file, at, end

    def number(self, length: int) -> int:
        return int.from_bytes(self.take(length), "big")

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
        return self.number(1), self.number(3)

    def boxes(self) -> Iterator[tuple[bytes, "_Span"]]:
        """Yields the name and the contents of each box. A box of length 0 reaches to the end."""
        while self.at < self.end:
            start, length, name = self.at, self.number(4), self.take(4)
            if length == 1:
                length = self.number(8)
            end = start + length if length else self.end
            if end > self.end:
                # The places of the pixels are checked one by one, so `mdat` may be cut off here.
                if self.end == self.file.size and name != b"mdat":
                    raise self.file.cut_off()
                end = self.end
            if end < self.at:
                raise self.file.damaged("one of its parts has an impossible length")
            yield name, self.part(self.at, end)
            self.at = end

    def part(self, at: int, end: int) -> "_Span":
        self.spend()
        return _Span(self.file, at, end)

    def spend(self, parts: int = 1) -> None:
        self.file.spend(parts * _STEPS_A_PART)


class _Items:
    """What the `meta` box says about the file's items. The picture, its tiles and its transparency are items."""

    def __init__(self, file: _Span) -> None:
        self._file = file.file
        self._spend = file.spend
        self._boxes = _inside_meta(file)
        self._kinds = dict(_kinds(self._box(b"iinf")))
        self._places = dict(self._read_places(self._box(b"iloc")))
        self._properties = _properties(self._box(b"iprp"))
        self._references = list(_references(self._boxes[b"iref"])) if b"iref" in self._boxes else []
        # The tiles of each picture that consists of tiles. They are looked up once, because a hostile file has thousands of such
        # pictures. If one has several lists of tiles, the first one counts.
        self._tiles_of = {of: tiles for name, of, tiles in reversed(self._references) if name == b"dimg" and tiles}

    def header(self) -> HeifHeader:
        self._refuse_cycles()
        file, box = self._file, self._box(b"pitm")
        item = box.number(2 if box.versioned()[0] == 0 else 4)
        tiles = self._tiles(item)
        coding = self._kinds.get(tiles[0], b"")
        if coding not in (b"hvc1", b"av01"):
            raise file.unsupported("another coding than HEVC and AV1", "JPEG")
        size, tile = self._size_of(item), self._size_of(tiles[0])
        file.check_size(size)
        if len(tiles) * tile[0] * tile[1] > file.limits.total_pixels:
            raise TooLarge(f"The picture's tiles have more than {file.limits.total_pixels} pixels. Save it as JPEG and send that.")
        beside = {of for name, of, to in self._references if name == b"auxl" and item in to}
        coded = chain(tiles, (tile for one in beside if self._is_alpha(one) for tile in self._tiles(one)))
        profile, colours = self._colours(item, tiles[0])
        left, top, right, bottom = part = self._part(item, size)
        return HeifHeader(
            kind=file.kind,
            size=(right - left, bottom - top),
            orientation=self._orientation(item),
            coding=coding,
            coded_size=size,
            part=part,
            profile=profile,
            colours=colours,
            coded=tuple(self._extents(one) for one in coded),
            hevc_settings=tuple(
                {
                    box.at
                    for of in self._properties.values()
                    for name, box in of
                    if name == b"hvcC" and box.end - box.at >= _HEVC_SETTINGS_BYTES
                }
            ),
        )

    def _refuse_cycles(self) -> None:
        """libheif waits for ever if it needs a picture to decode that picture's own transparency."""
        needs: TopologicalSorter[int] = TopologicalSorter()
        for name, of, named in self._references:
            if name == b"dimg":
                needs.add(of, *named)
            elif name == b"auxl":
                for picture in named:
                    needs.add(picture, of)
        try:
            needs.prepare()
        except CycleError:
            raise self._file.damaged("its parts refer to each other in a circle") from None

    def _box(self, name: bytes) -> _Span:
        if name not in self._boxes:
            raise self._file.damaged(f"it has no {name.decode()}")
        box = self._boxes[name]
        return box.part(box.at, box.end)

    def _tiles(self, item: int) -> list[int]:
        """Returns the tiles of a picture, or the picture itself if it is in one piece."""
        if self._kinds.get(item) != _GRID:
            return [item]
        if item not in self._tiles_of:
            raise self._file.damaged("its tiles are missing")
        return list(self._tiles_of[item])

    def _found(self, item: int, name: bytes) -> _Span | None:
        return next((box.part(box.at, box.end) for kind, box in self._properties.get(item, ()) if kind == name), None)

    def _size_of(self, item: int) -> Size:
        box = self._found(item, b"ispe")
        if box is None:
            raise self._file.damaged("it does not say how large the picture is")
        box.versioned()
        return box.number(4), box.number(4)

    def _part(self, item: int, size: Size) -> Box:
        """Reads the width and the height of the part, and the distance of its middle from the picture's, all as fractions."""
        box = self._found(item, b"clap")
        if box is None:
            return 0, 0, *size
        numbers = [(box.signed(4), box.signed(4)) for _ in range(4)]
        if any(below <= 0 for _, below in numbers):
            raise self._file.damaged("the part of the picture to show has an impossible size")
        width, height, x, y = (Fraction(*number) for number in numbers)
        left, top = int((size[0] - width) / 2 + x), int((size[1] - height) / 2 + y)
        right, bottom = left + round(width), top + round(height)
        if not (0 <= left < right <= size[0] and 0 <= top < bottom <= size[1]):
            raise self._file.damaged("the part to show reaches beyond the picture")
        return left, top, right, bottom

    def _orientation(self, item: int) -> int:
        turned, mirrored = self._found(item, b"irot"), self._found(item, b"imir")
        return _ORIENTATIONS[mirrored.number(1) & 1 if mirrored else None][turned.number(1) & 3 if turned else 0]

    def _colours(self, item: int, tile: int) -> tuple[bytes | None, tuple[int, int] | None]:
        """Returns the picture's own profile and colour space, or else its tiles'."""
        profile, colours = None, None
        for name, found in (*self._properties.get(item, ()), *self._properties.get(tile, ())):
            if name == b"colr":
                box = found.part(found.at, found.end)
                kind = box.take(4)
                if kind == b"nclx":
                    colours = colours or (box.number(2), box.number(2))
                elif kind in (b"prof", b"rICC") and box.end - box.at <= _LONGEST_PROFILE:
                    profile = profile or box.take(box.end - box.at)
        return profile, colours

    def _is_alpha(self, item: int) -> bool:
        box = self._found(item, b"auxC")
        return box is not None and box.take(min(box.end - box.at, 64))[4:].startswith(_ALPHA)

    def _extents(self, item: int) -> tuple[Extent, ...]:
        extents = self._places.get(item)
        if not extents:
            raise self._file.damaged("it does not say where all of its pixels are")
        self._spend(len(extents))  # several tiles may be one item
        if any(end > self._file.size for _, end in extents):
            raise self._file.cut_off()
        if any(start >= end for start, end in extents):
            raise self._file.damaged("some of its pixels are missing")
        return extents

    def _read_places(self, box: _Span) -> Iterator[tuple[int, tuple[Extent, ...]]]:
        """Yields each item, and where its bytes are."""
        version, _ = box.versioned()
        sizes = box.number(2)
        of_offset, of_length, of_base, of_index = sizes >> 12, sizes >> 8 & 15, sizes >> 4 & 15, sizes & 15 if version else 0
        inside = self._boxes.get(b"idat")
        for _ in range(box.number(4 if version == 2 else 2)):
            item = box.number(4 if version == 2 else 2)
            method = box.number(2) & 15 if version else 0
            box.take(2)  # which file: always this one
            base, end = box.number(of_base), self._file.size
            if method == 1 and inside is not None:
                base, end = base + inside.at, inside.end
            extents = []
            count = box.number(2)
            box.spend(count + 1)
            for _ in range(count):
                box.take(of_index)
                start, length = base + box.number(of_offset), box.number(of_length)
                extents.append((start, start + length if length else end))
            yield item, tuple(extents) if method < 2 else ()


def _inside_meta(file: _Span) -> dict[bytes, _Span]:
    """Returns the boxes inside `meta`."""
    if sum(name in (b"meta", b"mini") for name in _names(file)) > 1:
        # libheif would use the last one, which isn't checked here.
        raise file.file.damaged("it has several lists of its contents")
    for name, box in file.boxes():
        if name == b"meta":
            box.versioned()
            # As for libheif, the first one counts if there are several.
            found = dict(reversed(list(box.boxes())))
            if b"pitm" not in found:
                raise file.file.unsupported("a video without a still picture", "JPEG")
            return found
    raise file.file.damaged("it has no list of its contents")


def _names(file: _Span) -> Iterator[bytes]:
    """Yields the names of the file's boxes. It accepts any length, because some programs append bytes that aren't a box."""
    at = 0
    while at < file.end:
        file.spend()
        head = file.file.content[at : at + 16]
        yield head[4:8]
        length = int.from_bytes(head[:4], "big")
        at += (int.from_bytes(head[8:], "big") if length == 1 else length) or file.end


def _kinds(box: _Span) -> Iterator[tuple[int, bytes]]:
    version, _ = box.versioned()
    box.take(4 if version else 2)
    for name, entry in box.boxes():
        if name == b"infe":
            version, _ = entry.versioned()
            if version >= 2:
                item, _ = entry.number(2 if version == 2 else 4), entry.take(2)
                yield item, entry.take(4)


def _properties(box: _Span) -> dict[int, list[tuple[bytes, _Span]]]:
    """Returns the properties of each item. The file has one list of properties, and another list that assigns them to items."""
    found: dict[int, list[tuple[bytes, _Span]]] = {}
    parts = list(box.boxes())
    # As for libheif, the first list counts, wherever it is.
    listed = next((list(part.boxes()) for name, part in parts if name == b"ipco"), [])
    for name, part in parts:
        if name == b"ipma":
            version, flags = part.versioned()
            for _ in range(part.number(4)):
                item, count = part.number(4 if version else 2), part.number(1)
                part.spend(count + 1)
                numbers = [part.number(2) & 0x7FFF if flags & 1 else part.number(1) & 0x7F for _ in range(count)]
                found.setdefault(item, []).extend(listed[number - 1] for number in numbers if 0 < number <= len(listed))
    return found


def _references(box: _Span) -> Iterator[tuple[bytes, int, tuple[int, ...]]]:
    """Yields each reference: its kind, the item that it belongs to, and the items that it names."""
    width = 4 if box.versioned()[0] else 2
    for name, entry in box.boxes():
        item, count = entry.number(width), entry.number(2)
        entry.spend(count)
        # libheif ignores a reference's length, and skips 16 bytes after `uuid`. It could find references that aren't checked here.
        if entry.end - entry.at != count * width or name == b"uuid":
            raise box.file.damaged("one of its references has the wrong length")
        yield name, item, tuple(entry.number(width) for _ in range(count))
