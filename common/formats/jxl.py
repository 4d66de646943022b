"""JPEG XL: reads the size and the orientation from a bare codestream, or from one in a container.

An animation counts as one frame, because only its first is used. Only a decoder finds that a bare codestream is cut
off. Sources: ISO/IEC 18181-1, annex D (image header); ISO/IEC 18181-2, section 9 (boxes).
"""

from collections.abc import Iterator
from contextlib import suppress

from common.errors import UnsupportedMedia
from common.formats import Format, Limits, Size
from common.formats.header import FileBytes, Header

CODESTREAM = b"\xff\x0a"
CONTAINER = b"\0\0\0\x0cJXL \r\n\x87\n"
# Enough of the codestream for all fields that are read here.
_HEAD_BYTES = 20
# The width as a multiple of the height.
_RATIOS = {1: (1, 1), 2: (12, 10), 3: (4, 3), 4: (3, 2), 5: (16, 9), 6: (5, 4), 7: (2, 1)}


class _Bits:
    """Reads the bits that follow the codestream's signature.

    The lowest bit of each byte comes first.
    """

    def __init__(self, data: FileBytes) -> None:
        head = _head(data)
        if not CODESTREAM.startswith(head[:2]):
            raise data.damaged("its container has no picture")
        self._data = data
        self._bits = int.from_bytes(head[2:], "little")
        self._left = 8 * len(head[2:])

    def take(self, count: int = 1) -> int:
        if count > self._left:
            raise self._data.cut_off()
        value = self._bits & ((1 << count) - 1)
        self._bits, self._left = self._bits >> count, self._left - count
        return value

    def size(self) -> Size:
        is_small = self.take()

        def side() -> int:
            return 8 * (1 + self.take(5)) if is_small else 1 + self.take((9, 13, 18, 30)[self.take(2)])

        height = side()
        ratio = _RATIOS.get(self.take(3))
        return (height * ratio[0] // ratio[1] if ratio else side()), height


def read_jxl(data: FileBytes) -> Header:
    bits = _Bits(data)
    size = bits.size()
    data.check_size(size)
    has_extra_fields = not bits.take() and bits.take()
    orientation = 1 + bits.take(3) if has_extra_fields else 1
    for name, _, end in boxes(data):
        if name in (b"jxlc", b"jxlp"):
            data.check_end(end)
    return Header(kind=data.kind, size=size, orientation=orientation)


def is_photo(head: bytes) -> bool:
    """Returns whether a file's first bytes show that it is lossy, or was a JPEG, and has nothing but colours."""
    data = FileBytes(Format.JXL, head, Limits())
    with suppress(UnsupportedMedia):
        if any(name == b"jbrd" for name, _, _ in boxes(data)):
            return True
        bits = _Bits(data)
        bits.size()
        if bits.take():  # all defaults
            return True
        if bits.take() and bits.take(6) >> 3:  # after the orientation: a second size, a preview or an animation
            return False
        is_float = bits.take()
        has_rare_depth = bits.take(2) == 3
        bits.take(6 * has_rare_depth + 4 * is_float + 1)
        has_extra_channels = bits.take(2)
        is_xyb = bits.take()
        return bool(is_xyb and not has_extra_channels)
    return False


def boxes(data: FileBytes) -> Iterator[tuple[bytes, int, int]]:
    """Yields the name of each box of a container, and where its content begins and ends.

    The last may end beyond the file.
    """
    at = len(CONTAINER) if data.content[: len(CONTAINER)] == CONTAINER else data.size
    while at + 8 <= data.size:
        length, name = data.unpack(">I4s", at)
        start = at + 8
        if length == 1:
            (length,), start = data.unpack(">Q", start), start + 8
        end = at + length if length else data.size
        if end < start:
            raise data.damaged("a box is shorter than its own header")
        yield name, start, end
        at = end


def _head(data: FileBytes) -> bytes:
    """Returns the start of the codestream.

    A container has it in one box, or in several that each begin with their number.
    """
    if data.content[:2] == CODESTREAM:
        return data.content[:_HEAD_BYTES]
    head = b""
    for name, start, end in boxes(data):
        if name in (b"jxlc", b"jxlp"):
            first = min(start + (4 if name == b"jxlp" else 0), data.size)
            head += data.content[first : max(first, min(end, first + _HEAD_BYTES))]
        if len(head) >= _HEAD_BYTES:
            break
    return head
