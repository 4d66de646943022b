"""Who sends another format is told which it is and what to do."""

import struct
from pathlib import Path

import pytest

from common.errors import UnsupportedMedia
from common.formats import Format
from common.formats.sniffing import sniff
from tests.support.files.hostile_files import tiff
from tests.unit.formats.conftest import Inspect

DATA = Path(__file__).parents[2] / "data" / "inspection"
ASCII = 2
SHORT = 3
LONG = 4


@pytest.mark.parametrize(
    ("content", "name"),
    [
        (b"<!DOCTYPE html><html><body onload='alert(1)'>", "HTML"),
        (b"%PDF-1.7\n1 0 obj", "PDF"),
        ((DATA / "netpbm.eps").read_bytes(), "PostScript"),
        ((DATA / "imagemagick.psd").read_bytes(), "PSD"),
        (b"icns" + bytes(100), "ICNS"),
        (b"\x1f\x8b\x08" + bytes(100), "SVGZ"),
        ((DATA / "ffmpeg.jp2").read_bytes(), "JPEG 2000"),
        (b"II+\0\x08\0\0\0" + bytes(100), "BigTIFF"),
        (b"\0\0\0\x18ftypcrx \0\0\0\1" + bytes(100), "CR3"),
        (b"FUJIFILMCCD-RAW 0201" + bytes(100), "RAF"),
        (b"\0\0\0\x20ftypisom\0\0\2\0isomiso2mp41" + bytes(100), "video"),
        (b"\0\0\0\x14ftypqt  \0\0\2\0" + bytes(100), "video"),
        (b"\x1a\x45\xdf\xa3" + bytes(100), "video"),
        (b"RIFF\x20\0\0\0AVI LIST" + bytes(40), "video"),
    ],
)
def test_the_format_is_named(content: bytes, name: str, inspected: Inspect) -> None:
    with pytest.raises(
        UnsupportedMedia, match=rf"The file is .*{name}.*not supported\. (Save|Export|Send|Unpack) .*allowed: JPEG, PNG"
    ):
        inspected(content)


@pytest.mark.parametrize(
    "content",
    [(bytes(4) + b"G" + bytes(187)) * 9, (b"G" + bytes(187)) * 9, b"RIFF\x20\0\0\0AVI LIST", b"\0\0\1\xba"],
    ids=["mts", "ts", "avi", "mpg"],
)
def test_another_kind_of_video_is_told_which_kinds_work(content: bytes, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=r"is a video.*MP4, MOV, WebM or Matroska"):
        inspected(content)


@pytest.mark.parametrize("name", ["photo.jpg", "~/My Pictures/Öl.HEIC", "C:\\scans\\1.tiff\r\n"])
def test_a_name_in_place_of_the_file_points_to_curls_at_sign(name: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=r"only a file's name.*put @ before"):
        inspected(name.encode())


@pytest.mark.parametrize(
    "text", [b"jpg", b"Good day", b"notes.txt", b"a list:\nphoto.jpg", b"x" * 1020 + b".jpg and more"], ids=len
)
def test_other_text_is_not_taken_for_a_name(text: bytes, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match="not an image"):
        inspected(text)


@pytest.mark.parametrize(
    ("before", "kind"),
    [
        (b"\xef\xbb\xbf", Format.PDF),
        (b"<br />\n<b>Warning</b>: ", Format.PDF),
        (bytes(1019), Format.PDF),
        (bytes(1020), None),
        (b"PK\3\4" + bytes(40), None),
        (bytes(257) + b"ustar" + bytes(250), None),
        (b"\xff\xd8\xff\xfe\0\x10", Format.JPEG),
        (b"<svg><desc>", Format.SVG),
        (b"<!-- ", Format.SVG),
    ],
    ids=lambda value: repr(value)[:24],
)
def test_a_pdfs_header_may_stand_in_the_first_kilobyte_of_what_is_nothing_else(
    before: bytes, kind: Format | None
) -> None:
    assert sniff(before + b"%PDF-1.7" + b" " * 2000 + b"--><svg>") is kind


def _raw(maker: bytes, *, on_next_page: bool = False) -> bytes:
    """A small gray picture, and a sensor's elsewhere, as cameras lay them out."""
    preview = tiff()
    maker_at = len(preview) + 2 * 12
    sensor_at = maker_at + len(maker)
    fields = [(271, ASCII, len(maker), maker_at)] + ([] if on_next_page else [(330, LONG, 1, sensor_at)])
    whole = tiff(fields=fields, next_page=sensor_at if on_next_page else 0).ljust(maker_at, b"\0")
    return whole + maker + struct.pack("<HHHIII", 1, 262, SHORT, 1, 32803, 0)


@pytest.mark.parametrize(
    ("content", "name"),
    [
        (_raw(b"NIKON CORPORATION\0"), "NEF"),
        (_raw(b"SONY\0"), "ARW"),
        (_raw(b"PENTAX\0", on_next_page=True), "PEF"),
        (_raw(b"Somebody\0"), "RAW"),
        (tiff(fields=[(50706, 1, 4, 1)]), "DNG"),
        (tiff(pixels=b"CR\2\0".ljust(24, b"\0")), "CR2"),
        (tiff(fields=[(262, SHORT, 1, 32803)]), "RAW"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_cameras_raw_file_is_not_taken_for_its_preview(content: bytes, name: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=rf"a camera's raw picture \({name}\).*Export it as JPEG or TIFF"):
        inspected(content)


def test_an_ordinary_picture_may_have_others_below_it(inspected: Inspect) -> None:
    for below in (8 + 6 * 4, 5000):  # itself, and beyond the end
        assert inspected(tiff(fields=[(330, LONG, 1, below), (271, ASCII, 6, 8)])).upright_size[0] == 6
