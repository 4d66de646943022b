"""Copies the pages of an edited TIFF into a new file, and leaves behind whatever else could show the hidden area.

That is its thumbnails, layers and metadata, and bytes that nothing refers to. The compressed pixels stay as they are.

Source: TIFF 6.0, section 2 and appendix A.
"""

import struct

from common.formats import Format, Limits, tiff
from common.formats.header import FileBytes
from common.formats.tiff_directory import Directory
from common.formats.tiff_pages import pages_of

_ORIENTATION = 274
_RESOLUTION = (282, 283, 296)
_FAX_OPTIONS = (292, 293)
_YCBCR = (529, 530, 531, 532)
_KEPT_TAGS = (
    tiff.WIDTH,
    tiff.HEIGHT,
    tiff.BITS,
    tiff.COMPRESSION,
    tiff.PHOTOMETRIC,
    tiff.FILL_ORDER,
    tiff.SAMPLES,
    tiff.STRIP_ROWS,
    tiff.PLANES,
    tiff.PREDICTOR,
    tiff.COLOUR_MAP,
    tiff.TILE_WIDTH,
    tiff.TILE_HEIGHT,
    tiff.EXTRA_SAMPLES,
    tiff.SAMPLE_FORMAT,
    tiff.JPEG_TABLES,
    tiff.PROFILE,
    _ORIENTATION,
    *_RESOLUTION,
    *_FAX_OPTIONS,
    *_YCBCR,
)
_LONG = 4
_INLINE_BYTES = 4


def only_pages(content: bytes, limits: Limits) -> bytes:
    """Returns a TIFF with these pages' pixels, resolution, orientation and colour profile. Raises UnsupportedMedia."""
    data = FileBytes(Format.TIFF, content, limits)
    copy = bytearray(content[:4] + bytes(4))
    for page in pages_of(data):
        if page is None:
            raise data.damaged("one of its pages can't be read")
        link_at = len(copy) - 4  # The header and each directory end with the link to the next directory.
        fields = {tag: page.stored_field(tag) for tag in _KEPT_TAGS if tag in page} | _copy_pixels(data, page, copy)
        entries = [_entry(page.order, tag, fields[tag], copy) for tag in sorted(fields)]
        start = _append(copy, struct.pack(f"{page.order}H", len(entries)) + b"".join(entries) + bytes(4))
        struct.pack_into(f"{page.order}I", copy, link_at, start)
    return bytes(copy)


def _copy_pixels(data: FileBytes, page: Directory, copy: bytearray) -> dict[int, tuple[int, int, bytes]]:
    """Appends the page's strips or tiles, and returns the fields that say where they are."""
    is_tiled = tiff.TILE_OFFSETS in page
    offsets_tag, lengths_tag = (
        (tiff.TILE_OFFSETS, tiff.TILE_BYTES) if is_tiled else (tiff.STRIP_OFFSETS, tiff.STRIP_BYTES)
    )
    offsets = page.numbers(offsets_tag, data.size)
    lengths = page.numbers(lengths_tag, data.size)
    if len(offsets) != len(lengths) or len(copy) + sum(lengths) > 2 * data.size:
        raise data.damaged("the lengths of its pixel data are wrong")
    new_offsets = [_append(copy, data.take(offset, length)) for offset, length in zip(offsets, lengths, strict=True)]
    layout = f"{page.order}{len(offsets)}I"
    return {
        offsets_tag: (_LONG, len(offsets), struct.pack(layout, *new_offsets)),
        lengths_tag: (_LONG, len(offsets), struct.pack(layout, *lengths)),
    }


def _entry(order: str, tag: int, field: tuple[int, int, bytes], copy: bytearray) -> bytes:
    """Returns a directory's entry, and appends the values that don't fit into it."""
    kind, count, values = field
    if len(values) > _INLINE_BYTES:
        values = struct.pack(f"{order}I", _append(copy, values))
    return struct.pack(f"{order}HHI4s", tag, kind, count, values)


def _append(copy: bytearray, part: bytes) -> int:
    """Appends the part at an even offset, and returns that."""
    copy += bytes(len(copy) % 2)
    offset = len(copy)
    copy += part
    return offset
