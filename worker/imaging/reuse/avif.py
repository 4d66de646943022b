"""Copies an AVIF's picture and its transparency into a new container.

Sources: ISO/IEC 14496-12, 8.11 (items); ISO/IEC 23008-12, 6.5 (properties), 6.6.2.3 (grids) and annex A (metadata).
"""

import struct
from dataclasses import dataclass, replace
from itertools import accumulate

from PIL import Image

from common.formats import Limits, Size, heif_boxes, heif_properties
from common.formats.header import FileBytes
from common.formats.heif import HeifHeader
from common.formats.heif_boxes import Properties, Span
from common.formats.heif_tracks import read_track
from worker.imaging.metadata.credit import Credit
from worker.imaging.metadata.write_credit import avif_metadata
from worker.imaging.reuse.av1 import picture_units, stream_of
from worker.imaging.reuse.checks import SPARE_BYTES, decoded, has_invisible_colours, require, shows

_CODED = b"av01"
_GRID = b"grid"
_METADATA = (b"Exif", b"mime", b"uri ")
_ALPHA = bytes(4) + b"urn:mpeg:mpegB:cicp:systems:auxiliary:alpha\0"
_MAX_ITEMS = 1024
# An item names its properties in seven bits, and the eighth says that a reader must understand the property.
_MAX_PROPERTIES = 127
_ESSENTIAL = 0x80

_Reference = tuple[bytes, int, tuple[int, ...]]
"""Its kind, the item that it belongs to, and the items that it names."""


@dataclass(frozen=True, slots=True)
class _Item:
    """An item of an AVIF file.

    `properties` are whole boxes.
    """

    kind: bytes
    content: bytes
    properties: tuple[bytes, ...] = ()


def bare_avif(data: bytes, header: HeifHeader, image: Image.Image, credit: Credit) -> tuple[bytes, bytes]:
    """Returns the file without the credit, and with it.

    Raises NotReusable for a crop, for further pictures, for bytes behind a frame, and for colours under full
    transparency. Premultiplied colours are refused too, because the decoder blanks those.
    """
    require(not header.is_premultiplied and not has_invisible_colours(image, is_lossy=True))
    file = FileBytes(header.kind, data, Limits())
    require(read_track(Span(file, 0, len(data))) is None)
    items, references = _pictures(file)
    bare = _file_of(items, references)
    # The colours may have depended on a property that wasn't copied.
    require(shows(bare, image))
    for name, content in avif_metadata(credit).items():
        if content:
            items.append(_Item(b"Exif", bytes(4) + content) if name == "exif" else _Item(b"mime", content))
            references.append((b"cdsc", len(items), (1,)))
    return bare, _file_of(items, references) if credit else bare


def _pictures(file: FileBytes) -> tuple[list[_Item], list[_Reference]]:
    """Returns the main picture, its transparency and their tiles, and the references between them.

    Items count from 1.
    """
    boxes = heif_boxes.inside_meta(Span(file, 0, file.size))
    kinds = {item: kind for item, kind in heif_boxes.kinds(boxes[b"iinf"]) if kind not in _METADATA}
    extents = dict(heif_boxes.item_extents(boxes[b"iloc"], boxes.get(b"idat")))
    properties = heif_boxes.properties(boxes[b"iprp"])
    references = list(heif_boxes.references(boxes[b"iref"])) if b"iref" in boxes else []
    main = boxes[b"pitm"].number(4 if boxes[b"pitm"].versioned()[0] else 2)
    alphas = [of for name, of, to in references if name == b"auxl" and to == (main,)]
    tiles = {
        of: to
        for name, of, to in references
        if name == b"dimg" and of in (main, *alphas[:1]) and kinds.get(of) == _GRID
    }
    order = [main, *alphas, *(tile for to in tiles.values() for tile in to)]
    require(len(alphas) <= 1 and len(order) <= _MAX_ITEMS and sorted(order) == sorted(kinds))
    # items may overlap
    require(sum(max(0, end - start) for item in order for start, end in extents[item]) <= file.size)
    items = []
    for item in order:
        content = b"".join(file.content[start:end] for start, end in extents[item])
        size = _size(properties[item])
        require(heif_properties.shown(properties[item], size) == ((0, 0, *size), 1))
        kept = _kept(properties[item], is_alpha=item in alphas)
        if item in tiles:
            items.append(_Item(_GRID, _grid(content, size, _size(properties[tiles[item][0]])), kept))
        else:
            items.append(_coded(_Item(kinds[item], content, kept), size))
    numbers = {item: number for number, item in enumerate(order, 1)}
    links = [(b"auxl", alpha, (main,)) for alpha in alphas] + [(b"dimg", of, to) for of, to in tiles.items()]
    return items, [(name, numbers[of], tuple(numbers[item] for item in to)) for name, of, to in links]


def _size(properties: Properties) -> Size:
    box = dict(reversed(properties))[b"ispe"]
    width, height = box.file.unpack(">4xII", box.at)
    return width, height


def _kept(properties: Properties, *, is_alpha: bool) -> tuple[bytes, ...]:
    """Returns the properties that a decoder needs, each cut to the length of its known fields."""
    found = {name: box.file.content[box.at : min(box.end, box.at + len(_ALPHA))] for name, box in reversed(properties)}
    aspect = found.get(b"pasp", b"")
    require(aspect[:4] == aspect[4:8] and (not is_alpha or found[b"auxC"] == _ALPHA))
    kept = {b"ispe": struct.pack(">4xII", *_size(properties))}
    if b"av1C" in found:
        kept[b"av1C"] = found[b"av1C"][:4]  # units with metadata may follow
    if b"pixi" in found:
        kept[b"pixi"] = bytes(4) + found[b"pixi"][4 : 5 + found[b"pixi"][4]]
    if code_points := heif_properties.colours(properties)[1]:
        kept[b"colr"] = b"nclx" + code_points
    if is_alpha:
        kept[b"auxC"] = _ALPHA
    return tuple(_box(name, content) for name, content in kept.items())


def _grid(layout: bytes, size: Size, tile_size: Size) -> bytes:
    """Returns a grid's layout.

    Raises NotReusable if its tiles reach beyond the picture.
    """
    rows, columns = layout[2] + 1, layout[3] + 1
    require(size == (columns * tile_size[0], rows * tile_size[1]))
    return struct.pack(">xBBBII", 1, rows - 1, columns - 1, *size)


def _coded(item: _Item, size: Size) -> _Item:
    """Returns the item with nothing but its frame."""
    require(item.kind == _CODED)
    *headers, (kind, frame) = units = picture_units(item.content, size)
    if len(frame) > 2 * SPARE_BYTES:
        shortened = replace(item, content=stream_of([*headers, (kind, frame[:-SPARE_BYTES])]))
        if (found := decoded(_file_of([shortened], []), size)) is not None:  # a decoder may make up what is missing
            require(not shows(_file_of([replace(item, content=stream_of(units))], []), found))
    return replace(item, content=stream_of(units))


def _file_of(items: list[_Item], references: list[_Reference]) -> bytes:
    """Returns a file that shows the first item."""
    listed = list(dict.fromkeys(box for item in items for box in item.properties))
    require(len(listed) <= _MAX_PROPERTIES)
    entries = []
    assigned = []
    for number, item in enumerate(items, 1):
        content_type = b"application/rdf+xml\0" if item.kind == b"mime" else b""
        entries.append(_box(b"infe", struct.pack(">B3xH2x4sx", 2, number, item.kind), content_type))
        if indexes := bytes(
            listed.index(box) + 1 | (_ESSENTIAL if box[4:8] == b"av1C" else 0) for box in item.properties
        ):
            assigned.append(struct.pack(">HB", number, len(indexes)) + indexes)
    links = [_box(name, struct.pack(f">HH{len(to)}H", of, len(to), *to)) for name, of, to in references]

    def head(contents_at: int) -> bytes:
        starts = accumulate((len(item.content) for item in items), initial=contents_at)
        places = (
            struct.pack(">H2xHII", number, 1, next(starts), len(item.content)) for number, item in enumerate(items, 1)
        )
        return _box(b"ftyp", b"avif", bytes(4), b"avifmif1miaf") + _box(
            b"meta",
            bytes(4),
            _box(b"hdlr", bytes(8), b"pict", bytes(13)),
            _box(b"pitm", struct.pack(">4xH", 1)),
            _box(b"iloc", struct.pack(">4xHH", 0x4400, len(items)), *places),  # offsets and lengths have four bytes
            _box(b"iinf", struct.pack(">4xH", len(items)), *entries),
            _box(b"iref", bytes(4), *links) if links else b"",
            _box(b"iprp", _box(b"ipco", *listed), _box(b"ipma", struct.pack(">4xI", len(assigned)), *assigned)),
        )

    return head(len(head(0) + _box(b"mdat"))) + _box(b"mdat", *(item.content for item in items))


def _box(name: bytes, *contents: bytes) -> bytes:
    return b"".join((struct.pack(">I", 8 + sum(map(len, contents))), name, *contents))
