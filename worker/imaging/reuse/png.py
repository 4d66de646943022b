"""Copies a PNG's deflated rows, and the colours that they use.

Source: PNG (third edition), sections 10 (compression) and 11 (chunks).
"""

import io
import struct
import zlib

from PIL import Image
from PIL.PngImagePlugin import PngImageFile

from common.formats import png
from common.formats.png import PngHeader, chunk_of
from worker.imaging.decoding.damage import errors_as_damage
from worker.imaging.decoding.png import row_bytes
from worker.imaging.reuse.checks import has_invisible_colours, require

_KEY_LAYOUTS = {png.GRAY: ">H", png.COLOUR: ">HHH"}
# Deflate shrinks data about 1,000 times at most, so a piece of this size inflates to 4 MB or less.
_INFLATED_AT_ONCE = 4096


def bare_png(data: bytes, header: PngHeader, image: Image.Image) -> bytes:
    """Returns the PNG with only the chunks that its pixels need.

    Raises NotReusable for surplus rows, and for colours under full transparency.
    """
    require(not has_invisible_colours(image, is_lossy=False))
    numbers = struct.pack(">IIBBBBB", *header.size, header.depth, header.colour_type, 0, 0, header.is_interlaced)
    head = png.SIGNATURE + chunk_of(b"IHDR", numbers)
    tail = chunk_of(b"IDAT", _stream(data, header)) + chunk_of(b"IEND")
    transparency = data[slice(*header.chunks.get(b"tRNS", (0, 0)))]
    if header.colour_type == png.PALETTE:
        palette = data[slice(*header.chunks[b"PLTE"])]
        with errors_as_damage():
            counts = PngImageFile(io.BytesIO(head + chunk_of(b"PLTE", palette) + tail)).histogram()
        return (
            head + _used_colours(palette, transparency, {index for index, count in enumerate(counts) if count}) + tail
        )
    if transparency and header.colour_type in _KEY_LAYOUTS:
        require(max(struct.unpack(_KEY_LAYOUTS[header.colour_type], transparency)) < 1 << header.depth)
        return head + chunk_of(b"tRNS", transparency) + tail
    return head + tail


def _stream(data: bytes, header: PngHeader) -> bytes:
    """Returns the zlib stream without the bytes behind it.

    It must be whole, and contain exactly the picture's rows.
    """
    stream = b"".join(data[start:end] for start, end in header.stored_frames[0].pixels)
    inflater = zlib.decompressobj()
    missing = row_bytes(header, header.size)
    at = 0
    while not inflater.eof and at < len(stream) and missing >= 0:
        piece = stream[at : at + _INFLATED_AT_ONCE]
        missing -= len(inflater.decompress(piece))
        at += len(piece)
    require(inflater.eof and missing == 0)
    return stream[: at - len(inflater.unused_data)]


def _used_colours(palette: bytes, transparency: bytes, used: set[int]) -> bytes:
    """Returns the chunks PLTE and tRNS.

    Entries that no pixel uses become black, because they may be left from another picture.
    """
    entries = range(max(used) + 1)
    alphas = transparency.ljust(len(entries), b"\xff")
    # Two transparent entries can draw a picture even if their colours are the same.
    require(3 * len(entries) <= len(palette) and sum(alphas[index] == 0 for index in used) <= 1)
    colours = (palette[3 * index : 3 * index + 3] if index in used else bytes(3) for index in entries)
    alphas = bytes(alphas[index] if index in used else 0xFF for index in entries).rstrip(b"\xff")
    return chunk_of(b"PLTE", *colours) + (alphas and chunk_of(b"tRNS", alphas))
