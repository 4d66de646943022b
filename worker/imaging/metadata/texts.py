"""What the readers of XMP, IPTC and EXIF return."""

import codecs
from contextlib import suppress
from encodings import cp1252
from enum import IntEnum, auto


class Source(IntEnum):
    """Where a text is from. Windows has tags of its own in EXIF, and a PNG has plain texts."""

    XMP = auto()
    IPTC = auto()
    EXIF = auto()
    WINDOWS = auto()
    PNG = auto()


class Field(IntEnum):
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
    LOCATION = auto()
    CITY = auto()
    STATE = auto()
    COUNTRY = auto()
    MAKER = auto()
    MODEL = auto()
    # As ISO 8601 or EXIF write a time.
    TAKEN = auto()
    # The digest of the IPTC when XMP was last written, and what it is now.
    NOTED_DIGEST = auto()
    ACTUAL_DIGEST = auto()


PLACE = Field.LOCATION, Field.CITY, Field.STATE, Field.COUNTRY

Texts = dict[Field, list[str]]
"""The values that one block has for each field, the preferred one first."""


def text_of(raw: bytes, errors: str = "ignore", *, is_utf8: bool = False) -> str:
    """Whatever the standards say, programs write UTF-8, or the Latin-1 of Windows.

    They also cut UTF-8 within a letter, which is then dropped. But `Café` in Latin-1 looks the same, so that needs a
    whole letter beyond ASCII before it, or a block that says `is_utf8`.
    """
    with suppress(UnicodeDecodeError):
        text, used = codecs.utf_8_decode(raw, "strict", False)
        if used == len(raw) or is_utf8 or not text.isascii():
            return text
    return cp1252.Codec().decode(raw, errors)[0]


def may_be_misread(text: str) -> bool:
    """Whether `text_of` can have made the text of bytes in another encoding than those two."""
    return not text.isascii() and len(cp1252.Codec().encode(text, "ignore")[0]) == len(text)
