"""The step `overlay`."""

import pytest
from PIL import Image

from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from tests.support.imaging.rendering import is_near
from worker.imaging.steps.drawing import carried_out


def pixels(steps, mode, colour, *points):
    result = carried_out(parse(steps), Image.new(mode, (200, 100), colour), (200, 100))
    return [result.getpixel(point) for point in points or [(0, 0)]]


@pytest.mark.parametrize(
    ("gradient", "levels"),
    [
        ("down:0.5:1", [255, 255, 255, 0]),
        ("up", [0, 0, 128, 255]),
        ("left", [0, 255, 128, 255]),
        ("315", [255, 85, 128, 0]),
        ("right:0.75:0.75", [255, 0, 255, 0]),
    ],
)
def test_a_gradient_fades_in_along_its_direction(gradient, levels):
    found = pixels(f"overlay:000000:{gradient}", "L", 255, (0, 0), (199, 0), (100, 49), (199, 99))

    assert is_near([red for red, _, _ in found], levels, 3)


def test_a_colour_covers_keeps_or_backs_transparency():
    found = [pixels(f"overlay:ff000080{blend}", "RGBA", (0, 0, 255, 128))[0] for blend in ("", ":keep-alpha", ":under")]

    assert is_near(found, [(170, 0, 85, 192), (128, 0, 127, 128), (85, 0, 170, 192)], 1)


def test_it_has_one_form():
    assert (
        parse("Overlay:#FF0000:450:0.0:1.0 | overlay:00000080:up:0.5").canonical
        == "overlay:ff0000ff:left|overlay:00000080:up:0.5:1"
    )
    for wrong in ("overlay", "overlay:red", "overlay:000000:down:2", "overlay:000000:0.5:1"):
        with pytest.raises(InvalidProcessing):
            parse(wrong)
