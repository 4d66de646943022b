"""Encodes PNG, still and animated, without loss.

A frame contains only what differs from the frame before.

Filters make photos a third smaller, but text and drawings larger, so each picture tries both ways. libdeflate
compresses as well as zlib in a third of the time. Source: PNG (third edition), sections 9, 11.2 and 11.3.
"""

import io
import struct
import zlib
from collections.abc import Iterator
from fractions import Fraction

import deflate
from PIL import Image

from common.domain.processings.encoder_effort import Effort
from common.domain.processings.resolution import Resolution
from common.formats import Size, png
from common.formats.header import Box
from common.formats.png import SIGNATURE, chunk_of
from worker.imaging.decoding.picture import Frame
from worker.imaging.encoding.frame_differences import ONE_PIXEL, above, changed_box, distance, share, with_holes
from worker.imaging.encoding.palette import MAX_COLOURS, colours_in, looked_up, strips, table_of
from worker.imaging.encoding.preparation import has_alpha

_COLOUR_TYPES = {"L": png.GRAY, "LA": png.GRAY_ALPHA, "RGB": png.COLOUR, "RGBA": png.COLOUR_ALPHA}
_LEVELS = {Effort.NORMAL: 4, Effort.HIGH: 10}
_ZLIB_LEVELS = {Effort.NORMAL: 3, Effort.HIGH: 7}
# libdeflate needs all rows and its result in memory at once. Larger pictures go through zlib, strip by strip.
_MAX_PIXELS_AT_ONCE = 16_000_000
# Filters are tried on a band of so many rows out of every so many.
_TRIED_ROWS = 12
_TRIED_EVERY = 160
# Programs handle plain colours more easily. So by default, a palette has to save this many bytes, or fewer in a small
# picture.
_WORTH_A_PALETTE = {Effort.NORMAL: 4096, Effort.HIGH: 0}
# With more levels, an index takes as many bits as a level.
_MAX_GRAYS = 16
# Holes save bytes if less than this share of a frame's rectangle changes.
_SPARSE = 0.25
_KEEP = _REPLACE = 0
_OVER = 1
_MAX_FIELD = 65_535
_METRES_PER_INCH = 0.0254
_PER_METRE = 1
_MAX_NUMBER = 2**31 - 1


def write_png(
    output: io.BytesIO,
    image: Image.Image,
    effort: Effort,
    resolution: Resolution | None = None,
    *,
    may_index: bool = True,
) -> None:
    """Writes a still PNG. With `may_index`, it has a palette if that saves enough bytes."""
    chunks = [_header(image.size, _COLOUR_TYPES[image.mode]), chunk_of(b"IDAT", _compressed(image, effort))]
    to_beat = sum(map(len, chunks)) - min(_WORTH_A_PALETTE[effort], 256 + image.width * image.height // 64)
    if may_index and to_beat > 0 and (indexed := with_palette(image, effort)) and sum(map(len, indexed)) < to_beat:
        chunks = indexed
    header, *others = chunks
    output.writelines((SIGNATURE, header, _resolution_chunk(resolution), *others, chunk_of(b"IEND")))


def _resolution_chunk(resolution: Resolution | None) -> bytes:
    if resolution is None:
        return b""
    across, down = (min(max(round(dots / _METRES_PER_INCH), 1), _MAX_NUMBER) for dots in resolution)
    return chunk_of(b"pHYs", struct.pack(">IIB", across, down, _PER_METRE))


def _header(size: Size, colour_type: int, bits: int = 8) -> bytes:
    return chunk_of(b"IHDR", struct.pack(">IIBB3x", *size, bits, colour_type))


def with_palette(image: Image.Image, effort: Effort) -> list[bytes] | None:
    """Returns the chunks of the same pixels with a palette, or None if they have too many colours."""
    if not image.getcolors(_MAX_GRAYS if image.mode == "L" else MAX_COLOURS):
        return None
    colours = image if image.mode.startswith("RGB") else image.convert(image.mode.replace("L", "RGB"))
    # Opaque colours come last, where they need no alpha.
    palette = sorted(colours_in(colours, MAX_COLOURS) or [], key=lambda colour: (colour[3:], sum(colour)))
    alphas = b"".join(bytes(colour[3:]) for colour in palette).rstrip(b"\xff")
    # PDFKit garbles a transparent palette with fewer than 8 bits a pixel.
    bits = 8 if alphas else next(bits for bits in (1, 2, 4, 8) if len(palette) <= 1 << bits)
    indices = looked_up(colours, palette)[0]
    if bits < 8:
        indices.putpalette(table_of(palette))
        indices = Image.frombytes("L", (-(-image.width * bits // 8), image.height), indices.tobytes("raw", f"P;{bits}"))
    return [
        _header(image.size, png.PALETTE, bits),
        chunk_of(b"PLTE", table_of(palette)),
        chunk_of(b"tRNS", alphas) if alphas else b"",
        chunk_of(b"IDAT", _compressed(indices, effort)),
    ]


def _compressed(image: Image.Image, effort: Effort) -> bytes:
    rows = _filtered_rows if _filters_help(image, effort) else _plain_rows
    pieces = (rows(image, box) for box in strips(image))
    if image.width * image.height <= _MAX_PIXELS_AT_ONCE:
        return bytes(deflate.zlib_compress(b"".join(pieces), _LEVELS[effort]))
    compressor = zlib.compressobj(_ZLIB_LEVELS[effort])
    return b"".join([*map(compressor.compress, pieces), compressor.flush()])


def _filters_help(image: Image.Image, effort: Effort) -> bool:
    tops = range(min(image.height, _TRIED_EVERY) // 2, image.height, _TRIED_EVERY)
    bands = [(0, top, image.width, min(top + _TRIED_ROWS, image.height)) for top in tops]
    tried = [*strips(image)] if effort is Effort.HIGH else bands
    filtered, plain = (
        sum(len(deflate.zlib_compress(rows(image, box), _LEVELS[Effort.NORMAL])) for box in tried)
        for rows in (_filtered_rows, _plain_rows)
    )
    return filtered < plain


def _plain_rows(image: Image.Image, box: Box) -> bytes:
    """Each row begins with its filter, which is 0 here.

    Pillow pads rows with zeros at their end.
    """
    return b"\0" + image.crop(box).tobytes("raw", image.mode, image.width * len(image.mode) + 1)[:-1]


def _filtered_rows(image: Image.Image, box: Box) -> bytes:
    """Pillow's encoder chooses a filter for each row, and compresses nothing at level 0.

    It needs the row above the first, too.
    """
    stored = image.crop((0, box[1] - 1, *box[2:])).tobytes("zip", image.mode, False, 0)
    return zlib.decompress(stored)[image.width * len(image.mode) + 1 :]


def write_apng(
    output: io.BytesIO,
    frames: Iterator[Frame],
    count: int,
    loops: int,
    effort: Effort,
    resolution: Resolution | None = None,
) -> None:
    before = next(frames)
    mode = ""
    for number, frame in enumerate(frames):
        box = changed_box(before.image, frame.image) or ONE_PIXEL
        part = frame.image.crop(box)
        changed = above(distance(before.image.crop(box), part))
        if not mode:
            # Holes need alpha. That only costs bytes in a film, where most pixels change from the start.
            is_film = changed.histogram()[255] >= _SPARSE * frame.image.width * frame.image.height
            mode = part.mode if is_film or has_alpha(part) else f"{part.mode}A"
            output.write(SIGNATURE + _header(before.image.size, _COLOUR_TYPES[mode]) + _resolution_chunk(resolution))
            output.write(chunk_of(b"acTL", struct.pack(">II", count, loops)))
            output.write(_control(0, (0, 0, *before.image.size), before.duration_ms, _REPLACE))
            output.write(chunk_of(b"IDAT", _compressed(before.image.convert(mode), effort)))
        layer = with_holes(part, changed) if mode.endswith("A") and share(changed) < _SPARSE else None
        output.write(
            _control(2 * number + 1, box, frame.duration_ms, _OVER if layer or mode != part.mode else _REPLACE)
        )
        output.write(
            chunk_of(b"fdAT", struct.pack(">I", 2 * number + 2), _compressed(layer or part.convert(mode), effort))
        )
        before = frame
    output.write(chunk_of(b"IEND"))


def _control(sequence: int, box: Box, duration_ms: int, blending: int) -> bytes:
    region = struct.pack(">IIIII", sequence, box[2] - box[0], box[3] - box[1], *box[:2])
    return chunk_of(b"fcTL", region, struct.pack(">HHBB", *_delay(duration_ms), _KEEP, blending))


def _delay(milliseconds: int) -> tuple[int, int]:
    """Returns the duration as a fraction of a second, which is exact below 65 seconds."""
    for per_second in (1000, 100, 10):
        if milliseconds * per_second <= _MAX_FIELD * 1000:
            return round(Fraction(milliseconds * per_second, 1000)), per_second
    return min(_MAX_FIELD, round(milliseconds / 1000)), 1
