"""HEIC and AVIF: what is shown of them, and that nothing is shown of what lacks pixels."""

import io
import struct
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from unittest.mock import patch

import pillow_heif
import pytest
from PIL import Image, ImageOps

from common.domain.images.rendition import FailureCode
from common.formats import Format, Limits
from tests.support.files.heif_files import ALPHA, Coded, box, coded, heif, item, mirrored, of_items, shown, turned
from tests.support.files.pictures import exif_block, stored
from tests.support.imaging.rendering import (
    BLUE,
    GREEN,
    QUARTERS,
    RED,
    WHITE,
    corners,
    image,
    is_near,
    quarters,
    refusal,
    render,
)


def _avif(picture: Image.Image, **options: object) -> bytes:
    buffer = io.BytesIO()
    picture.save(buffer, "AVIF", **({"quality": 90, "subsampling": "4:4:4"} | options))
    return buffer.getvalue()


HEVC = coded(stored("quarters.heic"))
AV1 = coded(_avif(quarters(128, 64)))
GRAY = coded(stored("ramp8-gray.heic"))
BOTH = pytest.mark.parametrize("picture", [HEVC, AV1], ids=["heic", "avif"])


@pytest.mark.parametrize("name", ["quarters.heic", "quarters-10.heic", "quarters-10.avif", "alpha.heic"])
def test_files_of_other_programs(name: str, tmp_path: Path) -> None:
    result = image(tmp_path, stored(name), "flip|flip|format:png")

    assert result.size == (128, 64)
    alpha = [(51,), (102,), (204,), (255,)] if name.startswith("alpha") else [()] * 4
    assert is_near(corners(result), [colour + more for colour, more in zip(QUARTERS, alpha, strict=True)], by=3)


@pytest.mark.parametrize("name", ["ramp8-gray.heic", "ramp8-gray-12.heic", "ramp8-gray-12.avif"])
def test_gray_stays_gray_at_any_depth(name: str, tmp_path: Path) -> None:
    result = image(tmp_path, stored(name), "flip|format:png")

    assert result.mode == "L"
    assert is_near([result.getpixel((x, 32)) for x in range(256)], list(range(256)), by=2)


def test_libheif_gets_one_tile_at_a_time_and_no_other_box_of_the_file(tmp_path: Path) -> None:
    """It has read and written beyond its memory for some transparencies.

    Those have a second size, or transparencies of their own.
    """
    mark = box(b"mark")
    items = [item(HEVC, mark), item(GRAY, ALPHA, mark), item(GRAY, ALPHA)]
    content = of_items(items, (b"auxl", 2, [1]), (b"auxl", 3, [2]), (b"auxl", 1, [3])) + box(b"meta", bytes(4), mark)

    with patch("pillow_heif.open_heif", wraps=pillow_heif.open_heif) as opened:
        result = image(tmp_path, content, "flip|flip|format:png")

    assert [(call.args[0].count(b"infe"), mark in call.args[0]) for call in opened.call_args_list] == [(1, False)] * 2
    # The transparency is a ramp of twice the width.
    assert is_near([result.getchannel("A").getpixel((x, 32)) for x in range(128)], list(range(0, 256, 2)), by=3)


@pytest.mark.parametrize("size", [(256, 128), (512, 64), (128, 64)])
def test_a_transparency_of_another_size_than_it_claims_is_refused(size: tuple[int, int], tmp_path: Path) -> None:
    content = of_items([item(HEVC), item(replace(GRAY, size=size), ALPHA)], (b"auxl", 2, [1]))

    assert refusal(tmp_path, content).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize(("picture", "colour"), [(GRAY, (255,)), (HEVC, (255, 0, 0))], ids=["gray", "colours"])
def test_premultiplied_colours_are_divided_by_their_transparency(
    picture: Coded, colour: tuple[int, ...], tmp_path: Path
) -> None:
    content = of_items([item(picture), item(GRAY, ALPHA)], (b"auxl", 2, [1]), (b"prem", 1, [2]))

    result = image(tmp_path, content, "flip|flip|format:png")

    assert is_near([result.getpixel((picture.size[0] * 3 // 8, 8))], [(*colour, 96)], by=8)


def test_a_heic_becomes_a_jpeg_and_an_avif_stays_one(tmp_path: Path) -> None:
    assert render(tmp_path, stored("quarters.heic"))[0].content_type == Format.JPEG
    assert render(tmp_path, stored("quarters-10.avif"))[0].content_type == Format.AVIF
    assert render(tmp_path, stored("quarters.heic"), "flip|format:avif")[0].content_type == Format.AVIF


@BOTH
@pytest.mark.parametrize("quarter_turns", range(4))
@pytest.mark.parametrize("axis", [None, 0, 1])
def test_what_is_turned_and_mirrored_comes_out_upright(
    picture: Coded, quarter_turns: int, axis: int | None, tmp_path: Path
) -> None:
    """First the one, then the other."""
    seen = quarters(128, 64).rotate(90 * quarter_turns, expand=True)
    if axis is not None:
        seen = seen.transpose(Image.Transpose.FLIP_LEFT_RIGHT if axis else Image.Transpose.FLIP_TOP_BOTTOM)

    properties = [turned(quarter_turns)] + ([] if axis is None else [mirrored(axis)])
    result = image(tmp_path, heif(picture, *properties), "flip|flip|format:png")

    assert result.size == seen.size
    assert is_near(corners(result), corners(seen))


def _cut(picture):
    left = (picture.width - 40) // 2 + 6
    top = (picture.height - 30) // 2 - 8
    return picture.crop((left, top, left + 40, top + 30))


STEPS = {
    shown(40, 30, 6, -8): _cut,
    turned(1): lambda picture: picture.rotate(90, expand=True),
    mirrored(0): ImageOps.flip,
    mirrored(1): ImageOps.mirror,
}


@pytest.mark.parametrize("steps", list(permutations(STEPS, 3)))
def test_a_heic_is_cut_turned_and_mirrored_in_the_order_that_it_gives(steps: tuple[bytes, ...], tmp_path: Path) -> None:
    content = heif(HEVC, *steps)
    expected = pillow_heif.open_heif(heif(HEVC)).to_pillow()
    for step in steps:
        expected = STEPS[step](expected)

    result = image(tmp_path, content, "flip|flip|format:png")

    assert (result.size, result.tobytes()) == (expected.size, expected.tobytes())
    if not {mirrored(0), mirrored(1)} <= set(steps):  # libheif refuses two steps of a kind
        assert result.tobytes() == pillow_heif.open_heif(content).to_pillow().tobytes()


def test_an_orientation_counts_once(tmp_path: Path) -> None:
    """The encoder writes it as a property, and may leave it in the EXIF."""
    result = image(tmp_path, _avif(quarters(128, 64), exif=b"Exif\0\0" + exif_block(6)), "flip|flip|format:png")

    assert result.size == (64, 128)
    assert is_near(corners(result), (BLUE, RED, WHITE, GREEN))


@BOTH
def test_a_part_is_cut_out_before_it_is_turned(picture: Coded, tmp_path: Path) -> None:
    # given the upper right quarter, with a little of the others
    result = image(tmp_path, heif(picture, shown(72, 40, 28, -12), turned(1)), "flip|flip|format:png")

    assert result.size == (40, 72)
    assert is_near([result.getpixel(at) for at in ((5, 5), (5, 70), (38, 5), (38, 70))], (GREEN, RED, WHITE, BLUE))


@BOTH
def test_tiles_are_put_together_and_cut_to_size(picture: Coded, tmp_path: Path) -> None:
    result = image(tmp_path, heif(picture, grid=(2, 3), size=(250, 180)), "flip|flip|format:png")

    assert result.size == (250, 180)
    for left, top in ((0, 0), (128, 0), (0, 64), (128, 64)):
        assert is_near(corners(result.crop((left, top, left + 128, top + 64))), QUARTERS)


@BOTH
def test_tiles_are_held_to_the_limits_before_they_are_decoded(picture: Coded, tmp_path: Path) -> None:
    refused = refusal(
        tmp_path, heif(picture, grid=(3, 3), size=(100, 50)), limits=Limits(total_pixels=9 * 128 * 64 - 1)
    )

    assert refused.failure_code is FailureCode.LIMIT_EXCEEDED


@pytest.mark.parametrize("name", ["quarters.heic", "photo-60x40.heic", "alpha.heic", "quarters-10.avif"])
def test_half_a_picture_is_refused(name: str, tmp_path: Path) -> None:
    whole = stored(name)
    pixels = len(whole) - whole.index(b"mdat") - 4
    for missing in (1, pixels // 2, pixels - 1):
        assert refusal(tmp_path, whole[:-missing]).failure_code is FailureCode.CORRUPT_IMAGE
    for missing in (pixels // 2, pixels - 1):  # as some programs leave what they could not download
        assert refusal(tmp_path, whole[:-missing] + bytes(missing)).failure_code is FailureCode.CORRUPT_IMAGE


def test_a_tile_that_is_not_what_it_should_be_is_refused(tmp_path: Path) -> None:
    """libheif would leave it out and say nothing."""
    parameters_only = Coded(HEVC.kind, HEVC.config, b"\0\0\0\4\x40\1\x0c\1", HEVC.size)

    assert refusal(tmp_path, heif(parameters_only, grid=(2, 2))).failure_code is FailureCode.CORRUPT_IMAGE


def test_of_what_is_not_supported_it_is_said(tmp_path: Path) -> None:
    refused = refusal(tmp_path, heif(HEVC, kind=b"avc1"))

    assert (
        refused.detail
        == "The HEIC file uses another coding than HEVC and AV1, which is not supported. Save it as JPEG and send that."
    )


def _matrix(number):
    return box(b"colr", b"nclx", struct.pack(">HHHB", 1, 13, number, 0))


def _avif_with(alpha):
    return of_items([item(AV1), alpha], (b"auxl", 2, [1])).replace(b"heic", b"avif")


UNREADABLE = {
    "ICtCp": heif(HEVC, _matrix(14)),
    "YCgCo-Re": heif(HEVC, _matrix(16)),
    "constant luminance": heif(AV1, _matrix(10)),
    "property that the decoder doesn't know": heif(AV1, box(b"news")),
    "doesn't call itself AVIF": heif(AV1, brand=b"heic"),
    "more than 32768 pixels": heif(replace(AV1, size=(33_000, 8))),
    "doesn't say how large": _avif_with(replace(item(AV1), properties=(AV1.config, ALPHA))),
    "another size": _avif_with(item(coded(stored("ramp8-gray-12.avif")), ALPHA)),
    "another bit depth": _avif_with(item(coded(stored("quarters-10.avif")), ALPHA)),
    "laid over each other": heif(HEVC, kind=b"iovl"),
    "short header": box(b"ftyp", b"mif3avif") + box(b"mini", bytes(40)),
    "a video": box(b"ftyp", b"hevc", bytes(4)) + box(b"moov"),
}


@pytest.mark.parametrize("cause", UNREADABLE)
def test_a_whole_file_that_cannot_be_decoded_is_not_called_damaged(cause, tmp_path):
    refused = refusal(tmp_path, UNREADABLE[cause])

    assert refused.failure_code is FailureCode.CORRUPT_IMAGE
    assert cause in refused.detail
    assert "damaged" not in refused.detail


def test_broken_pixels_are_called_damaged(tmp_path):
    assert "damaged" in refusal(tmp_path, heif(replace(AV1, pixels=AV1.pixels[:30]))).detail
