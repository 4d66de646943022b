"""Recognizes a file's format by its first bytes. File names and declared types don't count."""

import re

from common.formats.kinds import Format

SNIFFED_BYTES = 64 * 1024
"""How many of a file's first bytes `sniff` needs at most. Long comments may come before an SVG's root element."""
# A PDF's header may stand anywhere in this many first bytes. Source: Adobe's PDF Reference 1.7, appendix H, note 13.
_PDF_HEADER_BYTES = 1024

_SIGNATURES = [(re.compile(kind.traits.signature, re.DOTALL), kind) for kind in Format if kind.traits.signature]
_AVIF_BRANDS = (b"avif", b"avis")
_HEIC_BRANDS = (b"heic", b"heix", b"heim", b"heis", b"hevc", b"hevx", b"hevm", b"hevs", b"heif")
_ZIP_TAR_OR_XML = re.compile(rb"PK\x03\x04|.{257}ustar|(?:\xef\xbb\xbf)?\s*<(?:\?xml|!--)", re.DOTALL)
# A byte order mark, white space, and then "<".
_MARKUP_START = re.compile(rb"(?:\xef\xbb\xbf|\xff\xfe|\xfe\xff)?[\0\s]{0,4096}+<")
# Declarations and comments, then a DOCTYPE or an element. Nothing is tried twice, so the time is linear.
_FIRST_NAME = re.compile(
    r"(?:\s++|<\?.*?\?>|<!--.*?-->)*+<(?:(?i:!DOCTYPE)\s++)?(?:[\w.-]++:)?([\w.-]++)[\s/>\[]", re.DOTALL
)


def sniff(head: bytes) -> Format | None:
    """Returns the format of the file that begins with these bytes, or None."""
    by_signature = next((kind for signature, kind in _SIGNATURES if signature.match(head)), None)
    if by_signature and by_signature is not Format.MP4:
        return by_signature
    if head[4:8] == b"ftyp":  # AVIF and HEIC begin with the same box as MP4
        return _format_by_brand(head) or by_signature
    if _has_late_pdf_header(head[:_PDF_HEADER_BYTES]):
        return Format.PDF
    return Format.SVG if first_name(head[:SNIFFED_BYTES]) == "svg" else None


def _format_by_brand(head: bytes) -> Format | None:
    """Reads the box `ftyp`: its length and name, the main brand, a version, and the compatible brands.

    Each takes four bytes. The version is read as a brand too, because a short header has one in its place.
    """
    end = min(int.from_bytes(head[:4], "big"), len(head))
    for at in (8, *range(12, end, 4)):
        brand = head[at : at + 4]
        if brand in _AVIF_BRANDS:
            return Format.AVIF
        if brand in _HEIC_BRANDS:
            return Format.HEIC
    return None


def _has_late_pdf_header(head: bytes) -> bool:
    """Whether a PDF's header follows other bytes. It doesn't count in an archive, or in what may be an SVG."""
    return b"%PDF-" in head and not _ZIP_TAR_OR_XML.match(head) and first_name(head) != "svg"


def first_name(head: bytes) -> str | None:
    """Returns the root element's name without its prefix, or None if these first bytes of a file don't show one.

    It tells an SVG from a web page without a parser. Source: XML 1.0, 2.8 and appendix F.
    """
    found = _MARKUP_START.match(head) and _FIRST_NAME.match(text_of(head))
    return found[1] if found else None


def text_of(head: bytes) -> str:
    """Returns a file's first bytes as text. Only ASCII is sure to be right: the declared encoding is ignored."""
    if head.startswith((b"\xff\xfe", b"<\0")):
        encoding = "utf-16-le"
    elif head.startswith((b"\xfe\xff", b"\0<")):
        encoding = "utf-16-be"
    else:
        encoding = "utf-8"
    return head.decode(encoding, "replace").removeprefix("\ufeff").lstrip()
