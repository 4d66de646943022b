"""A TIFF's pages, on fakes: in the API, and in the URLs of sources."""

from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from common.domain.images.rendition import Measured
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing
from common.formats import Format, Limits
from common.formats.check_upload import read_header
from common.formats.header import Header
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path.pdf_sources import office
from tests.support.by_path.sources import made, shown, signed
from tests.support.files.tiff_documents import THREE_PAGES, page, tiff_of
from worker.renders.render_slots import RenderSlots
from worker.upkeep.read_embedded import EmbeddedReader

ONE_PAGE = tiff_of(page())
FAX = "/s/shop/fax.tif"


async def measure(source, _owner, _seconds, number, size):
    content = source if isinstance(source, bytes) else source.read_bytes()
    width, height = read_header(content, Limits(), number, size).size
    return Measured(width=width, height=height, pages=3)


@asynccontextmanager
async def with_fax(**fields):
    async with office(**fields) as world:
        world.renderer.measure = measure
        world.origin.files |= {"fax.tif": THREE_PAGES, "scan.tif": ONE_PAGE}
        yield world


async def test_only_a_tiff_of_several_pages_has_pages():
    async with with_fax() as world:
        assert (await world.upload(THREE_PAGES, processing="page:3")).json()["pages"] == 3
        assert (await world.upload(ONE_PAGE)).json()["pages"] is None
        assert "last page is 3" in (await world.upload(THREE_PAGES, processing="page:4")).json()["detail"]
        assert "last page is 1" in (await world.upload(ONE_PAGE, processing="page:2")).json()["detail"]


def test_a_tiff_whose_pages_are_not_counted_names_the_command():
    with pytest.raises(InvalidProcessing, match="read-embedded"):
        parse("page:2").check_page(Format.TIFF, None)


async def test_a_url_gets_steps_for_the_size_of_its_page():
    async with with_fax(pdf=True) as world:
        assert await shown(world, f"{FAX}?page=2&w=30&h=30&fm=png") == made(THREE_PAGES, "page:2|resize:30|format:png")
        assert slug(await world.http.get(f"{FAX}?page=4")) == (422, "invalid-processing")
        assert await shown(world, "/s/shop/scan.tif?page=2&w=20&fm=png") == made(ONE_PAGE, "resize:20|format:png")


@pytest.mark.parametrize("query", ["page=2", "steps=page:2"])
async def test_further_pages_need_the_sources_pdf(query):
    async with with_fax() as world:
        await shown(world, f"{FAX}?page=1&w=20")

        assert "`pdf: true`" in (await world.http.get(signed(f"{FAX}?{query}"))).json()["detail"]
        assert not world.measured


async def test_what_the_first_rendition_hides_binds_every_page():
    async with with_fax(pdf=True) as world:
        await world.uploaded(content=THREE_PAGES, key="shop/own.tif", processing="redact:10x10+5+5")

        expected = made(THREE_PAGES, "page:2|redact:10x10+5+5|format:png")
        assert await shown(world, "/s/shop/own.tif?page=2&fm=png") == expected


@pytest.mark.parametrize(("number", "status"), [(3, 422), (2, 202)])
async def test_an_area_is_checked_on_the_page_that_it_is_for(number, status):
    async with with_fax() as world:
        steps = f"page:{number}|redact:5x5+50+5"  # only the second page is wide enough
        assert (await world.upload(THREE_PAGES, processing=steps)).status_code == status

        image_id = await world.uploaded(content=THREE_PAGES, processing="none")
        url = f"/api/v1/images/{image_id}/renditions/one"
        assert (await world.http.put(url, headers=ALICE, json={"processing": steps})).status_code == status


async def test_all_pages_with_the_same_area_hide_as_much_as_the_first():
    async with with_fax() as world:
        image = (await world.upload(THREE_PAGES, rendition="p=page:all|resize:50|redact:5x5+2+2")).json()
        assert list(image["hiding_renditions"]) == ["p-1", "p-2", "p-3"]

        refused = await world.upload(THREE_PAGES, rendition="p=page:all|redact:5x5+20+2")
        assert "page 3" in refused.json()["detail"]


async def test_a_tiff_that_was_stored_without_its_pages_gets_them():
    async with with_fax(pdf=True) as world:
        with patch.object(Header, "pages", None):
            image_id = await world.uploaded(content=THREE_PAGES, processing="none")
            await shown(world, FAX)
        url = f"/api/v1/images/{image_id}"
        refused = await world.http.put(f"{url}/renditions/two", headers=ALICE, json={"processing": "page:2"})
        assert "read-embedded" in refused.json()["detail"]
        assert await shown(world, f"{FAX}?page=2&fm=png") == made(THREE_PAGES, "page:2|format:png")

        await EmbeddedReader(world.ports, world.renderer, RenderSlots(1)).read_due_files()

        assert (await world.get(url)).json()["pages"] == 3


async def test_a_replacement_must_hide_as_much_on_pages_of_any_size():
    async with with_fax() as world:
        await world.uploaded(content=THREE_PAGES, key="fax", processing="redact:6x6+4+4")

        # This covers the area on the first page, but not on the wider second.
        response = await world.upload(THREE_PAGES, key="fax", replace="true", processing="resize:80|redact:20x20+6+6")
        assert slug(response) == (409, "would-uncover")
