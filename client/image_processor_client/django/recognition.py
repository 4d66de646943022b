"""Tells pictures from other files without a request, so that a video isn't uploaded only to be refused."""

import re
from pathlib import PurePosixPath
from typing import BinaryIO

EXTENSIONS = frozenset(
    {".jpg", ".jpeg", ".jpe", ".jfif", ".png", ".apng", ".gif", ".webp", ".heic", ".heif", ".hif", ".avif"}
    | {".tif", ".tiff", ".bmp", ".ico", ".svg", ".jxl"}
)
OPT_INS = {
    "pdf": "pdf",
    "video": "mp4 m4v mov webm mkv",
    "raw": "dng nef nrw arw cr2 cr3 crw raf orf rw2 pef srw 3fr iiq mrw x3f",
}
# Other files begin as a TIFF, BMP, ICO or SVG does: a camera's raw file, a text about "BMW", XML. So those need their
# extension.
SIGNATURES = re.compile(
    rb"\xff\xd8\xff | \x89PNG\r\n\x1a\n | GIF8[79]a | RIFF.{4}WEBP | .{4}ftyp(?:.{4})*?(?:avi[fs]|he[iv][cxms])",
    re.DOTALL | re.VERBOSE,
)
HEAD_BYTES = 40
# A PDF's header may stand anywhere in these.
PDF_HEADER_BYTES = 1024


def has_picture_extension(name: str) -> bool:
    return PurePosixPath(name).suffix.lower() in EXTENSIONS


def option_for_name(name: str) -> str | None:
    """Returns the storage's option without which a file of this name doesn't go to the service."""
    extension = PurePosixPath(name).suffix.lower().removeprefix(".")
    return next((option for option, extensions in OPT_INS.items() if extension in extensions.split()), None)


def option_for_type(content_type: str) -> str | None:
    """Returns the storage's option that a file of this content type needs, or None for a picture."""
    if content_type.startswith("video/"):
        return "video"
    return {"application/pdf": "pdf", "image/x-dcraw": "raw"}.get(content_type)


def begins_as_picture(file: BinaryIO) -> bool:
    """Returns whether the first bytes are a picture's, and rewinds the file."""
    return SIGNATURES.match(_head_of(file)) is not None


def begins_as_pdf(file: BinaryIO) -> bool:
    """Returns whether the first bytes are a PDF's, and rewinds the file."""
    head = _head_of(file, PDF_HEADER_BYTES)
    if head.startswith(b"%PDF-"):
        return True
    is_picture = SIGNATURES.match(head[:HEAD_BYTES]) is not None or b"<svg" in head
    return b"%PDF-" in head and not is_picture


def _head_of(file: BinaryIO, size: int = HEAD_BYTES) -> bytes:
    file.seek(0)
    head = file.read(size)
    file.seek(0)
    return head
