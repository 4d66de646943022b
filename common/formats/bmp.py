"""Reads the header of a BMP, of Windows or OS/2.

Run-length coding is read with 8 bits a pixel, which ImageMagick writes unless it is told otherwise. With 4 bits it is
refused, because hardly any program writes it.
Source: Microsoft, BITMAPCOREHEADER to BITMAPV5HEADER.
"""

from dataclasses import dataclass

from common.formats.header import Extent, FileBytes, Header

_FILE_HEADER_BYTES = 14
_CORE = 12
_V5 = 124
# Windows 3, without masks, with three and with four of them; OS/2 2; Windows 4 and 5.
_HEADERS = (40, 52, 56, 64, 108, _V5)
_PLAIN = 0
_RUNS = 1
_MASKS = 3
_DEPTHS = {_PLAIN: (1, 4, 8, 16, 24, 32), _RUNS: (8,), _MASKS: (16, 24, 32)}
_OTHERS = {2: "run-length coding with 4 bits a pixel", 4: "a JPEG inside", 5: "a PNG inside"}
# The masks of red, green, blue and alpha that programs write and Pillow knows, by the bits of a pixel.
_KNOWN_MASKS = {
    16: {(0xF800, 0x7E0, 0x1F, 0), (0x7C00, 0x3E0, 0x1F, 0)},
    24: {(0xFF0000, 0xFF00, 0xFF, 0)},
    32: {
        (0xFF0000, 0xFF00, 0xFF, 0),
        (0xFF000000, 0xFF0000, 0xFF00, 0),
        (0xFF0000, 0xFF00, 0xFF, 0xFF000000),
        (0xFF, 0xFF00, 0xFF0000, 0xFF000000),
        (0xFF000000, 0xFF0000, 0xFF00, 0xFF),
    },
}
_MASKS_AT = 54
_WITH_ALPHA_MASK = 56
_PROFILE_IN_FILE = 0x4D424544
_INSTEAD = "an uncompressed BMP with 24 bits a pixel, or as PNG"


@dataclass(frozen=True, slots=True, kw_only=True)
class BmpHeader(Header):
    """What a BMP file says about its picture.

    `profile`: where the file's ICC profile is. `runs_at`: where the pixels begin if they are run-length coded.
    """

    profile: Extent | None
    runs_at: int | None


def read_bmp(data: FileBytes) -> BmpHeader:
    pixels_at, header_bytes = data.unpack("<II", 10)
    compression = _PLAIN
    colours = 0
    colour_bytes = 4
    if header_bytes == _CORE:
        width, height, _, depth = data.unpack("<HHHH", 18)
        colour_bytes = 3
    elif header_bytes in _HEADERS:
        width, height, _, depth, compression, colours = data.unpack("<iiHHI12xI", 18)
    else:
        raise data.unsupported(f"a header of {header_bytes} bytes", _INSTEAD)
    height = abs(height)  # negative where the rows run downwards
    data.check_size((width, height))
    if depth not in _DEPTHS.get(compression, ()):
        raise data.unsupported(
            _OTHERS.get(compression, f"compression {compression} with {depth} bits a pixel"), _INSTEAD
        )
    if compression == _MASKS:
        masks = data.unpack("<III", _MASKS_AT)
        masks += data.unpack("<I", _MASKS_AT + 12) if header_bytes >= _WITH_ALPHA_MASK else (0,)
        if masks not in _KNOWN_MASKS[depth]:
            raise data.unsupported("unusual colour masks", _INSTEAD)
    palette_at = _FILE_HEADER_BYTES + header_bytes
    colours = (colours or 1 << depth) if depth <= 8 else 0
    palette_end = palette_at + colour_bytes * colours
    if not pixels_at or (pixels_at == palette_at and colours):  # some writers forget the palette there
        pixels_at = palette_end
    # Rows are filled up to four bytes. Some writers leave that out after the last one.
    plain_bytes = (width * depth + 31) // 32 * 4 * (height - 1) + (width * depth + 7) // 8
    if max(palette_end, pixels_at + (1 if compression == _RUNS else plain_bytes)) > data.size:
        raise data.cut_off()
    if pixels_at < palette_at:
        raise data.damaged("the pixels begin inside it")
    return BmpHeader(
        kind=data.kind,
        size=(width, height),
        profile=_profile(data, header_bytes),
        runs_at=pixels_at if compression == _RUNS else None,
    )


def _profile(data: FileBytes, header_bytes: int) -> Extent | None:
    if header_bytes < _V5 or data.unpack("<I", _FILE_HEADER_BYTES + 56) != (_PROFILE_IN_FILE,):
        return None
    start, length = data.unpack("<II", _FILE_HEADER_BYTES + 112)
    return _FILE_HEADER_BYTES + start, _FILE_HEADER_BYTES + start + length
