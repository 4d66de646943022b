"""What the readers of XMP, IPTC and EXIF return."""

import codecs
from encodings import cp1252
from enum import Enum, auto


class Field(Enum):
    """The properties that are read. The IPTC Photo Metadata Standard defines them, and where each block has them."""

    TITLE = auto()
    HEADLINE = auto()
    CAPTION = auto()
    KEYWORDS = auto()
    AUTHORS = auto()
    CREDIT_LINE = auto()
    NOTICE = auto()
    LICENCE = auto()
    SOURCE_TYPE = auto()
    LICENSOR_URLS = auto()
    # As ISO 8601 or EXIF write a time.
    TAKEN = auto()


Texts = dict[Field, list[str]]
"""The values that one block has for each field, the preferred one first."""


def text_of(raw: bytes, errors: str = "ignore", *, may_be_cut: bool = False) -> str:
    """Whatever the standards say, programs write UTF-8, or the Latin-1 of Windows.

    `may_be_cut`: the text is declared as UTF-8, so half a character at its end is dropped.
    """
    try:
        return codecs.utf_8_decode(raw, "strict", not may_be_cut)[0]
    except UnicodeDecodeError:
        return cp1252.Codec().decode(raw, errors)[0]
