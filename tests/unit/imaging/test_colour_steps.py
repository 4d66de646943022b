"""Pixels of `brightness`, `contrast`, `saturation` and `pixelate`."""

import pytest
from PIL import Image, ImageStat

from common.domain.processings.processing import parse
from tests.support.files.pictures import photo
from tests.support.imaging.rendering import GREEN, RED, is_near
from worker.imaging.steps.drawing import carried_out

# Its luma is 124.2.
ORANGE = 200, 100, 50


def done(steps, picture):
    return carried_out(parse(steps), picture, picture.size)


@pytest.mark.parametrize(
    ("steps", "colour", "gray"),
    [
        ("brightness:20", (251, 151, 101), 151),
        ("brightness:-40", (98, 0, 0), 0),
        ("brightness:100", (255, 255, 255), 255),
        ("contrast:-100", (128, 128, 128), 128),
        ("contrast:50", (236, 86, 11), 86),
        ("contrast:300", (255, 18, 0), 18),
        ("saturation:-100", (124, 124, 124), 100),
        ("saturation:50", (238, 88, 13), 100),
        ("saturation:900", (255, 0, 0), 100),
    ],
)
def test_colours_change_and_alpha_stays(steps, colour, gray):
    for mode, before, after in (
        ("RGB", ORANGE, colour),
        ("RGBA", (*ORANGE, 77), (*colour, 77)),
        ("L", 100, gray),
        ("LA", (100, 77), (gray, 77)),
    ):
        assert done(steps, Image.new(mode, (9, 2), before)).getcolors() == [(18, after)]


def test_zero_changes_nothing():
    assert done("brightness:0|contrast:0|saturation:0", photo(40, 30)) == photo(40, 30)


@pytest.mark.parametrize(("size", "side"), [((23, 17), 7), ((1, 5), 2), ((5, 4), 1000), ((3001, 2), 3)])
def test_each_block_gets_its_mean_also_at_the_edges(size, side):
    picture = photo(40, 30).resize(size)

    result = done(f"pixelate:{side}", picture)

    for box in (
        (x, y, min(x + side, size[0]), min(y + side, size[1]))
        for x in range(0, size[0], side)
        for y in range(0, size[1], side)
    ):
        [(_, colour)] = result.crop(box).getcolors()
        assert is_near(colour, [round(mean) for mean in ImageStat.Stat(picture.crop(box)).mean], 1)


def test_large_blocks_stay_white():
    assert done("pixelate:1000", Image.new("L", (1000, 1000), 255)).getextrema() == (255, 255)


def test_hidden_colours_stay_out_of_a_block():
    picture = Image.new("RGBA", (4, 4), (*GREEN, 0))
    picture.paste((*RED, 255), (0, 0, 2, 4))

    assert done("pixelate:4", picture).getcolors() == [(16, (*RED, 128))]
