"""The header check of HEIC and AVIF files."""

import struct
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from common.errors import TooLarge, UnsupportedMedia
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.heif import read_heif
from tests.support.files.heif_files import ALPHA, Item, box, coded, derived, heif, item, of_items, shown, turned
from tests.support.files.hostile_files import UPLOAD
from tests.support.files.pictures import stored
from tests.unit.formats.conftest import Inspect

DATA = Path(__file__).parents[2] / "data" / "inspection"
HEVC = coded(stored("quarters.heic"))


@pytest.mark.parametrize(("name", "kind"), [("imagemagick.heic", "image/heic"), ("ffmpeg.avif", "image/avif")])
def test_files_of_other_programs_pass(name: str, kind: str, inspected: Inspect) -> None:
    found = inspected((DATA / name).read_bytes())

    assert (found.kind, *found.upright_size, found.frames) == (kind, 24, 16, 1)


@pytest.mark.parametrize("brand", [b"mif1", b"heix", b"hevc"])
def test_the_brands_say_what_it_is_and_not_the_first_alone(brand: bytes, inspected: Inspect) -> None:
    assert inspected(heif(HEVC, brand=brand).replace(brand * 2, brand + b"heic")).kind == "image/heic"


def test_the_size_is_that_of_the_part_that_is_shown(inspected: Inspect) -> None:
    found = inspected(heif(HEVC, shown(30, 20), turned(1)))

    assert found.upright_size == (20, 30)


def test_the_whole_is_held_to_the_limits_and_so_are_its_tiles(inspected: Inspect) -> None:
    with pytest.raises(TooLarge, match="128 × 64 pixels"):
        inspected(heif(HEVC, shown(1, 1)), Limits(pixels=128 * 64 - 1))
    with pytest.raises(TooLarge, match="tiles have more than"):
        inspected(heif(HEVC, grid=(16, 16), size=(10, 10)), Limits(total_pixels=1_000_000))


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (heif(HEVC, kind=b"jpeg"), "another coding than HEVC and AV1, which is not supported"),
        (heif(HEVC).replace(b"pitm", b"free"), "a video without a still picture"),
        (heif(HEVC).replace(b"iloc", b"free"), "damaged: it has no iloc"),
        (heif(HEVC).replace(b"ispe", b"free"), "does not say how large"),
        (heif(HEVC, grid=(2, 2)).replace(b"dimg", b"free"), "its tiles are missing"),
        (heif(HEVC, shown(200, 20)), "reaches beyond the picture"),
        (heif(HEVC, shown(0, 20)), "reaches beyond the picture"),
        (heif(HEVC, box(b"clap", bytes(32))), "impossible size"),
        (heif(HEVC).replace(b"meta", b"free"), "no list of its contents"),
    ],
)
def test_a_file_that_cannot_be_shown_is_refused_with_a_reason(content: bytes, words: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=words):
        inspected(content)


def _with_tiles(count: int, extents: int) -> bytes:
    """So many times the same tile, and its pixels in so many stretches."""
    layout = heif(replace(HEVC, config=ALPHA), grid=(2, 1))
    places = struct.pack(">IHH", 0, 0x4400, 1) + struct.pack(">HHH", 1, 0, extents) + struct.pack(">II", 8, 8) * extents
    dimg = box(b"dimg", struct.pack(">HH", 3, count), struct.pack(">H", 1) * count)
    end = layout.index(b"iref") - 4
    kept = layout[layout.index(b"pitm") - 4 : end].replace(b"iloc", b"free")
    return box(b"ftyp", b"heic", bytes(4)) + box(
        b"meta", bytes(4), kept, box(b"iloc", places), box(b"iref", bytes(4), dimg)
    )


def _in_meta(*boxes: bytes) -> bytes:
    return box(b"ftyp", b"heic", bytes(4)) + box(b"meta", bytes(4), box(b"pitm", bytes(6)), *boxes)


# Made by the test that needs them, because each has 10 MB.
_OF_MANY_PARTS: dict[str, Callable[[], bytes]] = {
    "boxes": lambda: box(b"ftyp", b"heic", bytes(4)) + box(b"free") * (UPLOAD // 8 - 2),
    "boxes inside": lambda: _in_meta(box(b"free") * (UPLOAD // 8 - 20)),
    "items": lambda: _in_meta(box(b"iinf", bytes(6), box(b"infe", b"\2" + bytes(12)) * 400_000)),
    "extents": lambda: _in_meta(
        box(b"iinf", bytes(6)), box(b"iloc", struct.pack(">IHH", 0, 0, 65_535), b"\0\1\0\0\xff\xff" * 65_535)
    ),
    "properties": lambda: _in_meta(
        box(b"iinf", bytes(6)), box(b"iloc", bytes(8)), box(b"iprp", box(b"ipma", bytes(4), b"\xff" * 9_000_000))
    ),
    "extents of many tiles": lambda: _with_tiles(5_000, extents=5_000),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", _OF_MANY_PARTS)
def test_more_parts_than_any_honest_file_has(name: str, inspected: Inspect) -> None:
    content = _OF_MANY_PARTS[name]()
    assert len(content) <= UPLOAD
    with pytest.raises(UnsupportedMedia, match="more parts than any honest file"):
        inspected(content)


def test_a_transparency_that_is_named_many_times_is_one() -> None:
    items = [item(HEVC), derived(b"grid", HEVC.size, ALPHA, grid=(30, 30)), item(HEVC)]
    content = of_items(items, (b"dimg", 2, [3] * 900), *[(b"auxl", 2, [1])] * 500)

    assert [len(layer.tiles) for layer in read_heif(FileBytes(Format.HEIC, content, Limits())).layers] == [1, 900]


@pytest.mark.parametrize(
    ("tile", "words"),
    [
        (derived(b"iden", HEVC.size), "another coding"),
        (derived(b"grid", HEVC.size), "another coding"),
        (item(replace(HEVC, size=(128, 128))), "differ in size"),
        (item(replace(HEVC, config=box(b"hvcC"))), "how its pixels are coded"),
        (item(HEVC, shown(64, 64)), "cut, turned or transparent"),
        (item(HEVC, turned(2)), "cut, turned or transparent"),
    ],
)
def test_every_tile_is_checked(tile: Item, words: str, inspected: Inspect) -> None:
    items = [derived(b"grid", (256, 64), grid=(2, 1)), item(HEVC), tile, item(HEVC)]

    with pytest.raises(UnsupportedMedia, match=words):
        inspected(of_items(items, (b"dimg", 1, [2, 3]), (b"dimg", 3, [4])))


@pytest.mark.parametrize(
    ("grid", "size"), [((1, 1), (128, 64)), ((3, 1), (256, 64)), ((2, 1), (257, 64)), ((2, 1), (256, 65))]
)
def test_tiles_have_to_fill_the_picture(grid: tuple[int, int], size: tuple[int, int], inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match="tiles are missing"):
        inspected(of_items([derived(b"grid", size, grid=grid), item(HEVC)], (b"dimg", 1, [2, 2])))


def test_a_tile_with_its_own_transparency_is_refused(inspected: Inspect) -> None:
    items = [derived(b"grid", HEVC.size), item(HEVC), item(HEVC, ALPHA)]

    with pytest.raises(UnsupportedMedia, match="cut, turned or transparent"):
        inspected(of_items(items, (b"dimg", 1, [2]), (b"auxl", 3, [2])))


@pytest.mark.parametrize("appended", [b"x", bytes(20), b"what a phone has appended", b"\0\0\0\1free"])
def test_other_bytes_may_follow_the_picture(appended: bytes, inspected: Inspect) -> None:
    assert inspected(heif(HEVC) + appended).upright_size == HEVC.size
