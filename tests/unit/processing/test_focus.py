"""`fill:focus` becomes the image's point."""

from decimal import Decimal

import pytest

from common.domain.processings.focus import at_focus
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format

FOCUS = Decimal("0.2"), Decimal("0.7")


@pytest.mark.parametrize(
    ("before", "point"),
    [
        ("", ":0.2x0.7"),
        ("resize:100|blur:2|redact:9x9+0+0|", ":0.2x0.7"),
        ("mirror|", ":0.8x0.7"),
        ("rotate:90|", ":0.3x0.2"),
        ("crop:200x100+0+100|", ":0.4x0.4"),
        ("crop:100x100+200+0|", ":bottom-left"),
        ("margin:100|", ":0.3x0.6"),
    ],
)
def test_the_point_follows_the_earlier_steps(before, point):
    steps = at_focus(parse(f"{before}resize:50x50:fill:focus:down"), FOCUS, Format.PNG, (400, 200))

    assert steps == parse(f"{before}resize:50x50:fill{point}:down")


def test_without_a_focus_it_is_the_middle_of_what_is_left():
    steps = at_focus(parse("crop:9x9+0+0|resize:5x5:fill:focus"), None, Format.PNG, (400, 200))

    assert steps.canonical == "crop:9x9+0+0|resize:5x5:fill"


@pytest.mark.parametrize(
    ("steps", "reason"),
    [
        ("resize:50x50:fill:focus|flip|redact:9x9+0+0", "before a hidden area"),
        ("trim|resize:50x50:fill:focus", "could be anywhere"),
        ("resize:90x50:fill:auto|resize:50x50:fill:focus", "could be anywhere"),
    ],
)
def test_a_crop_that_cannot_follow_is_refused(steps, reason):
    with pytest.raises(InvalidProcessing, match=reason):
        parse(steps)
