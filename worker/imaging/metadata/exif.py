"""Reads EXIF, which is built like a TIFF file.

Sources: TIFF 6.0, section 8; EXIF 2.32, 4.6.4 and 4.6.5.
"""

import codecs
from contextlib import suppress

from common.errors import UnsupportedMedia
from common.formats import Format, Limits
from common.formats.exif import OFFSET_TAKEN, PHOTO_DIRECTORY, PREFIX, TIME_TAKEN, TextTag
from common.formats.header import FileBytes
from common.formats.tiff_directory import Directory
from worker.imaging.metadata.texts import Field, Texts, text_of

_LONGEST_FIELD_BYTES = 32 << 10


def in_exif(exif: bytes) -> Texts:
    """Raises UnsupportedMedia."""
    tiff = FileBytes(Format.TIFF, exif.removeprefix(PREFIX), Limits())
    directory = Directory(tiff)
    authors = _text(directory, TextTag.ARTIST) or _windows_text(directory, TextTag.WINDOWS_AUTHOR)
    # The copyright has a second part, which is the editor's.
    notices = directory.content(TextTag.COPYRIGHT, _LONGEST_FIELD_BYTES).split(b"\0")[:2]
    texts = {
        Field.TITLE: [_windows_text(directory, TextTag.WINDOWS_TITLE)],
        Field.CAPTION: [_text(directory, TextTag.DESCRIPTION)],
        Field.KEYWORDS: _windows_text(directory, TextTag.WINDOWS_KEYWORDS).split(";"),
        Field.AUTHORS: authors.split(";"),
        Field.NOTICE: [text_of(b" ".join(notices))],
    }
    with suppress(UnsupportedMedia):  # the directory is missing or damaged
        photo = Directory(tiff, directory.number(PHOTO_DIRECTORY))
        texts[Field.TAKEN] = [_text(photo, TIME_TAKEN) + _text(photo, OFFSET_TAKEN)]
    return texts


def _text(directory: Directory, tag: int) -> str:
    """Cameras leave other data behind the zero that ends a text."""
    return text_of(directory.content(tag, _LONGEST_FIELD_BYTES).partition(b"\0")[0]).strip()


def _windows_text(directory: Directory, tag: int) -> str:
    return codecs.utf_16_le_decode(directory.content(tag, _LONGEST_FIELD_BYTES), "ignore")[0].partition("\0")[0]
