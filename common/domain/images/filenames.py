"""Makes the file names that clients send safe to store, and to use in a header.

A safe name isn't a path, has at most 255 characters, and none that could deceive a header, a terminal or a reader.
"""

import mimetypes
import unicodedata
from functools import lru_cache
from pathlib import PurePosixPath

from common.formats import Format

LONGEST = 255
# Invisible characters, and those that turn the reading direction: they can make "gpj.exe" look like "exe.jpg".
_INVISIBLE = ("Cc", "Cs", "Zl", "Zp")
_BIDI_CONTROLS = ("LRE", "RLE", "LRO", "RLO", "PDF", "LRI", "RLI", "FSI", "PDI")
# Python's own table, because the machine's may differ.
_TYPES = mimetypes.MimeTypes()
for _kind in Format:
    for _each in _kind.traits.extensions if _kind.traits.is_measured else _kind.traits.extensions[:1]:
        _TYPES.add_type(_kind.value, f".{_each}")


def without_controls(text: str) -> str:
    if text.isprintable():  # none of those characters is
        return text
    return "".join(
        char
        for char in text
        if unicodedata.category(char) not in _INVISIBLE and unicodedata.bidirectional(char) not in _BIDI_CONTROLS
    )


def safe_name(sent: str | None, content_type: str) -> str:
    """Returns the name without its path, which some clients send.

    If nothing is left, the name is made from the format.
    """
    name = (sent or "").replace("\\", "/").rpartition("/")[2]
    name = without_controls(name).strip()[:LONGEST].rstrip()
    if not name.strip("."):
        return f"image{_extension(content_type)}"
    return name


def fitting_name(name: str, content_type: str) -> str:
    """Returns the name with an extension that fits the content, so that nobody saves a picture as `cat.html`."""
    path = PurePosixPath(name)
    known = _type_of(path.suffix)
    if known == content_type:
        return name
    stem = path.stem if known.startswith("image/") else name
    return stem + _extension(content_type)


@lru_cache(maxsize=64)
def _type_of(suffix: str) -> str:
    """Takes only the last extension, because `guess_type` takes `cat.png.gz` for a PNG."""
    return _TYPES.guess_type(f"name{suffix}", strict=False)[0] or ""


def _extension(content_type: str) -> str:
    return _TYPES.guess_extension(content_type, strict=False) or ""
