"""Refuses formats that aren't supported.

Recognizes many of them by their first bytes, and says what to do instead.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import chain

from common.errors import UnsupportedMedia
from common.formats import ALLOWED, EXTENSIONS, Format
from common.formats.header import FileBytes
from common.formats.sent_as_text import text_refusal
from common.formats.sniffing import first_name, sniff
from common.formats.tiff_directory import Directory

NAMED_BY = 1024
"""How many of a file's first bytes `refusal_of` looks at."""

_EXPORT = "Export it as JPEG or TIFF, and send that"
_SAVE = "Save it as PNG or JPEG, and send that"
_ONE_PAGE = "Save the page you need as PNG or JPEG, and send that"
_RECORDING = "a video or sound recording"
_ONE_FRAME = "Send a still picture"
_OTHER_VIDEO = "Send a still picture or, if videos are turned on, an MP4, MOV, WebM or Matroska file"
# Each packet has 188 bytes and begins with "G". Camcorders put four more bytes before it. Source: ITU-T H.222.0, 2.4.3.
_TRANSPORT_STREAM = re.compile(rb"(?:G.{187}){4}|(?:.{4}G.{187}){4}", re.DOTALL)
_DNG_VERSION = 50706
_PHOTOMETRIC = 262
_MAKER = 271
# The colour spaces of a sensor's data. Source: DNG 1.7, PhotometricInterpretation.
_OF_SENSORS = (32803, 34892)
# How the names of makers begin, and the names of their raw formats.
_RAW_KINDS = {
    b"NIKON": "NEF",
    b"SONY": "ARW",
    b"PENTAX": "PEF",
    b"RICOH": "PEF",
    b"SAMSUNG": "SRW",
    b"Hasselblad": "3FR",
}
# A position, the bytes there or their alternatives, the format that they show, and what to do.
_SIGNATURES: tuple[tuple[int, bytes | tuple[bytes, ...], str, str], ...] = (
    (0, (b"%!PS", b"\xc5\xd0\xd3\xc6"), "a PostScript document", _ONE_PAGE),
    (0, b"8BPS", "a Photoshop document (PSD)", _SAVE),
    (0, b"gimp xcf", "a GIMP document (XCF)", _SAVE),
    (0, b"\xff\x4f\xff\x51", "a JPEG 2000 picture", _SAVE),
    (4, b"jP  \r\n\x87\n", "a JPEG 2000 picture", _SAVE),
    (0, (b"II+\0", b"MM\0+"), "a BigTIFF picture", "Save it as an ordinary TIFF, and send that"),
    (0, b"\x76\x2f\x31\x01", "an OpenEXR picture", _SAVE),
    (0, b"\x1f\x8b\x08", "compressed with gzip (as SVGZ is)", "Unpack it, and send the picture"),
    (0, b"icns", "an icon (ICNS)", _SAVE),
    (4, b"ftypcrx ", "a camera's raw picture (CR3)", _EXPORT),
    (6, b"HEAPCCDR", "a camera's raw picture (CRW)", _EXPORT),
    (0, b"FUJIFILMCCD-RAW", "a camera's raw picture (RAF)", _EXPORT),
    (0, (b"IIRO", b"IIRS", b"MMOR"), "a camera's raw picture (ORF)", _EXPORT),
    (0, b"IIU\0", "a camera's raw picture (RW2)", _EXPORT),
    (0, b"\0MRM", "a camera's raw picture (MRW)", _EXPORT),
    (0, b"FOVb", "a camera's raw picture (X3F)", _EXPORT),
    (4, (b"ftypmif1", b"ftypmsf1"), "a HEIF picture of a rare kind", _SAVE),
    (4, (b"ftyp", b"moov", b"mdat"), _RECORDING, _ONE_FRAME),
    (0, b"\x1a\x45\xdf\xa3", _RECORDING, _ONE_FRAME),
    (
        0,
        (b"\0\0\1\xba", b"\0\0\1\xb3", b"\x30\x26\xb2\x75\x8e\x66\xcf\x11", b"FLV\1"),
        f"{_RECORDING} (MPEG, WMV or FLV)",
        _OTHER_VIDEO,
    ),
    (8, b"AVI LIST", "a video (AVI)", _OTHER_VIDEO),
)


def refusal_of(head: bytes) -> UnsupportedMedia:
    """Returns the error for a file of an unknown format.

    `head`: the file's first NAMED_BY bytes.
    """
    if sniff(head) is Format.PDF:
        return _refusal("a PDF document", _ONE_PAGE)
    for start, signature, name, instead in _SIGNATURES:
        if head.startswith(signature, start):
            return _refusal(name, instead)
    if _TRANSPORT_STREAM.match(head):
        return _refusal("a video (MTS, M2TS or TS)", _OTHER_VIDEO)
    if (first_name(head) or "").lower() in ("html", "head", "body"):
        return _refusal("a web page (HTML)", "Save the picture itself, not the page that shows it, and send that")
    if refusal := text_refusal(head):
        return refusal
    if _is_a_pictures_name(head):
        return UnsupportedMedia("This is only a file's name. Send the file's bytes; with curl, put @ before the name.")
    return _with_list("The file is not an image of an allowed format, whatever its name says")


def _is_a_pictures_name(head: bytes) -> bool:
    stem, _, extension = head.decode(errors="replace").strip().rpartition(".")
    return len(head) < NAMED_BY and bool(stem) and stem.isprintable() and extension.lower() in EXTENSIONS


@contextmanager
def allowing(kinds: Iterable[Format]) -> Iterator[None]:
    """Makes the refusals that are raised in the block list these formats as allowed.

    Readers don't know what their caller takes.
    """
    try:
        yield
    except UnsupportedMedia as error:
        if error.before_list is None:
            raise
        raise _with_list(error.before_list, ", ".join(kind.name for kind in kinds)) from None


def refuse_raw(data: FileBytes, directory: Directory) -> None:
    """Checks that the file isn't a camera's raw file.

    Raises UnsupportedMedia for such files.

    They look like TIFFs, but their first page is only a preview.
    """
    if kind := _raw_kind(data, directory):
        raise _refusal(f"a camera's raw picture ({kind})", _EXPORT)


def is_raw(data: FileBytes) -> bool:
    """Whether a file that begins as a TIFF does is a camera's raw file."""
    with suppress(UnsupportedMedia):
        return _raw_kind(data, Directory(data)) is not None
    return False


def missing_extra(kind: Format) -> str:
    """Says why a worker can't read a format that needs an extra."""
    return (
        f"The file is a {kind.noun}, which is not supported without the extra `{kind.extra}`. "
        "Send a JPEG or PNG, or ask the operator to install that extra."
    )


def _raw_kind(data: FileBytes, directory: Directory) -> str | None:
    if _DNG_VERSION in directory:
        return "DNG"
    mark = data.take(8, 4)
    if mark.startswith(b"CR"):
        return "CR2"
    if mark in (b"IIII", b"MMMM"):
        return "IIQ"
    with suppress(UnsupportedMedia):  # other directories may be damaged
        if any(one.number(_PHOTOMETRIC, 0) in _OF_SENSORS for one in chain([directory], directory.others())):
            maker = directory.content(_MAKER, 16)
            return next((kind for name, kind in _RAW_KINDS.items() if maker.startswith(name)), "RAW")
    return None


def _refusal(name: str, instead: str) -> UnsupportedMedia:
    return _with_list(f"The file is {name}, which is not supported. {instead}")


def _with_list(reason: str, allowed: str = ALLOWED) -> UnsupportedMedia:
    return UnsupportedMedia(f"{reason}; allowed: {allowed}.", before_list=reason)
