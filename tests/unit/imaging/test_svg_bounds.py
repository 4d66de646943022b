"""An SVG's own size limits nothing, and what would take too long or make resvg fail is mended or refused beforehand."""

from uuid import uuid4

import pytest
from PIL import ImageChops

from common.domain.images.rendition import FailureCode
from common.domain.processings.cost import check_cost, result_bytes
from common.domain.processings.processing import parse
from common.domain.processings.size_limits import check_size
from common.errors import InvalidProcessing, PictureRefused
from common.formats import Format, Limits
from tests.support.files.svg_files import (
    BLUE,
    RED,
    colours,
    inline,
    svg,
)
from tests.support.files.svg_files import drawn as drawn
from tests.support.files.svg_files import rendered as rendered
from worker.imaging.svg.resvg_library import resvg

A4 = (29_700, 21_000)
RECT = '<rect width="20" height="10" {}/>'
SHADOW = (
    '<feOffset in="SourceAlpha" dy="3"/><feGaussianBlur stdDeviation="1.5"/>'
    '<feComposite in2="SourceAlpha" operator="arithmetic" k2="-1" k3="1"/><feBlend in2="SourceGraphic"/>'
)


def large(width, height):
    return svg(f'<rect width="{width}" height="{height}" fill="red"/>', f'viewBox="0 0 {width} {height}"')


def badge(region='x="0" y="0" width="500" height="83"'):
    body = (
        '<rect width="500" height="80" fill="red" filter="url(#s)"/>'
        f'<filter id="s" filterUnits="userSpaceOnUse" {region}>'
    )
    return svg(f"{body}{SHADOW}</filter>", 'width="500" height="80"')


def filtered(primitives, count=1, user='filter="url(#f)"'):
    return svg(f'<filter id="f">{primitives}</filter>' + RECT.format(user) * count)


@pytest.mark.parametrize("size", [A4, (2.97e12, 2.1e12)])
@pytest.mark.parametrize(
    ("steps", "result"),
    [
        ("resize:99", (99, 70)),
        ("brightness:0|rotate:90|resize:70", (70, 99)),
        ("crop:16000x8000+9000+9000|resize:16", (16, 8)),
        ("resize:8x8:fill:auto", (8, 8)),
        ("resize:99|trim", (99, 70)),
    ],
)
def test_a_large_drawing_is_drawn_small(size, steps, result, drawn):
    image = drawn(large(*size), steps)

    assert (image.size, image.getpixel((4, 4))) == (result, RED)


def test_a_large_drawing_is_cleaned_inline_and_a_watermark(drawn, rendered):
    assert b"29700" in rendered(large(*A4), "format:svg")
    assert RED in colours(drawn(svg(inline(large(*A4), "image/svg+xml")), "resize:40"))
    assert RED in colours(drawn(svg(""), f"resize:40|watermark:{uuid4()}:center:0.5", large(*A4)))


@pytest.mark.parametrize(
    ("steps", "size"),
    [
        ("format:png", (4793, 3389)),
        ("rotate:90", (3389, 4793)),
        ("blur:1|resize:99", (99, 70)),
        ("trim|resize:99", (99, 70)),
    ],
)
def test_a_drawing_with_too_many_pixels_is_drawn_smaller(steps, size):
    assert check_size(parse(steps), Format.SVG, A4, 1, Limits()) == size


def test_the_limit_applies_to_a_named_size():
    with pytest.raises(InvalidProcessing, match="megapixels"):
        check_size(parse("resize:16000"), Format.SVG, A4, 1, Limits())


@pytest.mark.parametrize("steps", ["format:svg", "flip|crop:7000x7000+0+0|resize:99"])
def test_a_large_drawing_costs_what_is_drawn(steps):
    check_cost(parse(steps), Format.SVG, A4, 1, 0.1)

    assert result_bytes(parse(steps), Format.SVG, A4, 1) < 5_000_000


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "whole", "part"),
    [
        ("resize:64x64:fill", "resize:400", (168, 0, 232, 64)),
        ("crop:8x8+400+0", "format:png", (400, 0, 408, 8)),
        ("rotate:90|crop:8x8+72+400", "rotate:90", (72, 400, 80, 408)),
        ("crop:8x8+400+0|resize:48", "resize:3000", (2400, 0, 2448, 48)),
    ],
)
def test_a_crop_of_an_inner_shadow_is_a_part_of_the_whole(steps, whole, part, drawn):
    image = drawn(badge(), steps)

    assert len(colours(image)) > 1
    assert ImageChops.difference(image, drawn(badge(), whole).crop(part)).getbbox(alpha_only=False) is None


def test_a_filter_may_reach_far_beyond_the_picture(drawn):
    assert drawn(badge('x="-2000" y="-400" width="4500" height="900"'), "resize:100").getpixel((50, 10)) == RED


def test_a_failure_of_resvg_is_no_damage(rendered, monkeypatch):
    def panic(*_, **__):
        raise type("PanicException", (BaseException,), {})("assertion failed")

    monkeypatch.setattr(resvg(), "render", panic)
    with pytest.raises(PictureRefused, match="can't be drawn") as refused:
        rendered(badge(), "resize:64")

    assert refused.value.failure_code is FailureCode.LIMIT_EXCEEDED


def ring(template, user):
    """Returns elements in which a leads to b, c and d, and d back to b."""
    return "".join(template.format(name, target) for name, target in ("ab", "bc", "cd", "db")) + RECT.format(user)


IN_BLUE = RECT.format('fill="blue"')
FILLED = 'fill="url(#a)"'
CYCLES = {
    "gradients": ring('<linearGradient id="{}" href="#{}"/>', 'fill="blue" stroke="url(#a)" stroke-width="0.1"'),
    "patterns": ring(
        '<pattern id="{}" width="1" height="1">' + IN_BLUE + RECT.format('fill="url(#{})"') + "</pattern>", FILLED
    ),
    "inherited": ring(
        '<g fill="url(#{1})"><pattern id="{0}" width="1" height="1">' + IN_BLUE + RECT.format("") + "</pattern></g>",
        FILLED,
    ),
    "templates": ring('<pattern id="{}" href="#{}" width="1" height="1">' + IN_BLUE + "</pattern>", FILLED),
    "masks": ring(
        '<mask id="{}">' + RECT.format('fill="white" style="mask:url(#{})"') + "</mask>", 'fill="blue" mask="url(#a)"'
    ),
    "clips": ring(
        '<clipPath id="{}" clip-path="url(#{})">' + IN_BLUE + "</clipPath>", 'fill="blue" clip-path="url(#a)"'
    ),
    "filters": ring('<filter id="{}" href="#{}"><feOffset/></filter>', 'fill="blue" filter="url(#a)"'),
}


@pytest.mark.parametrize("name", CYCLES)
def test_a_cycle_is_broken(name, drawn):
    assert drawn(svg(CYCLES[name]), "format:png").getpixel((10, 5)) == BLUE


MASKS = "".join(f'<mask id="m{n}">' + RECT.format(f'mask="url(#m{n + 1})"') * 10 + "</mask>" for n in range(9))
CHAIN = "".join(f'<linearGradient id="g{n}" href="#g{n + 1}"/>' for n in range(500))
NOISE = '<feTurbulence baseFrequency="0.1" numOctaves="999"/>'
SLOW = {
    "octaves": filtered(NOISE * 20),
    "kernel": filtered(f'<feConvolveMatrix order="99" kernelMatrix="{"1 " * 99 * 99}"/>'),
    "primitives": filtered('<feGaussianBlur stdDeviation="1"/>' * 500),
    "elements": filtered('<feGaussianBlur stdDeviation="1"/>', 500),
    "style sheet": filtered(NOISE * 20, user='class="a"').replace(
        b"<filter", b"<style>.a{filter:url(#f)}</style><filter"
    ),
    "scaled radius": filtered('<feMorphology radius="0.01"/>', user='filter="url(#f)" transform="scale(999)"'),
    "masks": svg(MASKS + RECT.format('mask="url(#m0)"')),
    "chain": svg(CHAIN + RECT.format('fill="url(#g0)"')),
}


@pytest.mark.parametrize("name", SLOW)
def test_a_slow_drawing_is_refused_before_it_begins(name, rendered, monkeypatch):
    monkeypatch.delattr(resvg(), "render")
    with pytest.raises(PictureRefused, match="filters") as refused:
        rendered(SLOW[name], "resize:2000")

    assert refused.value.failure_code is FailureCode.LIMIT_EXCEEDED


def test_many_small_shadows_are_drawn(drawn):
    dots = '<circle cx="1" cy="1" r="0.05" filter="url(#f)"/><path d="M2 2h.1v.1z" filter="url(#f)"/>' * 300

    assert drawn(
        svg(f'<filter id="f"><feDropShadow dx="0" dy="0" stdDeviation="0.01"/></filter>{dots}'), "resize:1000"
    ).getbbox()
