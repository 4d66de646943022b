"""What a processing makes of an SVG and of an ICO."""

import pytest

from common.domain.processings.cost import render_seconds, result_bytes
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.errors import InvalidProcessing
from common.formats import Format, Limits


@pytest.mark.parametrize("given", [Format.SVG, Format.ICO])
def test_the_default_output_is_png(given):
    assert parse("resize:9").output_format(given) is Format.PNG


@pytest.mark.parametrize(
    ("steps", "given", "size"),
    [
        ("resize:800:down", Format.SVG, (800, 400)),
        ("resize:800:down", Format.ICO, (200, 100)),
        ("format:svg", Format.SVG, (200, 100)),
        ("resize:256|format:ico", Format.JPEG, (256, 128)),
    ],
)
def test_the_size_of_the_output(steps, given, size):
    assert check_size(parse(steps), given, (200, 100), 1, Limits()) == size


@pytest.mark.parametrize(
    ("steps", "given", "reason"),
    [
        ("format:svg", Format.PNG, "for an SVG only"),
        ("resize:9|format:svg", Format.SVG, "no other step"),
        ("format:svg|quality:9", Format.SVG, "no other step"),
        ("resize:257|format:ico", Format.PNG, "a side may have 256 pixels"),
        ("resize:16000:down", Format.SVG, "Ask for a smaller one"),
    ],
)
def test_what_cannot_be_made_is_refused(steps, given, reason):
    with pytest.raises(InvalidProcessing, match=reason):
        check_size(parse(steps), given, (200, 100), 1, Limits())


@pytest.mark.parametrize("estimate", [render_seconds, result_bytes])
def test_an_svg_costs_by_the_size_that_it_is_drawn_at(estimate):
    steps = parse("resize:2000:down")
    assert estimate(steps, Format.SVG, (20, 10), 1) == estimate(steps, Format.SVG, (6000, 3000), 1)
