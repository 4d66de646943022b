"""HEIC and AVIF: what is shown of them, and that nothing is shown of what lacks pixels."""

import io
from dataclasses import replace
from pathlib import Path

import pytest
from PIL import Image

from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.heif import read_heif
from common.images import FailureCode
from common.processing import Processing
from tests.support.heif_files import Coded, coded, heif, mirrored, shown, turned
from tests.support.pictures import exif_block, stored
from tests.support.rendering import BLUE, GREEN, QUARTERS, RED, WHITE, corners, image, is_near, quarters, refusal, render
from worker.decoding.damage import Damaged
from worker.decoding.heif import decode_heif


def _avif(picture: Image.Image, **options: object) -> bytes:
    buffer = io.BytesIO()
    picture.save(buffer, "AVIF", **({"quality": 90, "subsampling": "4:4:4"} | options))
    return buffer.getvalue()


HEVC, AV1 = coded(stored("quarters.heic")), coded(_avif(quarters(128, 64)))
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


def test_nothing_is_decoded_as_gray_even_if_the_header_check_misses_its_settings() -> None:
    content = stored("ramp8-gray.heic")
    header = replace(read_heif(FileBytes(Format.HEIC, content, Limits())), hevc_settings=())

    with pytest.raises(Damaged):
        decode_heif(content, header, Processing())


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
    refused = refusal(tmp_path, heif(picture, grid=(3, 3), size=(100, 50)), limits=Limits(total_pixels=9 * 128 * 64 - 1))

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
