"""Reads the two facts in EXIF that decide how a picture looks, and whether it has any texts.

The facts are which way up the picture is, and whether its colours are Adobe RGB.

This isn't a general parser. Such a parser follows the offset of every entry, and a hostile block of a few kilobytes
then costs gigabytes.
Sources: TIFF 6.0, section 2 (header and directories); EXIF 2.32, 4.6.4 and 4.6.5; DCF 2.0, 5.7.5.
"""

from contextlib import suppress
from enum import IntEnum

from common.errors import UnsupportedMedia
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.tiff_directory import Directory

LONGEST_EXIF = 65_536
"""How many bytes of EXIF are looked at.

One JPEG segment holds no more.
"""

PREFIX = b"Exif\0\0"
# Tags. PHOTO_DIRECTORY, GPS_DIRECTORY and _INTEROPERABILITY lead to directories of their own.
_ORIENTATION = 0x0112
PHOTO_DIRECTORY = 0x8769
GPS_DIRECTORY = 0x8825
_COLOUR_SPACE = 0xA001
_INTEROPERABILITY = 0xA005
_INDEX = 1
_UNCALIBRATED = 0xFFFF
# These two are in the photo's directory.
TIME_TAKEN = 0x9003
OFFSET_TAKEN = 0x9011


class TextTag(IntEnum):
    """The texts in the first directory that a render process reads."""

    DESCRIPTION = 270
    MAKER = 271
    MODEL = 272
    ARTIST = 315
    COPYRIGHT = 33432
    WINDOWS_TITLE = 0x9C9B
    WINDOWS_AUTHOR = 0x9C9D
    WINDOWS_KEYWORDS = 0x9C9E


def orientation_in(exif: bytes) -> int:
    """Returns EXIF's orientation, 1 (upright) to 8, and 1 if the EXIF is broken or has none."""
    with suppress(UnsupportedMedia):
        return orientation_of(Directory(_tiff(exif)))
    return 1


def orientation_of(directory: Directory) -> int:
    with suppress(UnsupportedMedia):
        orientation = directory.number(_ORIENTATION, 1)
        if 1 <= orientation <= 8:
            return orientation
    return 1


def is_adobe_rgb(exif: bytes) -> bool:
    """Returns whether the colours are Adobe RGB.

    Most cameras store no profile. Instead, they call the colour space uncalibrated, and write the interoperability
    index "R03".
    """
    with suppress(UnsupportedMedia):
        tiff = _tiff(exif)
        photo = Directory(tiff, Directory(tiff).number(PHOTO_DIRECTORY))
        if photo.number(_COLOUR_SPACE) == _UNCALIBRATED:
            return Directory(tiff, photo.number(_INTEROPERABILITY)).content(_INDEX, 3) == b"R03"
    return False


def has_texts(exif: bytes) -> bool:
    """Returns whether the EXIF has a `TextTag`, a position, or the time when the photo was taken. It reads no text."""
    with suppress(UnsupportedMedia):
        tiff = _tiff(exif)
        directory = Directory(tiff)
        if any(tag in directory for tag in (*TextTag, GPS_DIRECTORY, TIME_TAKEN)):
            return True
        return TIME_TAKEN in Directory(tiff, directory.number(PHOTO_DIRECTORY))
    return False


def _tiff(exif: bytes) -> FileBytes:
    """Returns the EXIF as a TIFF file.

    Zeros fill it up, so that the fields before a cut can still be read.
    """
    return FileBytes(Format.TIFF, exif.removeprefix(PREFIX)[:LONGEST_EXIF].ljust(LONGEST_EXIF, b"\0"), Limits())
