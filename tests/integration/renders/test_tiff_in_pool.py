"""A long TIFF's pages in a real render process, whose sandbox must allow mapping the file."""

from common.config.settings import Settings
from common.domain.images.rendition import Measured
from common.domain.processings.processing import parse
from common.domain.processings.render_options import RenderOptions
from tests.support.files.tiff_documents import STANDARD_FAX, page, tiff_of
from worker.pool.renderer import RenderPool


async def test_pages_of_a_long_fax_are_measured_and_drawn_at_the_stored_size(tmp_path):
    data = tiff_of(*[page((1020, 490), level, STANDARD_FAX) for level in range(3)])
    options = RenderOptions(original_size=(1020, 490), document_sha256="fax", reads_embedded=True)
    async with RenderPool(Settings(worker_processes=1)) as pool:
        assert await pool.measure(data, "owner", 3, 2) == Measured(width=1020, height=1020, pages=3)
        assert await pool.measure(data, "owner", 3, 2, (1020, 490)) == Measured(width=1020, height=490, pages=3)
        for number in (1, 2, 3):
            rendered = await pool.render(data, tmp_path / "out", parse(f"page:{number}|flip"), "owner", options=options)
            assert rendered.height == 490
        assert (await pool.render(data, tmp_path / "out", parse("page:3|flip"), "owner")).height == 1020
