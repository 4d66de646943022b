"""An export has one file for each image, so it takes a name that stands for pages only if that has one."""

from contextlib import closing

import pytest

from cli.moving.export.catalog import Catalog
from cli.moving.export.command import Selection, _export
from cli.moving.importing.reporting.report import Tally
from image_processor_client import AsyncClient
from tests.support.by_path.documents import document_office
from tests.support.by_path.pdf_sources import PDF


@pytest.mark.parametrize(("pages", "saved"), [(1, ["page:1|flip"]), (3, [])])
async def test_only_a_single_page_is_exported_by_its_short_name(tmp_path, pages, saved):
    async with document_office(pages) as world:
        client = AsyncClient("http://gateway", lambda: "alice-token", http=world.http)
        image = (await world.upload(PDF, key="fax.pdf", rendition="ocr=page:all|flip")).json()
        await client.wait(image["id"])
        with closing(Catalog()) as catalog:
            await _export(client, str(tmp_path), "", Selection(None, (), None, "ocr"), catalog, Tally("copied"))

    assert [path.read_text().split()[1] for path in tmp_path.glob("fax*")] == saved
