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
from worker.imaging.metadata.texts import Field, Source, Texts, text_of

_LONGEST_FIELD_BYTES = 32 << 10
_LIMITS = Limits()
_FIELDS = {
    TextTag.DESCRIPTION: Field.CAPTION,
    TextTag.MAKER: Field.MAKER,
    TextTag.MODEL: Field.MODEL,
    TextTag.ARTIST: Field.AUTHORS,
}
_WINDOWS_FIELDS = {
    TextTag.WINDOWS_TITLE: Field.TITLE,
    TextTag.WINDOWS_AUTHOR: Field.AUTHORS,
    TextTag.WINDOWS_KEYWORDS: Field.KEYWORDS,
}


def as_tiff(exif: bytes) -> FileBytes:
    return FileBytes(Format.TIFF, exif.removeprefix(PREFIX), _LIMITS)


def in_exif(exif: bytes) -> dict[Source, Texts]:
    """Returns the texts of an EXIF block, with Windows' tags apart. Raises UnsupportedMedia."""
    tiff = as_tiff(exif)
    directory = Directory(tiff)
    texts = {field: [_text(directory, tag)] for tag, field in _FIELDS.items() if tag in directory}
    windows = {field: [_windows_text(directory, tag)] for tag, field in _WINDOWS_FIELDS.items() if tag in directory}
    for lists, field in ((texts, Field.AUTHORS), (windows, Field.AUTHORS), (windows, Field.KEYWORDS)):
        if field in lists:
            lists[field] = lists[field][0].split(";")
    if TextTag.COPYRIGHT in directory:
        # It has a second part, which is the editor's.
        notices = directory.content(TextTag.COPYRIGHT, _LONGEST_FIELD_BYTES).split(b"\0")[:2]
        texts[Field.NOTICE] = [" ".join(map(text_of, notices))]
    # Raw files may have the time in the first directory.
    photo = directory
    with suppress(UnsupportedMedia):  # the directory is missing or damaged
        photo = Directory(tiff, directory.number(PHOTO_DIRECTORY))
    texts[Field.TAKEN] = [_text(photo if TIME_TAKEN in photo else directory, TIME_TAKEN) + _text(photo, OFFSET_TAKEN)]
    return {Source.EXIF: texts, Source.WINDOWS: windows}


def _text(directory: Directory, tag: int) -> str:
    """Cameras leave other data behind the zero that ends a text."""
    return text_of(directory.content(tag, _LONGEST_FIELD_BYTES).partition(b"\0")[0]).strip()


def _windows_text(directory: Directory, tag: int) -> str:
    return codecs.utf_16_le_decode(directory.content(tag, _LONGEST_FIELD_BYTES), "ignore")[0].partition("\0")[0]
