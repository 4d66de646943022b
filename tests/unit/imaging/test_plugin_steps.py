"""A plugin draws on every frame, and what it returns is checked."""

import io

import pytest
from PIL import Image, ImageSequence

from common.domain.steps.plugin import PluginFailed
from tests.support.files.pictures import png
from tests.support.imaging.plugins import installed
from tests.support.imaging.rendering import BLUE, GREEN, RED, image
from worker.imaging.steps.plugins import prepare_plugins

BLUE_PICTURE = png(Image.new("RGB", (8, 6), BLUE))


@pytest.fixture(autouse=True)
def plugins():
    with installed("Border", "Dot", "Ghost", "Moody"):
        prepare_plugins()
        yield


def test_each_frame_is_drawn(tmp_path):
    file = io.BytesIO()
    Image.new("RGB", (8, 6), BLUE).save(file, "GIF", save_all=True, append_images=[Image.new("RGB", (8, 6), GREEN)])

    frames = [frame.convert("RGB") for frame in ImageSequence.Iterator(image(tmp_path, file.getvalue(), "border:2"))]

    assert [(each.size, each.getpixel((0, 0)), each.getpixel((5, 5))) for each in frames] == [
        ((12, 10), RED, BLUE),
        ((12, 10), RED, GREEN),
    ]


@pytest.mark.parametrize("before", ["resize:4", "blur:1", "overlay:00000080"])
def test_a_plugin_can_write_to_the_pixels_of_an_earlier_step(tmp_path, before):
    """pillow-simd's kernels return pictures that are read-only."""
    assert image(tmp_path, BLUE_PICTURE, f"{before}|dot").convert("RGB").getpixel((0, 0)) == RED


def test_a_gray_picture_can_get_colours(tmp_path):
    assert image(tmp_path, png(Image.new("L", (8, 6))), "border:1").convert("RGB").getpixel((0, 0)) == RED


@pytest.mark.parametrize(
    ("steps", "pixel"),
    [("ghost", (*BLUE, 128)), ("ghost|moody:gray", (29, 29, 29, 128)), ("moody:opaque", (*BLUE, 255))],
)
def test_alpha_stays(tmp_path, steps, pixel):
    assert image(tmp_path, BLUE_PICTURE, steps).convert("RGBA").getpixel((0, 0)) == pixel


@pytest.mark.parametrize("after", ["", "|trim"])
@pytest.mark.parametrize(
    ("mood", "error"),
    [
        ("raise", "raised UnidentifiedImageError"),
        ("exit", "raised SystemExit"),
        ("size", r"the size \(8, 6\).*not \(1, 1\)"),
        ("mode", "not CMYK"),
        ("alpha", "needs adds_alpha"),
        ("nothing", "not NoneType"),
    ],
)
def test_a_mistake_is_the_plugins_and_not_the_files(tmp_path, mood, error, after):
    with pytest.raises(PluginFailed, match=f"the step moody of tricks 1.0: draw .*{error}"):
        image(tmp_path, BLUE_PICTURE, f"moody:{mood}{after}")
