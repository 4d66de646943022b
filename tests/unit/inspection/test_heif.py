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
from tests.support.heif_files import box, coded, heif, shown, turned
from tests.support.hostile_files import UPLOAD
from tests.support.pictures import stored
from tests.unit.inspection.conftest import Inspect

DATA = Path(__file__).parents[2] / "data" / "inspection"
HEVC = coded(stored("quarters.heic"))
ALPHA = box(b"auxC", bytes(4), b"urn:mpeg:mpegB:cicp:systems:auxiliary:alpha\0")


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
def test_what_cannot_be_shown_is_refused_with_a_word_about_why(content: bytes, words: str, inspected: Inspect) -> None:
    with pytest.raises(UnsupportedMedia, match=words):
        inspected(content)


def _with_tiles(count: int, *references: bytes, extents: int = 1) -> bytes:
    """So many times the same tile, and its pixels in so many stretches."""
    layout = heif(replace(HEVC, config=ALPHA), grid=(2, 1))
    places = struct.pack(">IHH", 0, 0x4400, 1) + struct.pack(">HHH", 1, 0, extents) + struct.pack(">II", 8, 8) * extents
    dimg = box(b"dimg", struct.pack(">HH", 3, count), struct.pack(">H", 1) * count)
    end = layout.index(b"iref") - 4
    kept = layout[layout.index(b"pitm") - 4 : end].replace(b"iloc", b"free")
    return box(b"ftyp", b"heic", bytes(4)) + box(
        b"meta", bytes(4), kept, box(b"iloc", places), box(b"iref", bytes(4), dimg, *references)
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
    named = box(b"auxl", struct.pack(">HHH", 1, 1, 3))

    assert len(read_heif(FileBytes(Format.HEIC, _with_tiles(900, *[named] * 500), Limits())).coded) == 900 + 1


# Makes the whole picture the transparency of one of its tiles.
_CIRCLE = box(b"auxl", struct.pack(">HHH", 3, 1, 1))


@pytest.mark.parametrize(
    "reference",
    [
        _CIRCLE,
        box(b"cdsc", struct.pack(">HHH", 2, 1, 1), _CIRCLE),
        box(b"uuid", struct.pack(">HH12xHHH", 2, 16, 2, 1, 1), _CIRCLE),
    ],
    ids=["plain", "behind another", "behind a long name"],
)
def test_a_picture_that_is_made_from_itself_is_refused(reference: bytes, inspected: Inspect) -> None:
    """libheif would wait for itself for ever."""
    with pytest.raises(UnsupportedMedia, match="refer"):
        inspected(_with_tiles(2, reference))


@pytest.mark.parametrize("name", [b"meta", b"mini"])
def test_a_second_list_of_contents_is_refused(name: bytes, inspected: Inspect) -> None:
    """libheif would use it instead of the one that was checked."""
    with pytest.raises(UnsupportedMedia, match="several lists"):
        inspected(heif(HEVC) + box(name, bytes(4)))


@pytest.mark.parametrize("appended", [b"x", bytes(20), b"what a phone has appended", b"\0\0\0\1free"])
def test_other_bytes_may_follow_the_picture(appended: bytes, inspected: Inspect) -> None:
    assert inspected(heif(HEVC) + appended).upright_size == HEVC.size


def test_of_two_lists_of_properties_the_first_counts_as_for_libheif() -> None:
    layout = heif(HEVC)
    pitm, iprp, ipco, ipma, mdat = (layout.index(name) - 4 for name in (b"pitm", b"iprp", b"ipco", b"ipma", b"mdat"))
    meta = box(b"meta", bytes(4), layout[pitm:iprp], box(b"iprp", layout[ipco:ipma] * 2, layout[ipma:mdat]))
    content = box(b"ftyp", b"heic", bytes(4)) + meta + layout[mdat:]

    assert read_heif(FileBytes(Format.HEIC, content, Limits())).hevc_settings == (content.index(b"hvcC") + 4,)
