"""Marks a JPEG as Adobe RGB again, after `hide` has removed its metadata.

Most cameras name Adobe RGB only in EXIF, and store no colour profile. Without that EXIF, the colours would look dull.
"""

import struct

from common.formats import jpeg
from common.formats.exif import PREFIX

_JPEG_START_BYTES = 2
_JFIF_MARKER = b"\xff\xe0"
_EXIF_MARKER = b"\xff\xe1"

# EXIF is a TIFF file. This header means big-endian, with the first directory at byte 8.
_TIFF_HEADER = b"MM\0*\0\0\0\x08"
# The types of TIFF's values.
_ASCII = 2
_SHORT = 3
_LONG = 4
# The tags that name Adobe RGB and the orientation.
_ORIENTATION = 0x0112
_EXIF = 0x8769
_COLOUR_SPACE = 0xA001
_INTEROPERABILITY = 0xA005
_INDEX = 1
# The offsets of the second and the third directory. The first two have 30 bytes each.
_EXIF_AT = 38
_INTEROPERABILITY_AT = 68


def with_adobe_rgb_exif(content: bytes, orientation: int) -> bytes:
    """Adds EXIF that names Adobe RGB and the orientation to a JPEG that has no EXIF."""
    exif = _adobe_rgb_exif(orientation)
    segment_length = len(exif) + 2  # The length counts its own two bytes.
    offset = _JPEG_START_BYTES
    if content.startswith(_JFIF_MARKER, offset):
        offset += len(jpeg.JFIF)  # JFIF's segment must stay the first.
    return b"".join((content[:offset], _EXIF_MARKER, segment_length.to_bytes(2), exif, content[offset:]))


def _adobe_rgb_exif(orientation: int) -> bytes:
    """Returns EXIF with an orientation, and with Adobe RGB as cameras write it: "uncalibrated", and the index R03."""
    # Each entry has a tag, a type, a count and four bytes of value.
    main = _directory(
        struct.pack(">HHIH2x", _ORIENTATION, _SHORT, 1, orientation),
        struct.pack(">HHII", _EXIF, _LONG, 1, _EXIF_AT),
    )
    exif = _directory(
        struct.pack(">HHIH2x", _COLOUR_SPACE, _SHORT, 1, 0xFFFF),
        struct.pack(">HHII", _INTEROPERABILITY, _LONG, 1, _INTEROPERABILITY_AT),
    )
    interoperability = _directory(struct.pack(">HHI4s", _INDEX, _ASCII, 4, b"R03"))
    return PREFIX + _TIFF_HEADER + main + exif + interoperability


def _directory(*entries: bytes) -> bytes:
    """Returns a TIFF directory: the number of entries, the entries, and zero for no next directory."""
    return b"".join((len(entries).to_bytes(2), *entries, bytes(4)))
