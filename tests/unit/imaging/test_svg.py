"""Drawing and cleaning SVG, without a sandbox."""

import io
import struct
import sys
import zlib
from pathlib import Path
from uuid import uuid4

import pytest
from PIL import Image, ImageChops

from common.domain.images.rendition import FailureCode
from common.errors import PictureRefused
from tests.support.files.svg_files import BLUE, RED, colours, inline, svg
from tests.support.files.svg_files import drawn as drawn
from tests.support.files.svg_files import rendered as rendered

CASES = Path(__file__).parents[2] / "data/svg"
HALVES = '<rect width="20" height="10" fill="red"/><rect width="10" height="5" fill="blue"/>'


@pytest.mark.parametrize("file", sorted(CASES.glob("*.svg")), ids=lambda file: file.stem)
def test_files_of_tools_are_drawn_and_look_the_same_when_cleaned(file, drawn, rendered):
    image = drawn(file.read_bytes(), "format:png")
    clean = rendered(file.read_bytes(), "format:svg")

    assert (image.size, image.getpixel((199, 99))) == ((200, 100), RED)
    assert (BLUE in colours(image)) == ("text" in file.stem)
    assert b"document.title" not in clean
    assert drawn(clean, "format:png").tobytes() == image.tobytes()


@pytest.mark.parametrize(
    ("steps", "size", "blue"),
    [
        ("resize:400:down", (400, 200), (0, 0, 200, 100)),
        ("resize:200x200:fill", (200, 200), (0, 0, 100, 100)),
        ("resize:100x400:stretch", (100, 400), (0, 0, 50, 200)),
        ("crop:4x4+9+2|resize:400", (400, 400), (0, 0, 100, 300)),
        ("rotate:90|resize:200", (200, 400), (100, 0, 200, 200)),
        ("rotate:180|resize:400", (400, 200), (200, 100, 400, 200)),
        ("rotate:270|flip|mirror|resize:200", (200, 400), (100, 0, 200, 200)),
    ],
)
def test_edges_are_sharp_at_any_size(steps, size, blue, drawn):
    expected = Image.new("RGBA", size, RED)
    expected.paste(BLUE, blue)

    assert drawn(svg(HALVES), steps).tobytes() == expected.tobytes()


@pytest.mark.parametrize("steps", ["trim|resize:400", "resize:400x200:fill:auto"])
def test_steps_that_look_at_pixels_stay_sharp(steps, drawn):
    image = drawn(svg(HALVES, 'width="20" height="10"'), steps)

    assert (image.width, colours(image)) == (400, {RED, BLUE})


def test_a_watermark_is_sharp(drawn):
    image = drawn(
        svg('<rect width="20" height="10" fill="red"/>'), f"resize:800|watermark:{uuid4()}:center:0.5", svg(HALVES)
    )

    assert colours(image) == {RED, BLUE}


@pytest.mark.parametrize(
    "text",
    [
        '<text y="9" font-family="sans-serif">Hi</text>',
        '<text y="9" style="font: 16px \'No Such\', serif">Hi</text>',
        '<style>text{font-family:Missing !important}</style><text y="9">Hi</text>',
        inline(svg('<text y="9" font-family="Arial">Hi</text>'), "image/svg+xml"),
    ],
)
def test_text_in_a_missing_family_is_drawn(text, drawn):
    assert drawn(svg(text), "resize:200").getbbox()


def test_no_file_is_read_or_named(drawn, rendered, tmp_path):
    Image.new("RGB", (4, 4), "red").save(file := tmp_path / "private.png")
    image = f'<image width="20" height="10" xlink:href="{file}"/>'
    content = svg(
        f'{image}{inline(svg(image), "image/svg+xml")}<filter id="f"><feImage href="{file}"/></filter>'
        '<style>@import "private.css"; g{fill:u\\72l(/private);mask:image-set("private.png" 1x)}</style>'
        '<rect width="20" height="10" filter="url(#f)" stroke="url(private.svg#a)"/>'
    )

    assert drawn(content, "format:png").getbbox() is None
    assert b"private" not in rendered(content, "format:svg")


def test_cleaning_keeps_the_look_of_text(drawn, rendered):
    content = svg(
        '<style>@import url(a.css); text{fill:blue}</style><text y="9" font-size="8" stroke="red" paint-order="stroke">'
        "<tspan>a</tspan><tspan>b</tspan></text>"
    )

    difference = ImageChops.difference(
        drawn(content, "resize:200"), drawn(rendered(content, "format:svg"), "resize:200")
    )
    assert difference.getbbox(alpha_only=False) is None


def huge_png():
    file = io.BytesIO()
    Image.new("L", (1, 1)).save(file, "PNG")
    head = b"IHDR" + struct.pack(">II", 60_000, 60_000) + file.getvalue()[24:29]
    return file.getvalue()[:12] + head + struct.pack(">I", zlib.crc32(head)) + file.getvalue()[33:]


def half_a_jpeg():
    file = io.BytesIO()
    Image.effect_noise((64, 64), 50).save(file, "JPEG")
    return file.getvalue()[: file.tell() // 2]


USES = '<rect id="u0"/>' + "".join(f'<g id="u{n + 1}">' + f'<use href="#u{n}"/>' * 10 + "</g>" for n in range(9))
MORPHOLOGY = '<filter id="f"><feMorphology radius="9999"/></filter><rect width="20" height="10" filter="url(#f)"/>'


@pytest.mark.parametrize(
    ("body", "code", "words"),
    [
        pytest.param(USES, FailureCode.LIMIT_EXCEEDED, "each copy", id="use"),
        pytest.param("<g>" * 300 + "</g>" * 300, FailureCode.LIMIT_EXCEEDED, "nested", id="depth"),
        pytest.param(MORPHOLOGY, FailureCode.LIMIT_EXCEEDED, "radius", id="filter"),
        pytest.param(inline(huge_png()), FailureCode.LIMIT_EXCEEDED, "60000 × 60000", id="picture"),
        pytest.param(inline(b"no picture"), FailureCode.CORRUPT_IMAGE, "A picture in the SVG", id="no picture"),
        pytest.param(inline(half_a_jpeg()), FailureCode.CORRUPT_IMAGE, "cut off", id="cut picture"),
        pytest.param('<g><path d="M0', FailureCode.CORRUPT_IMAGE, "cut off", id="cut"),
    ],
)
def test_bad_files_are_refused(body, code, words, rendered):
    with pytest.raises(PictureRefused, match=words) as refused:
        rendered(svg(body), "resize:800")

    assert refused.value.failure_code is code


def test_an_installation_without_resvg_says_so(rendered, monkeypatch):
    monkeypatch.setitem(sys.modules, "resvg", None)

    with pytest.raises(PictureRefused, match="resvg is missing") as refused:
        rendered(svg(HALVES), "format:png")

    assert refused.value.failure_code is FailureCode.LIMIT_EXCEEDED
