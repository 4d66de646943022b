"""JPEG of every sampling and kind of scans, at full and at reduced size, and every one that lacks a part."""

import io
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from PIL import Image, ImageChops, ImageOps, ImageStat

from common.domain.images.rendition import FailureCode
from common.domain.processings import processing
from common.errors import PictureRefused
from common.formats import Format, Limits
from common.formats.header import FileBytes
from common.formats.jpeg import JpegHeader, read_jpeg
from tests.support.files.pictures import (
    exif_block,
    jpeg,
    jpeg_segment,
    photo,
    photo_jpeg,
    stored,
    with_exif,
    with_segments,
)
from tests.support.imaging.rendering import QUARTERS, RED, corners, image, is_near, refusal
from worker.imaging.decoding import damage_is_refused, decode
from worker.imaging.decoding.icc_profiles import adobe_rgb
from worker.imaging.decoding.jpeg_scans import Scans, coefficient_bytes
from worker.imaging.steps.drawing import carried_out

# As cjpeg makes them.
KINDS = [
    *(f"sample-{sampling}" for sampling in ("1x1", "2x1", "1x2", "2x2", "4x1", "3x1", "2x2,1x2,2x1")),
    "progressive", "restarts", "progressive-restarts", "scan-per-component", "rgb",
]  # fmt: skip


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("steps", ["resize:96", "resize:12"])
def test_every_sampling_and_kind_of_scans(tmp_path: Path, kind: str, steps: str) -> None:
    result = image(tmp_path, stored(f"{kind}.jpg"), f"{steps}|format:png")

    assert is_near(corners(result), QUARTERS, by=8)


def test_gray_whose_blocks_are_sampled_twice_each_way(tmp_path: Path) -> None:
    result = image(tmp_path, stored("ramp8-gray.jpg"), "grayscale|format:png")

    assert list(result.tobytes()[:256]) == pytest.approx(range(256), abs=3)


def test_of_several_pictures_in_one_file_the_first(tmp_path: Path) -> None:
    # given an MPO by Pillow
    buffer = io.BytesIO()
    Image.new("RGB", (64, 48), RED).save(
        buffer, "MPO", save_all=True, append_images=[Image.new("RGB", (64, 48), "blue")]
    )
    assert Image.open(buffer).format == "MPO"

    result = image(tmp_path, buffer.getvalue(), "resize:32")

    assert (result.format, result.size) == ("JPEG", (32, 24))
    assert is_near(result.getpixel((16, 12)), RED)


# Decoding at a reduced size


REDUCED = [
    *(
        "resize:100|grayscale",
        "grayscale|resize:100",
        "resize:100",
        "resize:x90",
        "resize:120x100",
        "resize:100x100:fill",
    ),
    *("resize:70x150:fill:down", "resize:80x120:stretch", "resize:x3|grayscale", "resize:100:down|flip"),
]


@pytest.mark.parametrize(
    ("size", "orientation", "options"),
    [
        ((960, 640), 1, {}),
        ((965, 643), 6, {"progressive": True}),
        pytest.param((965, 643), 3, {"subsampling": 0}, marks=pytest.mark.slow),
        pytest.param((821, 1199), 7, {}, marks=pytest.mark.slow),
        pytest.param((1111, 833), 8, {"keep_rgb": True}, marks=pytest.mark.slow),
    ],
    ids=str,
)
def test_decoding_at_a_reduced_size_equals_the_plain_way(
    size: tuple[int, int], orientation: int, options: dict[str, Any]
) -> None:
    """Within a mean of half a level and a PSNR of 50 dB."""
    content = with_exif(jpeg(photo(*size), **options), exif_block(orientation))
    upright = ImageOps.exif_transpose(Image.open(io.BytesIO(content)))
    for steps in REDUCED:
        requested = processing.parse(steps)
        plain = carried_out(requested, upright, upright.size)

        header, frames = decode(content, requested, Limits())
        frame = next(frames).image
        reduced = carried_out(requested, frame, header.upright_size)

        assert frame.size != upright.size, steps
        assert (reduced.mode, reduced.size, header.upright_size) == (plain.mode, plain.size, upright.size), steps
        difference = ImageStat.Stat(ImageChops.difference(reduced, plain))
        assert max(difference.mean) < 0.5, steps
        assert max(difference.rms) < 255 / 10 ** (50 / 20), steps


@pytest.mark.parametrize("steps", ["crop:300x200+1+1|resize:50", "blur:1|resize:50", "rotate:90|resize:50"])
def test_what_comes_after_other_steps_is_decoded_as_it_is(steps: str) -> None:
    _, frames = decode(jpeg(photo(401, 301)), processing.parse(steps), Limits())

    assert next(frames).image.size == (401, 301)


def test_sharpening_sees_colours_before_gray_does() -> None:
    for steps, mode in (("sharpen|grayscale", "RGB"), ("blur:1|grayscale", "L"), ("grayscale|sharpen", "L")):
        _, frames = decode(jpeg(photo(64, 48)), processing.parse(steps), Limits())
        assert next(frames).image.mode == mode


# Never half a picture


@pytest.mark.parametrize("kind", KINDS)
def test_a_file_cut_anywhere_that_was_given_an_end_again_is_refused(tmp_path: Path, kind: str) -> None:
    """Up to the last bytes: a few blocks of 8 × 8 samples may be lost there without notice.

    And between the last scans of a progressive one, which bring the lowest bits alone.
    """
    content = stored(f"{kind}.jpg")
    whole = image(tmp_path, content, "grayscale|format:png")
    cuts = range(content.index(b"\xff\xda") + 14, len(content) - 16, 7)
    refused = 0
    for cut in cuts:
        try:
            result = image(tmp_path, content[:cut] + b"\xff\xd9", "grayscale|format:png")
        except PictureRefused:
            refused += 1
        else:
            assert is_near(result.tobytes(), whole.tobytes())
            assert "progressive" in kind
    assert refused > len(cuts) // 2


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"progressive": True},
        {"restart_marker_rows": 1},
        {"restart_marker_blocks": 3},
        {"progressive": True, "restart_marker_rows": 2},
    ],
    ids=str,
)
@pytest.mark.parametrize("steps", ["resize:50|grayscale", "resize:150"])
def test_photos_that_lack_a_part_are_refused(tmp_path: Path, options: dict[str, Any], steps: str) -> None:
    content = jpeg(photo(320, 240), **options)
    for sixteenth in range(1, 16):
        refused = refusal(tmp_path, content[: len(content) * sixteenth // 16] + b"\xff\xd9", steps)
        assert refused.failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize(
    ("kind", "needed"), [("progressive", 6), ("progressive-restarts", 6), ("scan-per-component", 3)]
)
def test_a_missing_scan_is_missed(tmp_path: Path, kind: str, needed: int) -> None:
    """Unless no other builds upon it, and it brings the lowest bits alone: an encoder may keep these to itself."""
    content = stored(f"{kind}.jpg")
    scans = [position for position in range(len(content)) if content[position : position + 2] == b"\xff\xda"]
    for start, end in zip(scans[1:needed], scans[2:needed] + [len(content) - 2] * (needed == len(scans)), strict=False):
        assert refusal(tmp_path, content[:start] + content[end:]).failure_code is FailureCode.CORRUPT_IMAGE


def test_a_missing_stretch_between_restarts_is_missed(tmp_path: Path) -> None:
    content = jpeg(photo(640, 480), restart_marker_rows=1)
    third = content.index(b"\xff\xd2")
    fifth = content.index(b"\xff\xd4")
    assert refusal(tmp_path, content[:third] + content[fifth:]).failure_code is FailureCode.CORRUPT_IMAGE
    assert refusal(tmp_path, content[: third - 40] + content[third:]).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize(
    "options", [{}, {"restart_marker_rows": 1}, {"progressive": True, "restart_marker_rows": 1}], ids=str
)
@pytest.mark.parametrize("ending", [b"\xff\xd7\xff\xd9", b"\xff\xd0\xff\xd0\xff\xd9"])
def test_restarts_behind_the_last_row_do_not_count(tmp_path: Path, options: dict[str, Any], ending: bytes) -> None:
    content = jpeg(photo(160, 96), quality=95, **options)
    assert image(tmp_path, content[:-2] + ending, "flip").tobytes() == image(tmp_path, content, "flip").tobytes()
    assert refusal(tmp_path, content[:-300] + ending).failure_code is FailureCode.CORRUPT_IMAGE


def test_more_scans_than_there_is_anything_to_tell_are_refused(tmp_path: Path) -> None:
    content = stored("progressive.jpg")
    first = content.index(b"\xff\xda")
    second = content.index(b"\xff\xc4", content.index(b"\xff\xda"))
    again = content[first:second] * 60
    assert image(tmp_path, content[:second] + again + content[second:], "grayscale").size == (48, 32)
    assert refusal(tmp_path, content[:second] + 2 * again + content[second:]).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize("header", [b"", b"\1", b"\1\1", b"\0\0\x3f\0", b"\1\1\0\0\x40\0", b"\1\x77\0\0\x3f\0"])
def test_a_broken_scan_header_is_refused(tmp_path: Path, header: bytes) -> None:
    content = jpeg(Image.new("L", (8, 8)))
    start = content.index(b"\xff\xda")
    assert refusal(tmp_path, content[:start] + jpeg_segment(0xDA, header) + content[start + 10 :])


@pytest.mark.parametrize("level", [127, 128])
def test_a_gray_picture_is_not_taken_for_a_cut_one(tmp_path: Path, level: int) -> None:
    for options in ({}, {"progressive": True}, {"restart_marker_rows": 1}):
        for picture in (Image.new("L", (333, 222), level), Image.new("RGB", (333, 222), (level,) * 3)):
            content = jpeg(picture, **options)
            thumbnailed = with_exif(content, exif_block(1) + jpeg(Image.new("L", (16, 16), 128)))
            for whole in (content, thumbnailed, content + b"trailing \xff\xda\xff\xd9 bytes"):
                assert image(tmp_path, whole).size == (800, 533)


@pytest.mark.parametrize(
    "options", [{}, {"progressive": True}, {"restart_marker_blocks": 1}, {"optimize": True}], ids=str
)
def test_whole_pictures_are_taken_for_whole_ones(tmp_path: Path, options: dict[str, Any]) -> None:
    for size, quality, subsampling in product([(1, 1), (8, 8), (9, 17), (250, 1)], (1, 100), (0, 2)):
        content = jpeg(photo(*size), quality=quality, subsampling=subsampling, **options)
        assert image(tmp_path, content, "flip").size == size


def test_bytes_between_the_segments_are_passed_over(tmp_path: Path) -> None:
    content = photo_jpeg(64, 48)
    tables = content.index(b"\xff\xdb")
    for filling in (b"\xff\xff\xff", b"\0\0junk", b"\xff\0"):
        assert image(tmp_path, content[:tables] + filling + content[tables:], "grayscale").size == (64, 48)
    assert image(tmp_path, content[:-2] + b"\xff\xff\xff\xd9", "grayscale").size == (64, 48)


def test_a_comment_may_hold_markers(tmp_path: Path) -> None:
    misleading = jpeg_segment(0xFE, b"\xff\xda\xff\xd9\xff\xc9")
    assert image(tmp_path, with_segments(photo_jpeg(64, 48), misleading), "grayscale").size == (64, 48)


def _header(jpeg: bytes) -> JpegHeader:
    return read_jpeg(FileBytes(Format.JPEG, jpeg, Limits()))


def test_the_coefficients_of_a_progressive_one_are_counted() -> None:
    progressive = stored("progressive.jpg")
    sequential = stored("sample-2x2.jpg")
    assert coefficient_bytes(_header(progressive)) == 3 * 2 * 6 * 64 * 2
    assert Scans(progressive, _header(progressive)).are_collected
    assert not Scans(sequential, _header(sequential)).are_collected


def test_a_decoder_that_is_not_installed_is_no_damage() -> None:
    with pytest.raises(ImportError), damage_is_refused():
        raise ModuleNotFoundError("No module named 'decoder'")


def test_a_profile_that_is_converted_after_reducing_gives_the_same_picture(tmp_path: Path) -> None:
    """Of colours that sRGB has.

    Others are clipped, and at their edges it matters when.
    """
    content = jpeg(photo(640, 480).point(lambda level: 96 + level // 3), icc_profile=adobe_rgb())
    converted_first = image(tmp_path, content, "format:bmp").resize((200, 150), Image.Resampling.LANCZOS)

    reduced_first = image(tmp_path, content, "resize:200|format:bmp")

    assert max(ImageStat.Stat(ImageChops.difference(reduced_first, converted_first)).rms) < 1
