"""Makes the file names that clients send safe to store, and to use in a header.

A safe name isn't a path, has at most 255 characters, and none that could deceive a header, a terminal or a reader.
"""

import mimetypes
import unicodedata
from pathlib import PurePosixPath
from urllib.parse import quote

LONGEST = 255
# Invisible characters, and those that turn the reading direction: they can make "gpj.exe" look like "exe.jpg".
_UNSEEN = ("Cc", "Cs", "Zl", "Zp")
_TURNS = ("LRE", "RLE", "LRO", "RLO", "PDF", "LRI", "RLI", "FSI", "PDI")
# Python's own table, because the machine's may differ.
_TYPES = mimetypes.MimeTypes()


def kept_name(sent: str | None, content_type: str) -> str:
    """Returns the name without its path, which some clients send. If nothing is left, the name is made from the format."""
    name = (sent or "").replace("\\", "/").rpartition("/")[2]
    name = "".join(
        char for char in name if unicodedata.category(char) not in _UNSEEN and unicodedata.bidirectional(char) not in _TURNS
    )
    name = name.strip()[:LONGEST].rstrip()
    if not name.strip("."):
        return f"image{_extension(content_type)}"
    return name


def content_disposition(name: str, content_type: str, *, is_attachment: bool = False) -> str:
    """Returns the header's value (RFC 6266), with the name in ASCII and in UTF-8 (RFC 8187)."""
    fitting = _fitting(name, content_type)
    ascii_only = "".join(char if " " <= char <= "~" and char not in '"\\%' else "_" for char in fitting)
    extended = quote(fitting, safe="!#$&+-.^_`|~")
    return f"{'attachment' if is_attachment else 'inline'}; filename=\"{ascii_only}\"; filename*=UTF-8''{extended}"


def _fitting(name: str, content_type: str) -> str:
    """Returns the name with an extension that fits the content, so that nobody saves a picture as `cat.html`."""
    # Only the last extension counts: `guess_type` takes `cat.png.gz` for a PNG.
    known = _TYPES.guess_type(f"name{PurePosixPath(name).suffix}", strict=False)[0] or ""
    if known == content_type:
        return name
    stem = PurePosixPath(name).stem if known.startswith("image/") else name
    return stem + _extension(content_type)


def _extension(content_type: str) -> str:
    return _TYPES.guess_extension(content_type, strict=False) or ""


def readable(name: str) -> str:
    """Makes a name that a client sent safe to repeat in an answer: printable and short."""
    return "".join(char if char.isprintable() else "?" for char in name[:100]) or "(without a name)"
