"""The step `recolor`: its grammar and its pixels.

tests/browser/test_css_filters.py compares it with a browser.
"""

import pytest
from PIL import Image

from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from worker.imaging.steps.drawing import carried_out


@pytest.mark.parametrize(
    ("written", "expected"),
    [
        ("Sepia:100.0", "sepia"),
        ("hue:-90", "hue:270"),
        ("hue:100", "hue:100"),
        ("hue:360", "hue:0"),
        ("gamma:2.20", "gamma:2.2"),
        ("duotone:#400060:FFD0A0:100", "duotone:400060:ffd0a0"),
    ],
)
def test_canonical_form(written, expected):
    assert parse(f"recolor:{written}").canonical == f"recolor:{expected}"


@pytest.mark.parametrize(
    "written", ["", ":pink", ":sepia:101", ":sepia:1:2", ":invert:5", ":hue", ":gamma:0", ":duotone:red:blue"]
)
def test_wrong_arguments_are_refused(written):
    with pytest.raises(InvalidProcessing, match="takes"):
        parse(f"recolor{written}")


@pytest.mark.parametrize(
    ("effect", "mode", "before", "after"),
    [
        ("sepia", "LA", (100, 7), (135, 120, 94, 7)),
        ("sepia:50", "RGB", (200, 0, 0), (139, 35, 27)),
        ("invert", "RGBA", (200, 10, 0, 7), (55, 245, 255, 7)),
        ("hue:180", "RGBA", (200, 0, 0, 7), (0, 85, 85, 7)),
        ("hue:180", "LA", (100, 7), (100, 7)),
        ("gamma:2", "RGBA", (0, 64, 255, 64), (0, 128, 255, 64)),
        ("duotone:400060:ffd0a0", "L", 0, (0x40, 0, 0x60)),
        ("duotone:400060:ffd0a0", "RGBA", (255, 255, 255, 7), (0xFF, 0xD0, 0xA0, 7)),
        ("duotone:000000:0000ff:50", "RGB", (200, 0, 0), (100, 0, 30)),
    ],
)
def test_pixels(effect, mode, before, after):
    assert carried_out(parse(f"recolor:{effect}"), Image.new(mode, (9, 9), before), (9, 9)).getpixel((4, 4)) == after
