"""Reads the container of a WebP, and the first bytes of the picture in it.

Source: RFC 9649, section 2 (container) and 3.4 (lossless header); RFC 6386, section 9.1 (lossy header).
"""

from collections.abc import Iterator
from dataclasses import dataclass

from common.formats import Size
from common.formats.exif import LONGEST_EXIF, orientation_in
from common.formats.header import FileBytes, Header

_HAS_ANIMATION = 0x02
_HAS_EXIF = 0x08
_HAS_ALPHA = 0x10
_HAS_PROFILE = 0x20
_IS_CLEARED = 0x01
_LOSSY = b"VP8 "
_LOSSLESS = b"VP8L"
_CANVAS = b"VP8X"
_FRAME_HEADER_BYTES = 16
_WITH_PIXELS = (_LOSSY, _LOSSLESS, b"ALPH", b"ANMF")
# Some writers count the container's own header as well.
_MISCOUNTED = 8
# An honest file has one chunk a frame, and a few more.
_STEPS_A_CHUNK = 100

Chunk = tuple[bytes, int, int]
"""Its name, and where its contents begin and end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WebpHeader(Header):
    """What a WebP file says about its picture.

    `has_holes`: whether a part of an animation is covered by no frame at times, and so is transparent. `end`: where the
    last whole chunk ends. `photo`: the chunk with the pixels, if it is a lossy still without
    transparency.
    """

    has_holes: bool = False
    end: int
    photo: Chunk | None = None
    profile: Chunk | None = None


def read_webp(data: FileBytes) -> WebpHeader:
    """libwebp finds whatever else may be wrong, before it decodes anything."""
    (riff_bytes,) = data.unpack("<I", 4)
    chunks = list(chunks_between(data, 12, 8 + riff_bytes))
    if not any(name in _WITH_PIXELS for name, _, _ in chunks) or chunks[0][0] not in (_LOSSY, _LOSSLESS, _CANVAS):
        raise data.damaged("it has no picture")
    _, start, end = chunks[-1]
    if data.unpack("<I", start - 4)[0] > end - start:  # the last chunk is cut off
        end = start - 8
    name, at, _ = chunks[0]
    if name != _CANVAS:
        size = _picture_size(data, name, at)
        data.check_size(size)
        return WebpHeader(kind=data.kind, size=size, end=end, photo=_photo(chunks))
    flags = data.byte(at)
    size = _number24(data, at + 4) + 1, _number24(data, at + 7) + 1
    data.check_size(size)
    frames = (
        [_frame(data, start, stop) for name, start, stop in chunks if name == b"ANMF"] if flags & _HAS_ANIMATION else []
    )
    data.check_frames(size, len(frames))
    exif = next(
        (data.take(start, min(stop - start, LONGEST_EXIF)) for name, start, stop in chunks if name == b"EXIF"), b""
    )
    loops = next((data.unpack("<H", start + 4)[0] for name, start, _ in chunks if name == b"ANIM"), 0)
    return WebpHeader(
        kind=data.kind,
        size=size,
        orientation=orientation_in(exif) if flags & _HAS_EXIF else 1,
        frames=len(frames) or 1,
        loops=loops,
        has_holes=bool(frames) and (frames[0][0] != size or any(is_cleared for _, is_cleared in frames)),
        end=end,
        photo=None if flags & (_HAS_ANIMATION | _HAS_ALPHA) else _photo(chunks),
        profile=next((chunk for chunk in chunks if chunk[0] == b"ICCP" and flags & _HAS_PROFILE), None),
    )


def _photo(chunks: list[Chunk]) -> Chunk | None:
    first, *others = (chunk for chunk in chunks if chunk[0] in _WITH_PIXELS)
    return first if first[0] == _LOSSY and not others else None


def _frame(data: FileBytes, at: int, end: int) -> tuple[Size, bool]:
    """Returns the frame's size, and whether it is cleared when its time is over.

    Checks that its picture fills it, because libwebp doesn't.
    """
    size = _number24(data, at + 6) + 1, _number24(data, at + 9) + 1
    for name, start, _ in chunks_between(data, at + _FRAME_HEADER_BYTES, end):
        if name in (_LOSSY, _LOSSLESS) and _picture_size(data, name, start) != size:
            raise data.damaged("a frame is not as large as it says")
    return size, bool(data.byte(at + 15) & _IS_CLEARED)


def _picture_size(data: FileBytes, name: bytes, at: int) -> Size:
    if name == _LOSSLESS:
        (bits,) = data.unpack("<I", at + 1)
        return (bits & 0x3FFF) + 1, (bits >> 14 & 0x3FFF) + 1
    width, height = data.unpack("<HH", at + 6)
    return width & 0x3FFF, height & 0x3FFF


def chunks_between(data: FileBytes, at: int, end: int) -> Iterator[Chunk]:
    """Yields the chunks up to `end`, where the file or a frame ends according to its header.

    Some writers get that length wrong, or forget the byte that fills a chunk up to an even length. Metadata after the
    picture may be cut off: the orientation is at their beginning.
    """
    while at + 8 <= min(end, data.size):
        name, length = data.unpack("<4sI", at)
        data.spend(_STEPS_A_CHUNK)
        is_cut = at + 8 + length > data.size
        if name in _WITH_PIXELS and (is_cut or (name == b"ANMF" and end > data.size + _MISCOUNTED)):
            raise data.cut_off()
        yield name, at + 8, min(at + 8 + length, data.size)
        at += 8 + length + length % 2


def _number24(data: FileBytes, at: int) -> int:
    low, high = data.unpack("<HB", at)
    return int(low | high << 16)


def riff_chunk(name: bytes, *contents: bytes) -> bytes:
    """Returns a chunk with its length, padded to an even number of bytes."""
    length = sum(map(len, contents))
    return b"".join((name, length.to_bytes(4, "little"), *contents, bytes(length % 2)))
