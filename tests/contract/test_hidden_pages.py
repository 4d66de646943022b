"""An area that one page hides counts as hidden by the name that stands for all pages, on both databases."""

import asyncio
from contextlib import asynccontextmanager
from datetime import timedelta

import pytest

from common.adapters.sql.events.log import BEGINNING
from common.adapters.sql.images.viewed import ViewedImages
from common.domain.events.event import EventType
from common.domain.images.rendition import Measured
from common.domain.visibility.closing import leaves_closed
from common.domain.visibility.hiding import path_bindings_of
from tests.contract.documents import JSON, Document
from tests.support.api.gateway import slug
from tests.support.by_path.pdf_sources import PDF, office

AREA = "redact:700x320+0+0:000000"
WAIT = {"Prefer": "wait=20"}
UPLOAD = {"key": "shop/fax.pdf", "rendition": "ocr=page:all|format:png"}


@asynccontextmanager
async def published(images):
    async def measure(*_):
        return Measured(width=794, height=1123, pages=3)

    async with office(stores=images, pdf=True) as world:
        world.renderer.measure = measure
        fax = Document(world, (await world.upload(PDF, **UPLOAD)).json()["id"])
        await world.get(fax.path, **WAIT, **JSON)
        yield fax


async def hide_on_page_two(fax):
    assert (await fax.put("ocr-2", f"page:2|{AREA}|format:png", WAIT, remake=True)).is_success


async def test_an_area_of_a_later_page_binds_the_path_and_a_replacement(images):
    async with published(images) as fax:
        await hide_on_page_two(fax)
        shown = await fax.world.http.get("/s/shop/fax.pdf?page=2")
        events = await images.events_after(BEGINNING, None, 100, timedelta(days=1), [EventType.IMAGE_INVALIDATED])

        assert AREA in shown.text
        assert len(events) == 1
        assert leaves_closed(await fax.stored(), is_trashing=False)
        assert slug(await fax.world.upload(PDF + b" again", replace="true", **UPLOAD)) == (409, "would-uncover")


async def test_an_area_binds_while_its_page_waits_for_it(images):
    async def never(*_, **__):
        await asyncio.Event().wait()

    async with published(images) as fax:
        fax.world.renderer.render = never
        await fax.put("ocr-2", f"page:2|{AREA}|format:png", remake=True)

        viewed = await ViewedImages(images.database).by_id(fax.id)
        assert viewed.standing.bindings == path_bindings_of(await fax.stored()) != ()


async def test_only_an_explicit_word_uncovers_a_page(images):
    async with published(images) as fax:
        await hide_on_page_two(fax)
        before = await fax.stored()

        assert slug(await fax.put("ocr", "page:all|grayscale|format:png")) == (422, "validation")
        assert slug(await fax.put("ocr-2", "page:2|grayscale")) == (422, "validation")
        assert slug(await fax.delete("ocr-2")) == (422, "validation")
        assert await fax.stored() == before
        assert (await fax.put("ocr", f"page:all|{AREA}|grayscale", WAIT)).is_success
        assert (await fax.put("ocr", "page:all|grayscale", WAIT, remake=True)).is_success
        assert (await fax.steps())["ocr-2"] == "page:2|grayscale"


async def test_a_plain_put_uncovers_no_page_of_a_further_name(images):
    async with published(images) as fax:
        await fax.put("small", f"page:all|{AREA}|resize:50", WAIT)

        assert slug(await fax.put("small", "page:all|resize:50")) == (422, "validation")


@pytest.mark.parametrize("remake", [False, True])
async def test_a_page_keeps_its_number(images, remake):
    async with published(images) as fax:
        assert (await fax.put("ocr-2", "flip", WAIT, remake=remake)).is_success
        assert slug(await fax.put("ocr-2", "page:3|flip", remake=remake)) == (422, "validation")
        assert (await fax.steps())["ocr-2"] == "page:2|flip"
