"""Tells from the first bytes of a WebP, AVIF or JPEG XL whether a JPEG can substitute for it.

Source: RFC 9649, section 2.7; AV1 Image File Format, section 4 (auxiliary images).
"""

from common.formats import Format, jxl
from common.formats.sniffing import sniff

# Enough for an ordinary colour profile, which comes before what matters here.
HEAD_BYTES = 65_536


def is_opaque_and_lossy(head: bytes) -> bool:
    """Returns False if the file's first bytes don't tell.

    An AVIF counts as lossy, because only a decoder could tell.
    """
    match sniff(head):
        case Format.WEBP:
            at = 12
            while at < len(head) and head[at : at + 4] not in (b"VP8 ", b"VP8L", b"ALPH", b"ANIM"):
                length = int.from_bytes(head[at + 4 : at + 8], "little")
                at += 8 + length + length % 2
            return head[at : at + 4] == b"VP8 "
        case Format.JXL:
            return jxl.is_photo(head)
        case Format.AVIF:
            at = 0
            while at + 8 <= (end := at + int.from_bytes(head[at : at + 4], "big")) <= len(head):
                if head[at + 4 : at + 8] == b"meta":
                    return not any(name in head[at:end] for name in (b":auxiliary:alpha\0", b":auxid:1\0"))
                at = end
    return False
