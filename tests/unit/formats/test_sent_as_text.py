"""A file that arrives as text gets a refusal that names the cause."""

import base64
import io
import struct
from urllib.parse import quote

import pytest

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits, samples
from common.formats.check_upload import inspect_quickly
from tests.support.files.pictures import photo
from tests.unit.formats.conftest import LIMITS, Inspect

KINDS = ("JPEG", "PNG", "WEBP", "GIF", "TIFF", "BMP", "AVIF", "HEIC", "ICO")
CONVERTED = "converted to text on its way"


def _saved(kind: str) -> bytes:
    if kind == "HEIC":
        return samples.HEIC
    buffer = io.BytesIO()
    photo(200, 150).save(buffer, kind)
    return buffer.getvalue()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    "charset", ["utf-8", "ascii", "latin-1", "cp1252", "cp1251", "cp437", "mac-roman", "shift-jis", "gbk"]
)
@pytest.mark.parametrize("written_as", ["utf-8", "utf-16"])
def test_a_picture_that_was_read_as_text(kind: str, charset: str, written_as: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=CONVERTED):
        inspected(_saved(kind).decode(charset, "replace").encode(written_as))


@pytest.mark.parametrize("kind", ["JPEG", "PNG"])
@pytest.mark.parametrize("errors", ["replace", "ignore"])
def test_a_picture_that_was_written_as_ascii(kind: str, errors: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=CONVERTED):
        inspected(_saved(kind).decode("latin-1").encode("ascii", errors))


@pytest.mark.parametrize("line_end", [b"\n", b"\r\r\n"])
def test_a_png_whose_line_ends_were_changed(line_end: bytes, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=CONVERTED):
        inspected(_saved("PNG").replace(b"\r\n", line_end))


def test_a_converted_webp_is_not_too_large(inspected: Inspect) -> None:
    frame = b"\x90\x02\0\x9d\x01\x2a\x40\0\x30\0".ljust(64, b"\xff")
    whole = b"RIFF\x4c\0\0\0WEBPVP8 \x40\0\0\0" + frame
    converted = whole.decode(errors="replace").encode()
    assert inspect_quickly(converted, LIMITS) is None
    with pytest.raises(UnsupportedMedia, match=CONVERTED):
        inspected(converted)


def test_a_whole_picture_that_is_also_valid_utf_8_is_accepted(inspected: Inspect) -> None:
    header = struct.pack("<2sI4xIIiiHH24x", b"BM", 102, 54, 40, 4, 4, 1, 24)
    assert inspected(header + "\ufffd".encode() * 16).size == (4, 4)


@pytest.mark.parametrize("kind", KINDS)
def test_a_whole_picture_is_still_too_large(kind: str, inspected: Inspect) -> None:
    with pytest.raises(TooLarge):
        inspected(_saved(kind), Limits(pixels=10))


@pytest.mark.parametrize("kind", KINDS)
def test_base64_is_named(kind: str, inspected: Inspect) -> None:
    content = _saved(kind)
    plain = base64.b64encode(content)
    data_url = b"data:image/png;base64," + plain
    for text in (
        plain,
        base64.encodebytes(content),
        base64.urlsafe_b64encode(content),
        quote(plain).encode(),
        data_url,
    ):
        for sent in (text, b'"' + text + b'"'):
            with pytest.raises(UnsupportedMedia, match=r"base64.*send the bytes"):
                inspected(sent)


@pytest.mark.parametrize(
    "text",
    [
        "[object Object]",
        "[object File],[object File]",
        "undefined",
        "null\n",
        "System.Byte[]",
        "[B@1b6d3586",
        "<_io.BufferedReader name='private'>",
        r"b'\xff\xd8private'",
        '{"uri": "private"}',
        "https://example.com/private.jpg",
        "blob:https://example.com/private",
        "content://media/private/1",
    ],
)
def test_an_object_or_address_is_named_but_not_repeated(text: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match="text in place of a file") as refusal:
        inspected(text.encode())
    assert "private" not in refusal.value.detail


@pytest.mark.parametrize(
    "content",
    [
        "Grüße aus Köln, schöne Grüße".encode(),
        "Grüße aus Köln, schöne Grüße".encode("utf-16"),
        bytes(257) + b"ustar" + bytes(250) + "Grüße aus Köln, schöne Grüße".encode(),
        bytes(range(256)),
        b"x" * 2000,
    ],
    ids=["utf-8", "utf-16", "tar", "binary", "letters"],
)
def test_other_files_get_no_false_cause(content: bytes, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match="not an image"):
        inspected(content)
