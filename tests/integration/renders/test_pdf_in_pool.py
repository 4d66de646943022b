"""PDF in real render processes, which can open no file."""

import sys
import zlib
from importlib.resources import files

import pytest
from PIL import Image, ImageStat

from common.config.settings import Settings
from common.domain.images.rendition import FailureCode, Measured
from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from common.errors import PictureRefused
from tests.support.files.pdf_files import page, pdf, stream, text_page
from worker.imaging.text import fonts
from worker.pool.renderer import RenderPool

_JAPANESE = (
    "/Subtype /Type0 /BaseFont /MS-Gothic /Encoding /UniJIS-UCS2-H "
    "/DescendantFonts [<</Type /Font /Subtype /CIDFontType2 "
    "/BaseFont /MS-Gothic /CIDSystemInfo <</Registry (Adobe) /Ordering "
    "(Japan1) /Supplement 2>> /FontDescriptor <</Flags 4>> >>]"
)


async def test_fonts_that_are_not_embedded_have_substitutes(tmp_path):
    (tmp_path / "Heavy.ttf").write_bytes((files("font_source_sans_pro") / "files/SourceSansPro-Black.ttf").read_bytes())
    names = "Helvetica", "Times-Roman", "Courier", "ZapfDingbats", "Unheard", "Heavy"
    polish = text_page(
        "/Subtype /Type1 /BaseFont /Helvetica /Encoding <</Differences [129 /aogonek /zdotaccent]>>", "<8182>"
    )
    data = pdf(
        *(text_page(f"/Subtype /Type1 /BaseFont /{name}") for name in names),
        text_page(_JAPANESE, "<65e5672c3042>"),
        polish,
    )
    ink = []
    async with RenderPool(Settings(worker_processes=1, fonts_dir=tmp_path)) as pool:
        assert await pool.measure(data, "owner", 3, page=2) == Measured(width=400, height=200, pages=8)
        for number in range(1, 9):
            await pool.render(data, tmp_path / "out", parse(f"page:{number}|grayscale"), "owner")
            with Image.open(tmp_path / "out") as image:
                ink.append(255 - ImageStat.Stat(image.convert("L")).mean[0])

    assert min(ink[:6]) > 2
    assert len(set(ink[:6])) == 6
    assert ink[5] > 1.3 * ink[4]
    assert ink[6] > 5 or not fonts.file_with("あ")
    assert ink[7] > 2


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux limits a render's memory")
async def test_a_costly_page_fails_alone(tmp_path):
    paths = zlib.compress(b"0 0 m 1 1 l S " * 3_000_000).decode("latin-1")
    many = stream(paths, "/Subtype /Form /BBox [0 0 9 9] /Filter /FlateDecode")
    large = page("/X Do", more="/Resources <</XObject <</X 3 0 R>> >>")
    data = pdf(page(), page("0 0 300 150 re f " * 50_000), large, objects=[many])
    async with RenderPool(Settings(worker_processes=1, render_memory_bytes=256 << 20)) as pool:
        for number, seconds, code in ((2, 0.3, FailureCode.TIME_LIMIT), (3, None, FailureCode.MEMORY_LIMIT)):
            with pytest.raises(PictureRefused) as raised:
                await pool.render(
                    data,
                    tmp_path / "out",
                    parse(f"page:{number}|resize:2000"),
                    "owner",
                    options=RenderOptions(cpu_seconds=seconds),
                )
            assert raised.value.failure_code is code
        assert (await pool.render(data, tmp_path / "out", parse("page:1"), "owner")).width == 400
