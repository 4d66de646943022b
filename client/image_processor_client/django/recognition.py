"""Tells pictures from other files without a request, so that a video isn't uploaded only to be refused."""

import re
from pathlib import PurePosixPath
from typing import BinaryIO

EXTENSIONS = frozenset(
    {".jpg", ".jpeg", ".jpe", ".jfif", ".png", ".apng", ".gif", ".webp", ".heic", ".heif", ".avif"}
    | {".tif", ".tiff", ".bmp", ".ico", ".svg", ".jxl"}
)
# Other files begin as a TIFF, BMP, ICO or SVG does: a camera's raw file, a text about "BMW", XML. So those need their extension.
SIGNATURES = re.compile(
    rb"\xff\xd8\xff | \x89PNG\r\n\x1a\n | GIF8[79]a | RIFF.{4}WEBP | .{4}ftyp(?:.{4})*?(?:avi[fs]|he[iv][cxms])",
    re.DOTALL | re.VERBOSE,
)
HEAD_BYTES = 40
# A PDF's header may stand anywhere in these.
PDF_HEADER_BYTES = 1024


def has_picture_extension(name: str) -> bool:
    return PurePosixPath(name).suffix.lower() in EXTENSIONS


def has_pdf_extension(name: str) -> bool:
    return PurePosixPath(name).suffix.lower() == ".pdf"


def begins_as_picture(file: BinaryIO) -> bool:
    """Leaves the file at its beginning."""
    return SIGNATURES.match(_head_of(file)) is not None


def begins_as_pdf(file: BinaryIO) -> bool:
    """Leaves the file at its beginning."""
    head = _head_of(file, PDF_HEADER_BYTES)
    return head.startswith(b"%PDF-") or (b"%PDF-" in head and not SIGNATURES.match(head[:HEAD_BYTES]) and b"<svg" not in head)


def _head_of(file: BinaryIO, size: int = HEAD_BYTES) -> bytes:
    file.seek(0)
    head = file.read(size)
    file.seek(0)
    return head
