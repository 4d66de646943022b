"""Finds the blocks of XMP, IPTC and EXIF in a file of each format.

The gateway only asks whether one may have a text. Only a render process unpacks and reads them
(worker/imaging/metadata/).

Sources: XMP, part 3, chapter 1; PNG, 11.3; RFC 9649, 2.7; ISO/IEC 23008-12, annex A.
"""

import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from common.errors import UnsupportedMedia
from common.formats import Format, jxl
from common.formats.exif import PREFIX, has_texts
from common.formats.header import Extent, FileBytes
from common.formats.heif_boxes import Span, inside_meta, item_extents, kinds, references
from common.formats.jpeg import SCAN, find_marker
from common.formats.tiff_directory import Directory

XMP_IN_JPEG = b"http://ns.adobe.com/xap/1.0/\0"
XMP_IN_PNG = b"XML:com.adobe.xmp"
XMP_IN_GIF = b"!\xff\x0bXMP DataXMP"
XMP_TAG = 700
_LONGEST_BLOCK_BYTES = 4 << 20
_LONGEST_PNG_KEYWORD = 80
_SEARCHED_BYTES = 64 << 10
_IPTC_TAG = 33723
_PHOTOSHOP_TAG = 34377


class BlockKind(Enum):
    """What a block contains. The last four are a PNG's plain texts."""

    XMP = auto()
    IPTC = auto()
    EXIF = auto()
    TITLE = auto()
    DESCRIPTION = auto()
    AUTHOR = auto()
    COPYRIGHT = auto()


class Block(NamedTuple):
    """`read` returns the block's bytes. It raises UnsupportedMedia, ValueError or zlib.error if they are damaged."""

    kind: BlockKind
    read: Callable[[], bytes]


def blocks_in(file: FileBytes) -> Iterator[Block]:
    """Yields the file's blocks, and raises UnsupportedMedia where its structure is damaged."""
    if file.kind in _FINDERS:
        yield from _FINDERS[file.kind](file)


def can_have_metadata(kind: Format) -> bool:
    return kind in _FINDERS


def has_metadata(file: FileBytes) -> bool:
    """Whether a render process may find a text or a date in the file."""
    blocks = blocks_in(file)
    try:
        block = next(blocks, None)
        # Many JPEGs have EXIF only for their orientation. Other formats' blocks can be large or compressed.
        if block and block.kind is BlockKind.EXIF and file.kind is Format.JPEG and not has_texts(block.read()):
            block = next(blocks, None)
    except UnsupportedMedia:
        return False
    return block is not None


_PHOTOSHOP_IN_JPEG = b"Photoshop 3.0\0"
_MORE_XMP_IN_JPEG = b"http://ns.adobe.com/xmp/extension/\0"
# Each part of that begins with the digest and the length of the whole, and then its own offset in four bytes.
_MORE_XMP_HEADER_BYTES = 40
# Android's cameras keep megabytes of depth maps and further pictures there, and no texts.
_ANDROID_NAMESPACE = b"http://ns.google.com/photos/"
_FIRST_NAMESPACES_BYTES = 512
_APP1 = 0xE1
_APP13 = 0xED


def _of_jpeg(file: FileBytes) -> Iterator[Block]:
    """A segment holds 64 KiB, so Photoshop's resources and the extension of XMP may be spread over many."""
    resources: list[Extent] = []
    more_xmp: list[Extent] = []
    for body, end in _jpeg_segments(file):
        head = file.content[body : min(end, body + len(_MORE_XMP_IN_JPEG))]
        if head.startswith(_MORE_XMP_IN_JPEG):
            more_xmp.append((body + len(_MORE_XMP_IN_JPEG) + _MORE_XMP_HEADER_BYTES, end))
        elif head.startswith(PREFIX):
            yield Block(BlockKind.EXIF, partial(_between, file, body + len(PREFIX), end))
        elif head.startswith(XMP_IN_JPEG):
            yield Block(BlockKind.XMP, partial(_between, file, body + len(XMP_IN_JPEG), end))
        elif head.startswith(_PHOTOSHOP_IN_JPEG):
            resources.append((body + len(_PHOTOSHOP_IN_JPEG), end))
    if resources:
        yield Block(BlockKind.IPTC, partial(_joined, file, resources))
    if more_xmp and _ANDROID_NAMESPACE not in _between(file, more_xmp[0][0], more_xmp[0][0] + _FIRST_NAMESPACES_BYTES):
        yield Block(BlockKind.XMP, partial(_more_xmp, file, more_xmp))


def _jpeg_segments(file: FileBytes) -> Iterator[Extent]:
    """Yields the contents of the segments that can have metadata, up to the pixels or to a damaged segment."""
    at = 2
    with suppress(UnsupportedMedia):
        while (marker := find_marker(file.content, at)) and marker[0] != SCAN:
            at = marker[1] + int.from_bytes(file.take(marker[1], 2))
            if marker[0] in (_APP1, _APP13):
                yield marker[1] + 2, at


def _more_xmp(file: FileBytes, parts: list[Extent]) -> bytes:
    return _joined(file, sorted(parts, key=lambda part: _between(file, part[0] - 4, part[0])))


def _joined(file: FileBytes, parts: list[Extent]) -> bytes:
    """Returns the parts that begin within the limit of a block."""
    lengths_before = accumulate((max(0, end - start) for start, end in parts), initial=0)
    kept = (part for part, before in zip(parts, lengths_before, strict=False) if before < _LONGEST_BLOCK_BYTES)
    return b"".join(_between(file, *part) for part in kept)


_PNG_TEXTS = {
    XMP_IN_PNG.lower(): BlockKind.XMP,
    b"title": BlockKind.TITLE,
    b"description": BlockKind.DESCRIPTION,
    b"author": BlockKind.AUTHOR,
    b"artist": BlockKind.AUTHOR,
    b"copyright": BlockKind.COPYRIGHT,
}
# ImageMagick and GIMP write these: a name, a length, and the bytes in hexadecimal.
_PNG_PROFILES = {
    b"raw profile type exif": BlockKind.EXIF,
    b"raw profile type app1": BlockKind.EXIF,
    b"raw profile type xmp": BlockKind.XMP,
    b"raw profile type iptc": BlockKind.IPTC,
    b"raw profile type 8bim": BlockKind.IPTC,
}


def _of_png(file: FileBytes) -> Iterator[Block]:
    at = 8
    while at < file.size:
        length, name = file.unpack(">I4s", at)
        if name == b"eXIf":
            yield Block(BlockKind.EXIF, partial(file.take, at + 8, length))
        elif name in (b"tEXt", b"zTXt", b"iTXt"):
            keyword = file.take(at + 8, min(length, _LONGEST_PNG_KEYWORD)).partition(b"\0")[0].lower()
            if keyword in _PNG_TEXTS:
                yield Block(_PNG_TEXTS[keyword], partial(_png_text, file, at))
            elif keyword in _PNG_PROFILES:
                yield Block(_PNG_PROFILES[keyword], partial(_png_profile, file, at))
        at += length + 12


def _png_text(file: FileBytes, chunk_at: int) -> bytes:
    length, name = file.unpack(">I4s", chunk_at)
    rest = file.take(chunk_at + 8, length).partition(b"\0")[2]
    if name == b"tEXt":
        return rest
    text = rest[1:] if name == b"zTXt" else rest[2:].split(b"\0", 2)[-1]
    is_compressed = name == b"zTXt" or rest[:1] == b"\1"
    return zlib.decompressobj().decompress(text, _LONGEST_BLOCK_BYTES) if is_compressed else text


def _png_profile(file: FileBytes, chunk_at: int) -> bytes:
    """The text has a line with a name, one with the length, and then hexadecimal digits."""
    digits = _png_text(file, chunk_at).lstrip().split(b"\n", 2)[2:]
    return bytes.fromhex(b"".join(digits).decode())


def _of_webp(file: FileBytes) -> Iterator[Block]:
    at = 12
    while at < file.size:
        name, length = file.unpack("<4sI", at)
        if name in (b"EXIF", b"XMP "):
            yield Block(BlockKind.EXIF if name == b"EXIF" else BlockKind.XMP, partial(file.take, at + 8, length))
        at += 8 + length + length % 2


def _of_gif(file: FileBytes) -> Iterator[Block]:
    for start in range(0, file.size, _SEARCHED_BYTES):
        file.spend(100)
        found = file.content[start : start + _SEARCHED_BYTES + len(XMP_IN_GIF)].find(XMP_IN_GIF)
        if found >= 0:
            yield Block(BlockKind.XMP, partial(_gif_packet, file, start + found + len(XMP_IN_GIF)))
            return


def _gif_packet(file: FileBytes, start: int) -> bytes:
    return _between(file, start, start + _LONGEST_BLOCK_BYTES).partition(b"\1")[0]


def _of_tiff(file: FileBytes) -> Iterator[Block]:
    """Also takes the raw files that are built like a TIFF, which most are."""
    if file.take(0, 2) not in (b"II", b"MM"):
        return
    directory = Directory(file)
    yield Block(BlockKind.EXIF, partial(_between, file, 0, file.size))
    for kind, tag in ((BlockKind.XMP, XMP_TAG), (BlockKind.IPTC, _IPTC_TAG), (BlockKind.IPTC, _PHOTOSHOP_TAG)):
        if tag in directory:
            yield Block(kind, partial(directory.content, tag, _LONGEST_BLOCK_BYTES))


def _of_heif(file: FileBytes) -> Iterator[Block]:
    boxes = inside_meta(Span(file, 0, file.size))
    if b"iloc" not in boxes or b"iinf" not in boxes:
        return
    foreign = _about_other_pictures(boxes)
    items = [(item, kind) for item, kind in kinds(boxes[b"iinf"]) if kind in (b"Exif", b"mime") and item not in foreign]
    extents = dict(item_extents(boxes[b"iloc"], boxes.get(b"idat"))) if items else {}
    for item, kind in items:
        parts = extents.get(item, ())
        if sum(abs(end - start) for start, end in parts) <= _LONGEST_BLOCK_BYTES:
            yield _in_box(file, parts, is_exif=kind == b"Exif")


def _about_other_pictures(boxes: dict[bytes, Span]) -> set[int]:
    """Returns the items that describe only other pictures than the primary one, such as a portrait's masks."""
    if b"iref" not in boxes:
        return set()
    version, _ = boxes[b"pitm"].versioned()
    primary = boxes[b"pitm"].number(4 if version else 2)
    described = [(item, pictures) for kind, item, pictures in references(boxes[b"iref"]) if kind == b"cdsc"]
    return {item for item, _ in described} - {item for item, pictures in described if primary in pictures}


def _of_jxl(file: FileBytes) -> Iterator[Block]:
    """Skips the boxes that `cjxl` has compressed with Brotli."""
    for name, start, end in jxl.boxes(file):
        if name in (b"Exif", b"xml ") and end - start <= _LONGEST_BLOCK_BYTES:
            yield _in_box(file, ((start, end),), is_exif=name == b"Exif")


def _in_box(file: FileBytes, parts: tuple[tuple[int, int], ...], *, is_exif: bool) -> Block:
    def read() -> bytes:
        block = b"".join(_between(file, start, end) for start, end in parts)
        # EXIF begins with the number of bytes to skip.
        return block[4 + int.from_bytes(block[:4]) :] if is_exif else block

    return Block(BlockKind.EXIF if is_exif else BlockKind.XMP, read)


def _between(file: FileBytes, start: int, end: int) -> bytes:
    return file.content[start:end]


_FINDERS: dict[Format, Callable[[FileBytes], Iterator[Block]]] = {
    Format.JPEG: _of_jpeg,
    Format.PNG: _of_png,
    Format.WEBP: _of_webp,
    Format.GIF: _of_gif,
    Format.TIFF: _of_tiff,
    Format.RAW: _of_tiff,
    Format.HEIC: _of_heif,
    Format.AVIF: _of_heif,
    Format.JXL: _of_jxl,
}
