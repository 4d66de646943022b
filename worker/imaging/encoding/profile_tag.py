"""Says in an encoded file that its colours are Display P3.

Sources: ICC.1:2022, annex B.4 (JPEG); PNG (third edition), 11.3.2.3; RFC 9649, 2.7 (WebP).
"""

import zlib

from common.formats import Format, Size
from common.formats.png import chunk_of
from common.formats.webp import riff_chunk
from worker.imaging.decoding.icc_profiles import display_p3

_PNG_HEADER_BYTES = 33
_WEBP_HAS_ALPHA = 0x10
_WEBP_HAS_PROFILE = 0x20


def with_p3_profile(content: bytes, kind: Format, size: Size) -> bytes:
    """Returns a JPEG, PNG or WebP of our own encoders with the profile.

    The encoders of AVIF and JPEG XL write it themselves.
    """
    match kind:
        case Format.JPEG:
            # after JFIF's segment
            at = 4 + int.from_bytes(content[4:6])
            piece = b"ICC_PROFILE\0\1\1" + display_p3()
            return b"".join((content[:at], b"\xff\xe2", (len(piece) + 2).to_bytes(2), piece, content[at:]))
        case Format.PNG:
            chunk = chunk_of(b"iCCP", b"Display P3\0\0", zlib.compress(display_p3()))
            return b"".join((content[:_PNG_HEADER_BYTES], chunk, content[_PNG_HEADER_BYTES:]))
        case Format.WEBP:
            flags, pixels = split_webp(content)
            return extended_webp(flags | _WEBP_HAS_PROFILE, size, riff_chunk(b"ICCP", display_p3()), pixels)
        case _:
            return content


def split_webp(content: bytes) -> tuple[int, bytes]:
    """Returns the flags that a WebP has or would have in its chunk VP8X, and its other chunks."""
    if content[12:16] == b"VP8X":
        return content[20], content[30:]
    # A lossless picture's header has its alpha in the same bit of its fifth byte.
    return content[24] & _WEBP_HAS_ALPHA if content[12:16] == b"VP8L" else 0, content[12:]


def extended_webp(flags: int, size: Size, *chunks: bytes) -> bytes:
    """Returns a WebP that begins with the chunk VP8X."""
    header = bytes([flags, 0, 0, 0]) + b"".join((side - 1).to_bytes(3, "little") for side in size)
    return riff_chunk(b"RIFF", b"WEBP", riff_chunk(b"VP8X", header), *chunks)
