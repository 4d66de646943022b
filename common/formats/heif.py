"""HEIC and AVIF: reads the boxes that describe the file's main picture, or an AVIF's animation.

Of a HEIC sequence, the still picture in front counts.

Source: ISO/IEC 23008-12, 6.5 (properties) and 6.6.2.3 (grids).
"""

from dataclasses import dataclass, replace

from common.errors import TooLarge
from common.formats import Format, Size
from common.formats.header import Box, Extent, FileBytes, Header
from common.formats.heif_boxes import Properties, Span, inside_meta, item_extents, kinds, properties, references
from common.formats.heif_properties import colours, shown
from common.formats.heif_tracks import read_track

# The fixed part of HEVC's settings, and a limit for the parameter sets that follow. Each tile is decoded with a copy.
_SETTINGS_BYTES = range(23, 16 * 1024)
# In the third byte of AV1's settings. Source: AV1 Codec ISO Media File Format Binding, 2.3.3.
_DEPTH = 0x60
_GRID = b"grid"
_DERIVED = {b"iovl": "pictures that are laid over each other", b"iden": "a picture that is derived from another one"}
_ALPHA = (b"urn:mpeg:mpegB:cicp:systems:auxiliary:alpha\0", b"urn:mpeg:hevc:2015:auxid:1\0")


@dataclass(frozen=True, slots=True)
class Tile:
    """Where its HEVC settings and its coded pixels are."""

    settings: Extent
    coded: tuple[Extent, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Layer:
    """The colours of a HEIC, or its transparency.

    The tiles come row by row, and cover at least `part`, which is shown.

    `code_points`: primaries, transfer characteristics, matrix and range, as the box `colr` has them.
    """

    tiles: tuple[Tile, ...]
    tile_size: Size
    columns: int
    part: Box
    orientation: int
    code_points: bytes | None


@dataclass(frozen=True, slots=True, kw_only=True)
class HeifHeader(Header):
    """What a HEIC or AVIF file says about its picture.

    `part` is what the file shows of the decoded picture, whose size is `coded_size`. `size` is that of the part, before
    the orientation is applied.

    `profile`: an ICC profile. `colours`: the numbers of primaries and transfer characteristics in ITU-T H.273.
    `layers`: the colours and perhaps the transparency if the coding is HEVC, and none for AV1. `matrix`: H.273's number
    of the way from the coded channels to RGB. `odd_alpha`: what libavif may refuse about the transparency.
    """

    coded_size: Size
    part: Box
    profile: bytes | None
    colours: tuple[int, int] | None
    matrix: int | None
    layers: tuple[Layer, ...] = ()
    is_premultiplied: bool = False
    odd_alpha: str | None = None


def read_heif(data: FileBytes) -> HeifHeader:
    file = Span(data, 0, data.size)
    track = read_track(file) if data.kind is Format.AVIF else None
    if track is None:
        return _Items(file).header()
    return replace(_header(data.kind, track.size, track.properties, []), frames=track.frames, loops=track.loops)


def _header(kind: Format, size: Size, own: Properties, of_tile: Properties) -> HeifHeader:
    profile, code_points = colours(own + of_tile)
    part, orientation = shown(own, size)
    return HeifHeader(
        kind=kind,
        size=(part[2] - part[0], part[3] - part[1]),
        orientation=orientation,
        coded_size=size,
        part=part,
        profile=profile,
        colours=(int.from_bytes(code_points[:2]), int.from_bytes(code_points[2:4])) if code_points else None,
        matrix=int.from_bytes(code_points[4:6]) if code_points else None,
    )


class _Items:
    """What the `meta` box says about the file's items.

    The picture, its tiles and its transparency are items.
    """

    def __init__(self, file: Span) -> None:
        self._file = file.file
        self._spend = file.spend
        self._boxes = inside_meta(file)
        self._kinds = dict(kinds(self._box(b"iinf")))
        self._item_extents = dict(item_extents(self._box(b"iloc"), self._boxes.get(b"idat")))
        self._properties = properties(self._box(b"iprp"))
        self._references = list(references(self._boxes[b"iref"])) if b"iref" in self._boxes else []
        # The tiles of each picture that consists of tiles. They are looked up once, because a hostile file has
        # thousands of such pictures. If one has several lists of tiles, the first one counts.
        self._tiles_of = {of: tiles for name, of, tiles in reversed(self._references) if name == b"dimg" and tiles}

    def header(self) -> HeifHeader:
        file = self._file
        box = self._box(b"pitm")
        item = box.number(2 if box.versioned()[0] == 0 else 4)
        first_tile = self._tiles(item)[0]
        coding = self._kinds.get(first_tile, b"")
        if coding not in (b"hvc1", b"av01"):
            raise file.unsupported(_DERIVED.get(coding, "another coding than HEVC and AV1"), "JPEG")
        size = self._checked_size(item)
        alphas = self._alphas({item})
        for one in (item, *alphas):
            for tile in self._tiles(one):
                self._extents(tile)
        return replace(
            _header(file.kind, size, self._properties[item], self._properties[first_tile]),
            layers=tuple(self._layer(one) for one in (item, *alphas[:1])) if coding == b"hvc1" else (),
            is_premultiplied=any(name == b"prem" and of == item for name, of, _ in self._references),
            odd_alpha=self._oddity(item, alphas[0]) if alphas and coding == b"av01" else None,
        )

    def _checked_size(self, item: int) -> Size:
        """Returns an item's size.

        Raises TooLarge if the picture or its tiles are over the limits.
        """
        tiles = self._tiles(item)
        limit = self._file.limits.total_pixels
        size = self._size_of(item)
        tile = self._size_of(tiles[0])
        self._file.check_size(size)
        if len(tiles) * tile[0] * tile[1] > limit:
            raise TooLarge(f"The picture's tiles have more than {limit} pixels. Save it as JPEG and send that.")
        return size

    def _layer(self, item: int) -> Layer:
        size = self._checked_size(item)
        items = self._tiles(item)
        tile_size = self._size_of(items[0])
        tiles = {one: self._tile(one, tile_size) for one in set(items)}
        columns = rows = 1
        if self._kinds.get(item) == _GRID:
            # It begins with a version and flags.
            layout = Span(self._file, *self._extents(item)[0]).take(4)
            rows, columns = layout[2] + 1, layout[3] + 1
            if self._alphas(set(tiles)) or any(self._shown(one, tile_size) != ((0, 0, *tile_size), 1) for one in tiles):
                raise self._file.unsupported("tiles that are cut, turned or transparent one by one", "JPEG")
        if rows * columns != len(items) or columns * tile_size[0] < size[0] or rows * tile_size[1] < size[1]:
            raise self._file.damaged("some of its tiles are missing")
        part, orientation = self._shown(item, size)
        return Layer(
            tiles=tuple(tiles[one] for one in items),
            tile_size=tile_size,
            columns=columns,
            part=part,
            orientation=orientation,
            code_points=colours(self._properties[item] + self._properties[items[0]])[1],
        )

    def _tile(self, item: int, size: Size) -> Tile:
        if self._kinds.get(item) != b"hvc1":
            raise self._file.unsupported("parts in another coding than HEVC", "JPEG")
        settings = self._found(item, b"hvcC")
        if settings is None or settings.end - settings.at not in _SETTINGS_BYTES:
            raise self._file.damaged("it does not say how its pixels are coded")
        if self._size_of(item) != size:
            raise self._file.damaged("its tiles differ in size")
        return Tile((settings.at, settings.end), self._item_extents[item])

    def _box(self, name: bytes) -> Span:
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

    def _found(self, item: int, name: bytes) -> Span | None:
        return next((box.part(box.at, box.end) for kind, box in self._properties.get(item, ()) if kind == name), None)

    def _size_of(self, item: int) -> Size:
        box = self._found(item, b"ispe")
        if box is None:
            raise self._file.damaged("it does not say how large the picture is")
        box.versioned()
        return box.number(4), box.number(4)

    def _shown(self, item: int, size: Size) -> tuple[Box, int]:
        return shown(self._properties.get(item, []), size)

    def _alphas(self, pictures: set[int]) -> list[int]:
        """Returns the items that are the transparency of any of these."""
        beside = {of for name, of, to in self._references if name == b"auxl" and not pictures.isdisjoint(to)}
        return [one for one in sorted(beside) if self._is_alpha(one)]

    def _oddity(self, item: int, alpha: int) -> str | None:
        if self._found(alpha, b"ispe") is None:
            return "doesn't say how large it is, as in files of early encoders"
        if self._size_of(alpha) != self._size_of(item):
            return "has another size than its colours"
        depths = {box.take(3)[2] & _DEPTH for one in (item, alpha) if (box := self._found(one, b"av1C"))}
        return "has another bit depth than its colours" if len(depths) > 1 else None

    def _is_alpha(self, item: int) -> bool:
        box = self._found(item, b"auxC")
        return box is not None and box.take(min(box.end - box.at, 64))[4:].startswith(_ALPHA)

    def _extents(self, item: int) -> tuple[Extent, ...]:
        extents = self._item_extents.get(item)
        if not extents:
            raise self._file.damaged("it does not say where all of its pixels are")
        self._spend(len(extents))  # several tiles may be one item
        if any(end > self._file.size for _, end in extents):
            raise self._file.cut_off()
        if any(start >= end for start, end in extents):
            raise self._file.damaged("some of its pixels are missing")
        return extents
