"""Reads the directory of an ICO, and the header of its largest picture, which is a PNG or a bitmap with a mask.

The directory can't hold a side over 256 and is often wrong about depths, so the pictures' own headers count.
Source: Microsoft, "Icons" (ICONDIR, ICONDIRENTRY and ICONIMAGE).
"""

from dataclasses import dataclass

from common.formats import Size
from common.formats.header import Extent, FileBytes, Header
from common.formats.png import COLOUR, COLOUR_ALPHA, SIGNATURE, PngHeader, read_png

DIRECTORY_BYTES = 6
ENTRY_BYTES = 16
_INFO_BYTES = 40
# An entry may lead to any place in a file on disk.
_STEPS_AN_ENTRY = 200
_COPIED_A_STEP = 1024
_PLAIN = 0
_MASKS = 3
_USUAL_MASKS = (0xFF0000, 0xFF00, 0xFF)
_DEPTHS = (1, 4, 8, 16, 24, 32)


@dataclass(frozen=True, slots=True, kw_only=True)
class Bitmap:
    """Where its parts are.

    Rows run upwards. `mask` has a bit for each pixel, set where it is transparent, and may be missing.
    """

    depth: int
    palette: Extent
    pixels: Extent
    mask: Extent | None


@dataclass(frozen=True, slots=True, kw_only=True)
class IcoHeader(Header):
    """What an ICO file says about its largest picture.

    `extent`: where the largest picture is. The positions in `picture` count from its start.
    """

    extent: Extent
    picture: PngHeader | Bitmap


class _Part(FileBytes):
    """One picture as a file of its own.

    Its steps count for the whole file.
    """

    def __init__(self, whole: FileBytes, start: int, end: int) -> None:
        whole.spend((end - start) // _COPIED_A_STEP)
        super().__init__(whole.kind, whole.content[start:end], whole.limits)
        self._whole = whole

    def spend(self, steps: int = 1) -> None:
        self._whole.spend(steps)


def read_ico(data: FileBytes) -> IcoHeader:
    (count,) = data.unpack("<H", 4)
    if not count:
        raise data.damaged("it has no picture")
    data.spend(count * _STEPS_AN_ENTRY)
    entries = [data.unpack("<8xII", DIRECTORY_BYTES + ENTRY_BYTES * index) for index in range(count)]
    if any(start + length > data.size for length, start in entries):
        raise data.cut_off()
    length, start = max(entries, key=lambda entry: _rank(data, entry[1]))
    part = _Part(data, start, start + length)
    extent = (start, start + length)
    if part.take(0, len(SIGNATURE)) == SIGNATURE:
        png = read_png(part)
        return IcoHeader(kind=data.kind, size=png.size, orientation=png.orientation, extent=extent, picture=png)
    size, bitmap = _bitmap(part)
    return IcoHeader(kind=data.kind, size=size, extent=extent, picture=bitmap)


def _rank(data: FileBytes, start: int) -> tuple[int, int]:
    """Returns a picture's number of pixels, and its bits a pixel."""
    if data.take(start, len(SIGNATURE)) == SIGNATURE:
        width, height, depth, colour_type = data.unpack(">IIBB", start + 16)
        return width * height, depth * {COLOUR: 3, COLOUR_ALPHA: 4}.get(colour_type, 1)
    width, both_heights, depth = data.unpack("<ii2xH", start + 4)
    return width * (both_heights // 2), depth


def _bitmap(data: FileBytes) -> tuple[Size, Bitmap]:
    palette_at, width, both_heights, depth, compression, colours = data.unpack("<Iii2xHI12xI", 0)
    if palette_at < _INFO_BYTES or palette_at > data.size:
        raise data.damaged("its largest picture is neither a PNG nor a bitmap")
    height = both_heights // 2  # the mask's rows count too
    data.check_size((width, height))
    if compression == _MASKS and depth == 32 and data.unpack("<III", _INFO_BYTES) == _USUAL_MASKS:
        palette_at = max(palette_at, _INFO_BYTES + 12)
    elif compression != _PLAIN or depth not in _DEPTHS:
        raise data.unsupported(f"compression {compression} with {depth} bits a pixel", "PNG")
    if depth <= 8 and colours > 1 << depth:
        raise data.damaged("its palette is too long")
    pixels_at = palette_at + 4 * ((colours or 1 << depth) if depth <= 8 else 0)
    mask_at = pixels_at + row_bytes(width, depth) * height
    end = mask_at + row_bytes(width, 1) * height
    if mask_at > data.size or (depth < 32 and mask_at < data.size < end):
        raise data.cut_off()
    mask = (mask_at, end) if end <= data.size else None
    return (width, height), Bitmap(depth=depth, palette=(palette_at, pixels_at), pixels=(pixels_at, mask_at), mask=mask)


def row_bytes(width: int, depth: int) -> int:
    """Rows are filled up to four bytes."""
    return (width * depth + 31) // 32 * 4
