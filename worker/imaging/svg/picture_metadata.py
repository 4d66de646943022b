"""Removes the metadata of a picture in an SVG.

Its pixels aren't coded again, and its orientation and colour profile stay.

Only the parts that decide how a picture looks are copied. The modules in common.formats name the sources.
"""

import re
import struct
from collections.abc import Iterator

from common.formats import Format
from common.formats.exif import PREFIX
from common.formats.header import Header
from common.formats.jpeg import SCAN, JpegHeader, find_marker, with_jfif
from common.formats.png import SIGNATURE, chunk_of
from common.formats.webp import riff_chunk

_APP0 = 0xE0
_APP1 = 0xE1
_APP2 = 0xE2
_APP14 = 0xEE
_COMMENT = 0xFE
_END = 0xD9
_WITHOUT_LENGTH = (0x01, *range(0xD0, 0xD9))
_END_OF_SCAN = re.compile(rb"\xff[^\x00\xd0-\xd7\xff]|\Z")
_PNG_CHUNKS = b"IHDR PLTE tRNS cICP iCCP sRGB gAMA cHRM sBIT mDCV cLLI acTL fcTL IDAT fdAT".split()
_WEBP_PIXELS = (b"VP8 ", b"VP8L", b"ALPH")
_WEBP_HAS_EXIF = 0x08
_WEBP_HAS_XMP = 0x04
_WEBP_FRAME_HEADER_BYTES = 16
# A frame's timing, the number of loops in two forms, and the colour profile.
_GIF_EXTENSIONS = (b"!\xf9", b"!\xff\x0bNETSCAPE2.0", b"!\xff\x0bANIMEXTS1.0", b"!\xff\x0bICCRGBG1012")


def without_metadata(content: bytes, header: Header) -> bytes:
    """Returns a JPEG, PNG, WebP or GIF without its metadata.

    The caller must have read its header.
    """
    exif = (
        b""
        if header.orientation == 1
        else b"MM\0*" + struct.pack(">IHHHIHHI", 8, 1, 0x0112, 3, 1, header.orientation, 0, 0)
    )
    match header:
        case JpegHeader():
            return with_jfif(b"".join(_jpeg(content, exif)), header, len(content))
        case Header(kind=Format.PNG):
            return b"".join(_png(content, exif))
        case Header(kind=Format.WEBP):
            return riff_chunk(b"RIFF", b"WEBP", *_webp(content, exif))
        case _:
            return b"".join(_gif(content))


def _jpeg(content: bytes, exif: bytes) -> Iterator[bytes]:
    yield content[:2]
    at = 2
    while (found := find_marker(content, at)) and found[0] != _END:
        marker, at = found
        if marker in _WITHOUT_LENGTH:
            continue
        body = content[at + 2 : at + int.from_bytes(content[at : at + 2])]
        at += 2 + len(body)
        if marker == _APP0 and body.startswith(b"JFIF\0"):
            body = body[:12] + bytes(2)  # without a thumbnail
        elif marker == _APP1 and body.startswith(PREFIX) and exif:
            body = PREFIX + exif
            exif = b""
        elif marker == _APP14 and body.startswith(b"Adobe"):
            body = body[:12]  # says how the colours are coded
        elif _APP0 <= marker <= _COMMENT and not (marker == _APP2 and body.startswith(b"ICC_PROFILE\0")):
            continue
        yield bytes([0xFF, marker]) + (len(body) + 2).to_bytes(2) + body
        if marker == SCAN and (end := _END_OF_SCAN.search(content, at)):
            yield content[at : end.start()]
            at = end.start()
    yield bytes([0xFF, _END])


def _png(content: bytes, exif: bytes) -> Iterator[bytes]:
    yield SIGNATURE
    at = len(SIGNATURE)
    while (name := content[at + 4 : at + 8]) not in (b"IEND", b""):
        end = at + 12 + int.from_bytes(content[at : at + 4])
        if name in _PNG_CHUNKS:
            yield content[at:end]
        elif name == b"eXIf" and exif:
            yield chunk_of(name, exif)
        at = end
    yield chunk_of(b"IEND")


def _webp(content: bytes, exif: bytes) -> Iterator[bytes]:
    for name, body in _riff_chunks(content[12 : 8 + int.from_bytes(content[4:8], "little")]):
        if name == b"VP8X" and body:
            yield riff_chunk(name, bytes([body[0] & ~(_WEBP_HAS_XMP | (0 if exif else _WEBP_HAS_EXIF))]) + body[1:10])
        elif name == b"ANMF":
            parts = _riff_chunks(body[_WEBP_FRAME_HEADER_BYTES:])
            yield riff_chunk(
                name, body[:_WEBP_FRAME_HEADER_BYTES], *(riff_chunk(*each) for each in parts if each[0] in _WEBP_PIXELS)
            )
        elif name in (*_WEBP_PIXELS, b"ICCP", b"ANIM"):
            yield riff_chunk(name, body)
        elif name == b"EXIF" and exif:
            yield riff_chunk(name, exif)


def _riff_chunks(content: bytes) -> Iterator[tuple[bytes, bytes]]:
    at = 0
    while at + 8 <= len(content):
        name, length = struct.unpack_from("<4sI", content, at)
        yield name, content[at + 8 : at + 8 + length]
        at += 8 + length + length % 2


def _gif(content: bytes) -> Iterator[bytes]:
    at = 13 + _colour_table_bytes(content[10])
    yield content[:at]
    while (block := content[at : at + 1]) in (b"!", b",", b"\0"):
        start = at
        if block == b"\0":  # some encoders end a frame's data twice
            at += 1
            continue
        at += 2 if block == b"!" else 11 + _colour_table_bytes(content[at + 9])
        while at < len(content) and content[at]:
            at += 1 + content[at]
        if block == b"," or content.startswith(_GIF_EXTENSIONS, start):
            yield content[start:at] + b"\0"
        at += 1
    yield b";"


def _colour_table_bytes(flags: int) -> int:
    return 3 << (flags & 7) + 1 if flags & 0x80 else 0
