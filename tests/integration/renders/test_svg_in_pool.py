"""SVG in real render processes, which can open no file."""

import base64
import io
import sys
from importlib.resources import files
from uuid import uuid4

import pytest
from PIL import Image

from common.config.settings import Settings
from common.domain.images.rendition import FailureCode
from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from common.errors import PictureRefused
from worker.pool.renderer import RenderPool


@pytest.fixture(scope="module")
async def pool(tmp_path_factory):
    fonts = tmp_path_factory.mktemp("fonts")
    (fonts / "black.ttf").write_bytes((files("font_source_sans_pro") / "files/SourceSansPro-Black.ttf").read_bytes())
    async with RenderPool(Settings(worker_processes=1, fonts_dir=fonts)) as pool:
        yield pool


@pytest.fixture
def owner():
    """A new owner gets a new child, which has nothing of earlier tests."""
    return uuid4().hex


def text(attributes, encoding="windows-1252"):
    head = f'<?xml version="1.0" encoding="{encoding}"?><svg width="200" height="100">'
    return f'{head}<text y="50" font-size="40" {attributes}>Café</text></svg>'.encode(encoding)


async def test_text_is_drawn_with_own_fonts_and_those_of_the_folder(pool, owner, tmp_path):
    ink = []
    for weight in (400, 700, 900):
        await pool.render(
            text(f'font-family="Arial" font-weight="{weight}"'), tmp_path / "out", parse("format:png"), owner
        )
        with Image.open(tmp_path / "out") as image:
            ink.append(sum(image.convert("RGBA").getchannel("A").tobytes()))
    await pool.render(text("", "UTF-16"), tmp_path / "clean", parse("format:svg"), owner)

    assert 0 < ink[0] < ink[1] < ink[2]
    assert "Café".encode() in (tmp_path / "clean").read_bytes()


async def test_css_html_and_pictures_need_no_further_module(pool, owner, tmp_path):
    Image.new("CMYK", (8, 8)).save(jpeg := io.BytesIO(), "JPEG")
    content = (
        '<svg width="30" height="10"><style>:root{--c:color-mix(in lab, red, red)} rect:not(.a){fill:var(--c)}</style>'
        f'<image width="10" height="10" href="data:image/jpeg;base64,{base64.b64encode(jpeg.getvalue()).decode()}"/>'
        '<rect x="10" width="10" height="10"/><foreignObject x="20" width="10" height="10">'
        '<div xmlns="http://www.w3.org/1999/xhtml" style="background:blue;color:blue">é</div></foreignObject></svg>'
    )
    await pool.render(content.encode(), tmp_path / "out", parse("format:png"), owner)

    with Image.open(tmp_path / "out") as image:
        assert [image.convert("RGB").getpixel((x, 5)) for x in (5, 15, 25)] == [
            (255, 255, 255),
            (255, 0, 0),
            (0, 0, 255),
        ]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux limits the memory")
async def test_a_filter_that_needs_too_much_memory_fails_for_good(tmp_path):
    content = (
        b'<svg width="10" height="10"><filter id="f" x="-99" y="-99" width="999" height="999">'
        b'<feGaussianBlur stdDeviation="9"/>'
        b'</filter><rect width="10" height="10" filter="url(#f)"/></svg>'
    )
    async with RenderPool(Settings(worker_processes=1, render_memory_bytes=1 << 28)) as pool:
        with pytest.raises(PictureRefused, match="Simplify its filters") as refused:
            await pool.render(content, tmp_path / "out", parse("resize:2000"), "owner")

    assert refused.value.failure_code is FailureCode.MEMORY_LIMIT


async def test_a_render_may_have_a_shorter_time_limit(pool, owner, tmp_path):
    content = b'<svg width="10" height="10">' + b'<circle r="20" opacity="0.5"/>' * 5000 + b"</svg>"
    with pytest.raises(PictureRefused, match=r"more than 0\.2 seconds") as refused:
        await pool.render(
            content, tmp_path / "out", parse("resize:2000"), owner, options=RenderOptions(cpu_seconds=0.2)
        )
    assert (await pool.render(content, tmp_path / "out", parse("resize:8"), owner)).width == 8

    assert refused.value.failure_code is FailureCode.TIME_LIMIT


@pytest.mark.slow
async def test_the_step_text_reads_fonts_in_the_sandbox(pool, owner, tmp_path):
    blank = b'<svg width="200" height="100"/>'
    ink = []
    for font in ("Unknown", "Source Sans Pro Black"):
        await pool.render(blank, tmp_path / "out", parse(f'text:Café:size=40:font="{font}"'), owner)
        with Image.open(tmp_path / "out") as image:
            ink.append(sum(image.convert("RGBA").getchannel("A").tobytes()))
    with pytest.raises(PictureRefused, match=r"U\+10FFFD") as raised:
        await pool.render(blank, tmp_path / "out", parse("text:\U0010fffd"), owner)

    assert 0 < ink[0] < ink[1]
    assert (raised.value.failure_code, raised.value.lacking) == ("missing-font", "fonts")
