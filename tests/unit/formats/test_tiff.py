"""The header check of TIFFs."""

import struct
from pathlib import Path

import pytest

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Limits
from tests.support.files.hostile_files import tiff, tiff_bomb, tiff_in_a_circle, tiff_of_many_fields
from tests.unit.formats.conftest import Inspect

DATA = Path(__file__).parents[2] / "data" / "pictures"
SHORT = 3
LONG = 4
BYTE = 1
ASCII = 2


@pytest.mark.parametrize("order", ["<", ">"])
@pytest.mark.parametrize(
    ("orientation", "size"), [(1, (6, 4)), (4, (6, 4)), (5, (4, 6)), (8, (4, 6)), (0, (6, 4)), (9, (6, 4))]
)
def test_either_byte_order_is_read_and_turned_upright(
    orientation: int, size: tuple[int, int], order: str, inspected: Inspect
) -> None:
    found = inspected(tiff(order=order, fields=[(274, SHORT, 1, orientation)]))

    assert (found.kind, *found.upright_size, found.frames) == ("image/tiff", *size, 1)


@pytest.mark.parametrize("field", [(274, ASCII, 1, 6), (274, SHORT, 9, 0xFFFFFFF0), (274, SHORT, 0, 6)])
def test_a_broken_orientation_means_upright(field: tuple[int, int, int, int], inspected: Inspect) -> None:
    assert inspected(tiff(fields=[field])).upright_size[0] == 6


def test_of_several_pages_the_first_counts(inspected: Inspect) -> None:
    found = inspected((DATA / "pages.tif").read_bytes())

    assert (*found.upright_size, found.frames) == (48, 32, 1)


def test_fields_that_say_nothing_about_pixels_may_be_broken(inspected: Inspect) -> None:
    broken = [
        (700, BYTE, 0xFFFFFFFF, 0xFFFFFFFF),
        (40_001, 77, 5, 5),
        (34_665, LONG, 1, 0xFFFFFFFF),
        (270, ASCII, 1000, 9999),
    ]

    assert inspected(tiff(fields=broken)).upright_size[0] == 6


@pytest.mark.parametrize("content", [tiff_in_a_circle(), tiff_of_many_fields(65_000)], ids=["circle", "fields"])
def test_a_directory_that_never_ends_passes_for_what_it_shows(content: bytes, inspected: Inspect) -> None:
    assert inspected(content).upright_size[0] == 6


def test_a_missing_page_is_not_missed(inspected: Inspect) -> None:
    assert inspected(tiff(next_page=5000)).upright_size[0] == 6


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (tiff((60_000, 60_000), pixels=b""), "60000 × 60000"),
        (tiff((2**32 - 1, 2**32 - 1), pixels=b""), "4294967295 × 4294967295"),
        (tiff(fields=[(322, LONG, 1, 60_000), (323, LONG, 1, 60_000)]), "tiles have more than 200000000 pixels"),
    ],
)
def test_a_header_that_claims_too_many_pixels_is_refused(content: bytes, words: str, inspected: Inspect) -> None:
    with pytest.raises(TooLarge, match=words):
        inspected(content)


def test_a_bomb_is_too_large(inspected: Inspect) -> None:
    with pytest.raises(TooLarge, match="1000 × 600"):
        inspected(tiff_bomb((1000, 600)), Limits(pixels=599_999))


def test_the_limit_of_tiles_holds_to_the_pixel(inspected: Inspect) -> None:
    tiles = tiff(fields=[(322, SHORT, 1, 6), (323, SHORT, 1, 5), (324, LONG, 1, 8), (325, LONG, 1, 30)])

    assert inspected(tiles, Limits(total_pixels=30)).upright_size[0] == 6
    with pytest.raises(TooLarge):
        inspected(tiles, Limits(total_pixels=29))


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ([(259, SHORT, 1, 6)], "the old kind of JPEG compression"),
        ([(259, SHORT, 1, 50_000)], "compression 50000"),
        ([(277, SHORT, 1, 9)], "8 further samples"),
        ([(277, SHORT, 1, 57)], "57 samples a pixel"),
        ([(277, SHORT, 1, 0)], "0 samples a pixel"),
        ([(262, SHORT, 1, 2)], "1 samples a pixel of colour space 2"),
        ([(258, SHORT, 1, 12)], "12"),
        ([(339, SHORT, 1, 2)], "kind"),
    ],
)
def test_an_unsupported_variant_is_named(
    fields: list[tuple[int, int, int, int]], words: str, inspected: Inspect
) -> None:
    with pytest.raises(UnsupportedMedia, match=f"{words}.*not supported. Save it as"):
        inspected(tiff(fields=fields))


def _without(tag: int) -> bytes:
    """The field is of a kind that has no numbers."""
    return tiff(fields=[(tag, SHORT, 0, 0)])


@pytest.mark.parametrize(
    "content",
    [
        b"II*\0",
        b"II*\0\0\0\0\0",
        b"II*\0\xff\xff\xff\xff" + bytes(100),
        b"II*\0\x08\0\0\0\xff\xff" + bytes(100),
        tiff()[:-5],
        tiff((0, 4)),
        tiff((6, 0)),
        _without(256),
        _without(257),
        _without(273),
        tiff(fields=[(256, ASCII, 1, 6)]),
        tiff(fields=[(278, LONG, 1, 0)]),
        tiff(fields=[(322, SHORT, 1, 0), (323, SHORT, 1, 4)]),
        tiff(fields=[(322, SHORT, 1, 6)]),
        tiff(fields=[(278, LONG, 1, 2)]),
        tiff(fields=[(284, SHORT, 1, 2), (262, SHORT, 1, 2), (277, SHORT, 1, 3)]),
        tiff(fields=[(273, LONG, 1, 100_000)]),
        tiff(fields=[(279, LONG, 1, 23)]),
        tiff(fields=[(273, LONG, 0xFFFFFFFF, 8), (279, LONG, 0xFFFFFFFF, 8), (278, LONG, 1, 1)]),
    ],
)
def test_a_malformed_file_is_refused(content: bytes, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia):
        inspected(content)


def test_every_strip_must_be_in_the_file(inspected: Inspect) -> None:
    # given two strips of two rows, whose places stand where pixels are
    def in_strips(*offsets: int) -> bytes:
        places = struct.pack("<IIII", *offsets, 12, 12)
        strips = [(278, SHORT, 1, 2), (273, LONG, 2, 8), (279, LONG, 2, 16)]
        return tiff(fields=strips, pixels=places + bytes(24))

    # then
    assert inspected(in_strips(24, 36)).upright_size[0] == 6
    with pytest.raises(UnsupportedMedia, match="cut off"):
        inspected(in_strips(24, 100_000))


def test_compressed_strips_may_be_shorter_than_their_pixels(inspected: Inspect) -> None:
    assert inspected(tiff(fields=[(259, SHORT, 1, 5), (279, LONG, 1, 3)])).upright_size[0] == 6
    with pytest.raises(UnsupportedMedia, match="cut off"):
        inspected(tiff(fields=[(259, SHORT, 1, 5), (279, LONG, 1, 0)]))
