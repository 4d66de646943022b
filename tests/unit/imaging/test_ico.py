"""An ICO is its largest picture, and `format:ico` writes one."""

import io
import random
import struct
from contextlib import suppress
from uuid import uuid4

import pytest
from PIL import Image

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused, TooLarge, UnsupportedMedia
from common.formats import Limits
from common.formats.check_upload import inspect
from tests.support.files.hostile_files import ico, icon_bitmap
from tests.support.files.mutations import mutated
from tests.support.files.pictures import huge_header_png, png
from tests.support.imaging.rendering import BLUE, QUARTERS, RED, corners, image, quarters, refusal, render

SMALL = png(Image.new("RGB", (4, 4), BLUE))


@pytest.mark.parametrize("largest", [png(quarters(300, 20)), icon_bitmap(quarters(300, 20))], ids=["png", "bitmap"])
def test_the_largest_picture_counts_whatever_the_directory_says(tmp_path, largest):
    result = image(tmp_path, ico(SMALL, largest, SMALL), "effort:normal")
    assert (result.format, result.size, corners(result.convert("RGB"))) == ("PNG", (300, 20), list(QUARTERS))


def test_of_equal_sizes_the_one_with_most_colours_counts(tmp_path):
    poor = icon_bitmap(Image.new("1", (8, 8)))
    assert corners(image(tmp_path, ico(poor, icon_bitmap(quarters(8, 8)), poor), "format:bmp")) == list(QUARTERS)


@pytest.mark.parametrize("mode", ["1", "P", "RGB", "RGBA"])
def test_the_mask_makes_pixels_transparent(tmp_path, mode):
    picture = quarters(10, 6).convert(mode)
    mask = Image.new("1", (10, 6))
    mask.paste(1, (0, 0, 5, 3))
    if mode == "RGBA":
        picture.putalpha(0)  # as old programs leave it
    result = image(tmp_path, ico(icon_bitmap(picture, mask)), "format:png").convert("RGBA")
    assert corners(result) == [(0, 0, 0, 0), *((*colour, 255) for colour in corners(picture.convert("RGB"))[1:])]


def test_alpha_counts_before_the_mask(tmp_path):
    content = ico(icon_bitmap(Image.new("RGBA", (4, 4), (*RED, 100)), Image.new("1", (4, 4), 1)))
    assert image(tmp_path, content, "format:png").convert("RGBA").getpixel((0, 0)) == (*RED, 100)


def test_it_is_written_with_transparency(tmp_path):
    result = image(tmp_path, png(quarters(256, 100)), "pad:256x128|format:ico")
    assert (result.format, result.size, result.getpixel((0, 0))[3]) == ("ICO", (256, 128), 0)
    assert corners(result.convert("RGB")) == list(QUARTERS)


def test_it_can_be_a_watermark(tmp_path):
    (mark := tmp_path / "mark").write_bytes(ico(SMALL, icon_bitmap(quarters(16, 16))))
    _, content = render(tmp_path, png(Image.new("RGB", (16, 16))), f"watermark:{uuid4()}:center:1", marks=[mark])
    assert corners(Image.open(io.BytesIO(content)).convert("RGB")) == list(QUARTERS)


def test_one_that_is_cut_anywhere_is_refused():
    whole = ico(SMALL, icon_bitmap(quarters(8, 8)))
    for length in range(4, len(whole)):
        with pytest.raises(UnsupportedMedia, match="ICO file is cut off"):
            inspect(whole[:length], Limits())


@pytest.mark.parametrize("content", [ico(), ico(bytes(99)), ico(icon_bitmap(quarters(8, 8))[:-9]), ico(SMALL[:-30])])
def test_a_damaged_one_is_refused(tmp_path, content):
    assert refusal(tmp_path, content).failure_code is FailureCode.CORRUPT_IMAGE


@pytest.mark.parametrize(
    "inside", [huge_header_png(30_000, 30_000), struct.pack("<IiiHH24x", 40, 30_000, 60_000, 1, 32)]
)
def test_a_huge_picture_inside_is_refused(inside):
    with pytest.raises(TooLarge):
        inspect(ico(inside), Limits())


@pytest.mark.slow
def test_a_mutated_one_is_refused_or_rendered(tmp_path):
    whole = [ico(icon_bitmap(quarters(9, 7).convert(mode)), SMALL) for mode in ("1", "P", "RGB", "RGBA")]
    dice = random.Random(59)
    rendered = []
    for _ in range(300):
        with suppress(PictureRefused):
            rendered.append(
                render(tmp_path, mutated(dice.choice(whole), dice, whole), "format:bmp", Limits(pixels=9000))
            )
    assert len(rendered) > 20
