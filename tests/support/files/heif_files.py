"""HEIC and AVIF files put together by hand around pixels that an encoder made, to say of them what no encoder would.

Sources: ISO/IEC 14496-12, 8.11 (boxes of items); ISO/IEC 23008-12, 6.5 (properties) and 6.6.2.3 (grids).
"""

import struct
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate

Size = tuple[int, int]


@dataclass(frozen=True)
class Coded:
    """A picture as an encoder left it: HEVC or AV1, the box that a decoder needs beside it, and its bytes."""

    kind: bytes
    config: bytes
    pixels: bytes
    size: Size


def coded(whole: bytes) -> Coded:
    """Out of a file with one picture in one piece, whose pixels come last."""
    kind, name = (b"hvc1", b"hvcC") if b"hvcC" in whole else (b"av01", b"av1C")
    at = whole.index(name) - 4
    size_at = whole.index(b"ispe") + 8
    (length,) = struct.unpack_from(">I", whole, at)
    width, height = struct.unpack_from(">II", whole, size_at)
    return Coded(kind, whole[at : at + length], whole[whole.index(b"mdat") + 4 :], (width, height))


def box(name: bytes, *contents: bytes) -> bytes:
    body = b"".join(contents)
    return struct.pack(">I", 8 + len(body)) + name + body


def turned(quarters: int) -> bytes:
    """To the left."""
    return box(b"irot", bytes([quarters]))


def mirrored(axis: int) -> bytes:
    """0: top and bottom change places; 1: left and right."""
    return box(b"imir", bytes([axis]))


def shown(width: int, height: int, x: int = 0, y: int = 0) -> bytes:
    """A part, whose middle is so far from the picture's."""
    return box(b"clap", struct.pack(">IIIIiIiI", width, 1, height, 1, x, 1, y, 1))


def colours(primaries: int, transfer: int) -> bytes:
    """The arguments are code points of ITU-T H.273.

    The matrix is BT.601's.
    """
    return box(b"colr", b"nclx", struct.pack(">HHHB", primaries, transfer, 6, 0x80))


def profile(icc: bytes) -> bytes:
    return box(b"colr", b"prof", icc)


def heif(
    picture: Coded,
    *properties: bytes,
    grid: Size = (1, 1),
    size: Size | None = None,
    kind: bytes | None = None,
    brand: bytes = b"",
) -> bytes:
    """Builds a HEIF file around a coded picture.

    `grid`: how many times it is shown beside and below itself; `size`: of the whole, where it is not as large as the
    tiles.
    """
    tiles = grid[0] * grid[1]
    size = size or (picture.size[0] * grid[0], picture.size[1] * grid[1])
    kinds = [kind or picture.kind] if tiles == 1 else [picture.kind] * tiles + [b"grid"]
    layout = struct.pack(">BBBBHH", 0, 0, grid[1] - 1, grid[0] - 1, *size)
    listed = [picture.config, _size(picture.size), _size(size), *properties]
    of_tile = [1, 2]
    of_whole = list(range(3, len(listed) + 1))
    expected = [[1, *of_whole]] if tiles == 1 else [of_tile] * tiles + [of_whole]
    reference = struct.pack(f">HH{tiles}H", len(kinds), tiles, *range(1, tiles + 1))

    def file(pixels_at: int) -> bytes:
        places = [(0, pixels_at, len(picture.pixels))] * tiles + [(1, 0, len(layout))] * (tiles > 1)
        meta = box(
            b"meta",
            bytes(4),
            box(b"hdlr", bytes(8), b"pict", bytes(13)),
            box(b"pitm", struct.pack(">IH", 0, len(kinds))),
            box(
                b"iinf",
                struct.pack(">IH", 0, len(kinds)),
                *(_entry(number, name) for number, name in enumerate(kinds, 1)),
            ),
            box(
                b"iloc",
                struct.pack(">IHH", 1 << 24, 0x4400, len(kinds)),
                *(_place(*place) for place in enumerate(places, 1)),
            ),
            box(
                b"iprp", box(b"ipco", *listed), box(b"ipma", struct.pack(">II", 0, len(kinds)), *_associated(expected))
            ),
            box(b"idat", layout) if tiles > 1 else b"",
            box(b"iref", bytes(4), box(b"dimg", reference)) if tiles > 1 else b"",
        )
        main = brand or (b"heic" if picture.kind == b"hvc1" else b"avif")
        return box(b"ftyp", main, bytes(4), b"mif1", main) + meta + box(b"mdat", picture.pixels)

    return file(len(file(0)) - len(picture.pixels))


@dataclass(frozen=True)
class Item:
    kind: bytes
    content: bytes
    properties: tuple[bytes, ...]


ALPHA = box(b"auxC", bytes(4), b"urn:mpeg:mpegB:cicp:systems:auxiliary:alpha\0")


def item(picture: Coded, *properties: bytes) -> Item:
    return Item(picture.kind, picture.pixels, (picture.config, _size(picture.size), *properties))


def derived(kind: bytes, size: Size, *properties: bytes, grid: Size = (1, 1)) -> Item:
    """A picture that is made from others: a `grid`, or an `iden`, which shows one."""
    return Item(kind, struct.pack(">BBBBHH", 0, 0, grid[1] - 1, grid[0] - 1, *size), (_size(size), *properties))


def of_items(items: Sequence[Item], *references: tuple[bytes, int, Sequence[int]]) -> bytes:
    """A HEIC that shows the first item.

    Items count from 1. A reference is its kind, whose it is, and what it names.
    """
    listed = list(dict.fromkeys(each for one in items for each in one.properties))
    expected = [[listed.index(each) + 1 for each in one.properties] for one in items]
    starts = accumulate((len(one.content) for one in items), initial=0)
    places = [(1, start, len(one.content)) for start, one in zip(starts, items, strict=False)]
    named = [box(name, struct.pack(f">HH{len(to)}H", of, len(to), *to)) for name, of, to in references]
    return box(b"ftyp", b"heic", bytes(4), b"mif1heic") + box(
        b"meta",
        bytes(4),
        box(b"hdlr", bytes(8), b"pict", bytes(13)),
        box(b"pitm", struct.pack(">IH", 0, 1)),
        box(
            b"iinf",
            struct.pack(">IH", 0, len(items)),
            *(_entry(number, one.kind) for number, one in enumerate(items, 1)),
        ),
        box(
            b"iloc",
            struct.pack(">IHH", 1 << 24, 0x4400, len(items)),
            *(_place(*place) for place in enumerate(places, 1)),
        ),
        box(b"iprp", box(b"ipco", *listed), box(b"ipma", struct.pack(">II", 0, len(items)), *_associated(expected))),
        box(b"idat", *(one.content for one in items)),
        box(b"iref", bytes(4), *named),
    )


def _size(size: Size) -> bytes:
    return box(b"ispe", struct.pack(">III", 0, *size))


def _entry(number: int, kind: bytes) -> bytes:
    return box(b"infe", struct.pack(">IHH", 2 << 24, number, 0), kind, b"\0")


def _place(number: int, place: tuple[int, int, int]) -> bytes:
    method, offset, length = place
    return struct.pack(">HHHHII", number, method, 0, 1, offset, length)


def _associated(expected: Sequence[Sequence[int]]) -> list[bytes]:
    """Each is essential, as those must be that change what is seen."""
    return [
        struct.pack(">HB", number, len(one)) + bytes(0x80 | index for index in one)
        for number, one in enumerate(expected, 1)
    ]
