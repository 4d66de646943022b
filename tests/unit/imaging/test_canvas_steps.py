"""Pixels of `pad` with a position, `margin` and `corners`."""

from math import pi

import pytest
from PIL import Image, ImageStat

from common.domain.processings.processing import parse
from tests.support.files.pictures import photo, png
from tests.support.imaging.rendering import BLUE, RED, image
from worker.imaging.steps.drawing import carried_out


def done(steps, picture):
    return carried_out(parse(steps), picture, picture.size)


@pytest.mark.parametrize(
    ("steps", "size", "left", "top"),
    [
        ("pad:31x25:top-left", (31, 25), 0, 0),
        ("pad:31x25:bottom-right", (31, 25), 11, 11),
        ("pad:31x25:right", (31, 25), 11, 5),
        ("pad:120x24:0.29x0.7", (120, 24), 29, 7),
        ("margin:3", (26, 20), 3, 3),
        ("margin:1:2", (24, 16), 2, 1),
        ("margin:1:2:3", (24, 18), 2, 1),
        ("margin:1:2:3:4", (26, 18), 4, 1),
    ],
)
def test_where_the_picture_lies(steps, size, left, top):
    result = done(steps, photo(20, 14))
    box = (left, top, left + 20, top + 14)

    assert (result.size, result.getchannel("A").getbbox()) == (size, box)
    assert result.crop(box) == photo(20, 14).convert("RGBA")


@pytest.mark.parametrize("steps", ["margin:0", "corners:0"])
def test_zero_adds_no_transparency(steps):
    assert done(steps, photo(20, 14)) == photo(20, 14)


@pytest.mark.parametrize(
    ("steps", "radii"),
    [
        ("corners:70", [70] * 4),
        ("corners:10:20:0:75", [10, 20, 0, 75]),
        ("corners:9999", [80] * 4),
        ("corners:0:80:80:160", [0, 80, 80, 160]),
    ],
)
def test_corners_lose_what_is_outside_their_circles(steps, radii):
    alpha = done(steps, Image.new("RGB", (240, 160), RED)).getchannel("A")

    lost = 240 * 160 - ImageStat.Stat(alpha).sum[0] / 255
    assert lost == pytest.approx(sum(radius**2 for radius in radii) * (1 - pi / 4), rel=0.002)
    for radius in radii:
        diagonal = [alpha.getpixel((at, at)) for at in range(60)]
        assert sum(level < 128 for level in diagonal) == round(radius * (1 - 0.5**0.5))
        alpha = alpha.transpose(Image.Transpose.ROTATE_90)


def test_corners_are_smooth_and_keep_colours_and_transparency():
    picture = Image.new("RGBA", (40, 40), (*RED, 100))

    result = done("corners:20", picture)

    assert result.convert("RGB") == picture.convert("RGB")
    assert result.getchannel("A").getextrema() == (0, 100)
    assert len(result.getcolors()) > 10
    assert picture.getpixel((0, 0)) == (*RED, 100)


@pytest.mark.parametrize("steps", ["margin:2", "corners:9"])
def test_the_background_shows_around_a_gray_picture(steps, tmp_path):
    result = image(tmp_path, png(Image.new("L", (20, 20), 50)), f"{steps}|background:0000ff").convert("RGBA")

    assert (result.getpixel((0, 0)), result.getpixel((10, 10))) == ((*BLUE, 255), (50, 50, 50, 255))
