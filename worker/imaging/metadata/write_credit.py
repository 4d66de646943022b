"""Puts a credit into an encoded file: as XMP, which search engines read, and as EXIF, which file managers show.

EXIF has only authors and notice, in UTF-8. common/formats/metadata_blocks.py names the sources.
"""

import struct
from html import escape

from common.formats import Format, Size, jxl
from common.formats.exif import PREFIX, TextTag
from common.formats.metadata_blocks import XMP_IN_GIF, XMP_IN_JPEG, XMP_IN_PNG, XMP_TAG
from common.formats.png import chunk_of
from common.formats.webp import riff_chunk
from worker.imaging.encoding.profile_tag import extended_webp, split_webp
from worker.imaging.metadata.credit import Credit
from worker.imaging.metadata.xmp import DUBLIN_CORE, IPTC_EXTENSION, PHOTOSHOP, PLUS, RDF, RIGHTS

# The prefix, namespace and name of each simple text in XMP, by its field in Credit.
_XMP_TEXTS = {
    "line": ("photoshop", PHOTOSHOP, "Credit"),
    "licence": ("xmpRights", RIGHTS, "WebStatement"),
    "source_type": ("Iptc4xmpExt", IPTC_EXTENSION, "DigitalSourceType"),
}
_EMPTY_TIFF = b"MM\0*\0\0\0\x08" + bytes(6)
_BYTES = 1
_TEXT = 2
_PNG_HEADER_BYTES = 33
_WEBP_HAS_EXIF = 0x08
_WEBP_HAS_XMP = 0x04
# Readers take the XMP's bytes for lengths of blocks. Wherever they land in this, it leads them to its end.
_GIF_RAMP = bytes([1, *range(255, -1, -1), 0])


def avif_metadata(credit: Credit) -> dict[str, bytes]:
    """Returns the options for the AVIF encoder.

    A finished AVIF is full of offsets, so nothing can simply be put in.
    """
    return {"exif": _exif(credit), "xmp": _xmp(credit)} if credit else {}


def with_credit(content: bytes, kind: Format, size: Size, credit: Credit) -> bytes:
    """Returns a file of our own encoders with the credit.

    A BMP has no place for it; for AVIF, see `avif_metadata`.
    """
    match kind if credit else None:
        case Format.JPEG:
            return _in_jpeg(content, credit)
        case Format.PNG:
            return _in_png(content, credit)
        case Format.WEBP:
            return _in_webp(content, size, credit)
        case Format.GIF:
            return b"GIF89a" + content[6:-1] + XMP_IN_GIF + _xmp(credit) + _GIF_RAMP + content[-1:]
        case Format.JXL:
            return _in_jxl(content, credit)
        case Format.TIFF:
            return _with_fields(content, _fields(credit) | {XMP_TAG: _xmp(credit)})
        case _:
            return content


def _in_jxl(content: bytes, credit: Credit) -> bytes:
    def box(name: bytes, inside: bytes) -> bytes:
        return (8 + len(inside)).to_bytes(4) + name + inside

    if content.startswith(jxl.CODESTREAM):
        content = jxl.CONTAINER + box(b"ftyp", b"jxl \0\0\0\0jxl ") + box(b"jxlc", content)
    return content + ((exif := _exif(credit)) and box(b"Exif", bytes(4) + exif)) + box(b"xml ", _xmp(credit))


def _xmp(credit: Credit) -> bytes:
    authors = "".join(f"<rdf:li>{escape(name, quote=False)}</rdf:li>" for name in credit.authors)
    notice = credit.notice and f'<rdf:li xml:lang="x-default">{escape(credit.notice, quote=False)}</rdf:li>'
    texts = "".join(
        f'<{prefix}:{name} xmlns:{prefix}="{namespace}">{escape(text, quote=False)}</{prefix}:{name}>'
        for field, (prefix, namespace, name) in _XMP_TEXTS.items()
        if (text := getattr(credit, field))
    )
    licensors = "".join(
        f'<rdf:li rdf:parseType="Resource"><plus:LicensorURL>{escape(url, quote=False)}</plus:LicensorURL></rdf:li>'
        for url in credit.licensor_urls
    )
    return (
        '<?xpacket begin="\ufeff" id="W5M0MpCehiHzreSzNTczkc9d"?><x:xmpmeta xmlns:x="adobe:ns:meta/">'
        f'<rdf:RDF xmlns:rdf="{RDF}"><rdf:Description rdf:about="" xmlns:dc="{DUBLIN_CORE}">'
        + (authors and f"<dc:creator><rdf:Seq>{authors}</rdf:Seq></dc:creator>")
        + (notice and f"<dc:rights><rdf:Alt>{notice}</rdf:Alt></dc:rights>")
        + texts
        + (licensors and f'<plus:Licensor xmlns:plus="{PLUS}"><rdf:Seq>{licensors}</rdf:Seq></plus:Licensor>')
        + '</rdf:Description></rdf:RDF></x:xmpmeta><?xpacket end="r"?>'
    ).encode()


def _exif(credit: Credit) -> bytes:
    """Returns nothing for a credit without authors and notice, because a directory must have a field."""
    return _with_fields(_EMPTY_TIFF, fields) if (fields := _fields(credit)) else b""


def _fields(credit: Credit) -> dict[int, bytes]:
    return {
        tag: text.encode() + b"\0"
        for tag, text in ((TextTag.ARTIST, "; ".join(credit.authors)), (TextTag.COPYRIGHT, credit.notice))
        if text
    }


def _with_fields(tiff: bytes, fields: dict[int, bytes]) -> bytes:
    """Appends a directory with the old fields and these, so that nothing moves.

    Pillow would write `?` for all but ASCII.
    """
    order = "<" if tiff.startswith(b"II") else ">"
    (old,) = struct.unpack_from(f"{order}I", tiff, 4)
    (count,) = struct.unpack_from(f"{order}H", tiff, old)
    entries = list(struct.iter_unpack(f"{order}HHI4s", tiff[old + 2 : old + 2 + 12 * count]))
    body = _even(tiff[8:]) if count else b""
    start = 8 + len(body)
    values = b""
    end = start + 2 + 12 * (count + len(fields)) + 4
    for tag, value in fields.items():
        value_or_offset = value if len(value) <= 4 else struct.pack(f"{order}I", end + len(values))
        entries.append((tag, _BYTES if tag == XMP_TAG else _TEXT, len(value), value_or_offset))
        values += _even(value)
    directory = struct.pack(f"{order}H", len(entries)) + b"".join(
        struct.pack(f"{order}HHI4s", *each) for each in sorted(entries)
    )
    return b"".join((tiff[:4], struct.pack(f"{order}I", start), body, directory, bytes(4), values))


def _even(data: bytes) -> bytes:
    return data + bytes(len(data) % 2)


def _in_jpeg(content: bytes, credit: Credit) -> bytes:
    # JFIF's segment has to be the first.
    at = 4 + int.from_bytes(content[4:6]) if content[2:4] == b"\xff\xe0" else 2
    blocks = [start + block for start, block in ((PREFIX, _exif(credit)), (XMP_IN_JPEG, _xmp(credit))) if block]
    segments = (b"\xff\xe1" + (len(each) + 2).to_bytes(2) + each for each in blocks)
    return b"".join((content[:at], *segments, content[at:]))


def _in_png(content: bytes, credit: Credit) -> bytes:
    texts = {
        XMP_IN_PNG: _xmp(credit),
        b"Author": "; ".join(credit.authors).encode(),
        b"Copyright": credit.notice.encode(),
    }
    chunks = [chunk_of(b"iTXt", keyword, bytes(5), text) for keyword, text in texts.items() if text]
    exif = _exif(credit)
    return b"".join(
        (content[:_PNG_HEADER_BYTES], exif and chunk_of(b"eXIf", exif), *chunks, content[_PNG_HEADER_BYTES:])
    )


def _in_webp(content: bytes, size: Size, credit: Credit) -> bytes:
    flags, pixels = split_webp(content)
    exif = _exif(credit)
    flags |= _WEBP_HAS_XMP | (_WEBP_HAS_EXIF if exif else 0)
    metadata = exif and riff_chunk(b"EXIF", exif), riff_chunk(b"XMP ", _xmp(credit))
    return extended_webp(flags, size, pixels, *metadata)
