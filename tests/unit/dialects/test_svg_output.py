"""SVG and ICO in the URLs of sources: when the cleaned file is sent, and how large a drawing may be."""

from dataclasses import replace

import pytest

from common.domain.processings.processing import parse
from common.errors import InvalidParameter
from common.formats import Format
from gateway.dialects import Original
from tests.support.by_path.sources import shop
from tests.support.by_path.vector_urls import made
from tests.support.by_path.watermark_urls import LOGO, PHOTO, parser


@pytest.mark.parametrize(
    "url",
    ["?", "?w=5000&q=60", "?w=90&h=90&fit=max&auto=format", "?w=40&fm=svg", "i/rs:fit:333:333/dpr:1.5", "i/w:40/f:svg"],
)
def test_scaled_svg_is_sent_as_cleaned_file(url):
    assert made(url).canonical == "format:svg"


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("?w=800&fit=max&fm=png", "resize:800"),
        ("?w=9000&fm=webp", "resize:2048|format:webp|quality:82"),
        ("?w=400&h=400&fit=min&fm=svg", "resize:400x400:fill"),
        ("?w=4000&h=4000&fit=fillmax", "resize:2048|pad:2048x2048"),
        ("?bg=f00", "background:ff0000"),
        ("?w=32&fm=ico", "resize:32|format:ico"),
        ("i/rs:fill:400:400", "resize:400x400:fill"),
        ("i/w:800/f:png", "resize:800"),
        ("i/w:800/f:ico", "resize:256|format:ico"),
        ("i/trim:10/w:9000", "trim|resize:2048x2048"),
        ("t/fit-in/800x800", "resize:800"),
        ("t/0x5000", "resize:2048"),
    ],
)
def test_other_urls_draw_within_bounds(url, expected):
    assert made(url) == parse(expected)


@pytest.mark.parametrize("url", ["?fm=png", "?blur=20", "?rect=0,0,5000,3000", "t/0x0", "i/pd:900", "i/trim:10/pd:900"])
def test_huge_svg_is_drawn_smaller(url):
    huge = Original(Format.SVG, (6000, 3000))

    assert max([*made(url, huge).sizes(huge.size)][-1][1]) == 2048


@pytest.mark.parametrize("url", ["?", "?fm=svg", "?mark=", "i/w:40/f:svg"])
def test_default_watermark_is_never_left_out(url):
    processing = made(url, using=parser(defaults="mark=logo.png"))

    assert (processing.marks, processing.output_format(Format.SVG)) == ([LOGO.id], Format.PNG)


@pytest.mark.parametrize("url", ["?preset=small", "?preset=small&fm=svg"])
def test_presets_only_draws(url):
    assert made(url, using=replace(parser(), presets={"small": parse("resize:50")}, presets_only=True)) == parse(
        "resize:50"
    )


@pytest.mark.parametrize("url", ["?fm=svg", "i/w:40/f:svg"])
def test_photo_cannot_become_svg(url):
    with pytest.raises(InvalidParameter, match="only if the original is an SVG"):
        made(url, PHOTO)


async def test_negotiation_changes_only_the_format_of_a_drawing():
    async with shop() as world:
        world.origin.files["logo.svg"] = b'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 200 100"/>'
        for query, expected in (
            ("w=50", "format:svg"),
            ("w=50&h=50&fit=crop", "resize:50x50:fill|format:webp|quality:82"),
        ):
            response = await world.http.get(
                f"/s/shop/logo.svg?auto=format&{query}", headers={"Accept": "image/webp,*/*"}
            )

            assert response.text.partition(" ")[2] == parse(expected).canonical
