"""Choosing a PDF's page, on fakes: as a step, and in the URLs of sources."""

import asyncio
import time
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from common.domain.images.rendition import FailureCode, Measured
from common.domain.processings.processing import parse
from common.errors import InvalidProcessing, PictureRefused
from common.formats import Format
from gateway.dialects import Original
from tests.support.api.gateway import ALICE, slug
from tests.support.by_path import vector_urls as urls
from tests.support.by_path.pdf_sources import MANUAL, PDF, office
from tests.support.by_path.sources import made, shown, signed

PORTRAIT = Original(Format.PDF, (794, 1123))


async def measure(_source, _owner, _seconds, page, _size=None):
    if page == 4:
        raise PictureRefused(FailureCode.LIMIT_EXCEEDED, "Page 4 of the PDF is damaged.")
    width, height = {1: (794, 1123), 2: (1200, 600), 3: (19_200, 9600)}[page]
    return Measured(width=width, height=height, pages=4)


@asynccontextmanager
async def with_pages():
    async with office(pdf=True) as world:
        world.renderer.measure = measure
        yield world


def test_the_page_comes_first_in_the_canonical_text():
    assert parse("resize:100|PAGE:02").canonical == "page:2|resize:100"


@pytest.mark.parametrize("text", ["page", "page:0", "page:-1", "page:1:2", "page:1000000", "page:1|page:2"])
def test_a_wrong_page_is_refused(text):
    with pytest.raises(InvalidProcessing, match=r"^page"):
        parse(text)


@pytest.mark.parametrize(
    ("processing", "status"),
    [("page:4", 202), ("page:5", 422), ("page:2|crop:900x9+0+0", 202), ("page:1|crop:900x9+0+0", 422)],
)
async def test_an_upload_and_a_link_check_the_page_but_not_a_later_ones_size(processing, status):
    async with with_pages() as world:
        assert (await world.upload(PDF, processing=processing)).status_code == status

        image = (await world.upload(PDF)).json()
        link = await world.http.post(
            f"/api/v1/images/{image['id']}/links", headers=ALICE, json={"processing": processing}
        )
        assert (link.status_code == 422, link.is_success) == (status == 422, status == 202)


async def test_a_picture_has_only_its_first_page():
    async with with_pages() as world:
        assert (await world.upload(processing="page:1")).status_code == 202
        assert slug(await world.upload(processing="page:2")) == (422, "invalid-processing")


async def test_a_url_gets_steps_and_bounds_for_the_size_of_its_page():
    async with with_pages() as world:
        assert await shown(world, f"{MANUAL}?page=2&w=400&h=400") == made(PDF, "page:2|resize:400")
        assert await shown(world, f"{MANUAL}?page=2&h=2000") == made(PDF, "page:2|resize:2048")
        assert await shown(world, f"{MANUAL}?page=3") == made(PDF, "page:3|resize:2048")
        assert await shown(world, f"{MANUAL}?page=1&w=99") == made(PDF, "resize:99")
        assert slug(await world.http.get(f"{MANUAL}?page=5")) == (422, "invalid-processing")
        assert "Page 4" in (await world.http.get(f"{MANUAL}?page=4")).json()["detail"]
        assert "Page 4" in (await world.http.get(f"{MANUAL}?page=4&w=9")).json()["detail"]
        assert len(world.measured) == 4


async def test_a_visitor_waits_for_a_later_page_only_as_long_as_for_a_variant(monkeypatch):
    async with with_pages() as world:
        await shown(world, MANUAL)
        monkeypatch.setattr("gateway.sources.file_facts.LONGEST_WAIT_SECONDS", 0)
        world.ports.renders.call = lambda _: asyncio.Event().wait()

        assert slug(await world.http.get(f"{MANUAL}?page=2")) == (503, "unavailable")


@pytest.mark.parametrize("is_purged", [False, True])
async def test_a_page_that_took_too_long_is_measured_again_after_max_age_or_a_purge(is_purged):
    async with with_pages() as world:
        url = f"{MANUAL}?page=2&w=400"
        now = time.monotonic
        await shown(world, MANUAL)
        with patch.object(world.renderer, "measure", side_effect=PictureRefused(FailureCode.TIME_LIMIT, "Too slow.")):
            assert (await world.http.get(url)).status_code == 409
        assert (await world.http.get(url)).status_code == 409

        if is_purged:
            await world.http.post("/api/v1/purges", json={"url": url}, headers=ALICE)
        with patch("time.monotonic", lambda: now() + (0 if is_purged else 3601)):
            assert await shown(world, url) == made(PDF, "page:2|resize:400")


@pytest.mark.parametrize(("url", "expected"), [("i/pg:1/w:50", "page:2|resize:50"), ("i/page:0/w:50", "resize:50")])
def test_imgproxy_counts_from_zero(url, expected):
    assert urls.made(url, PORTRAIT).canonical == expected


def test_for_a_picture_imgix_ignores_the_page_and_imgproxy_refuses_it():
    assert urls.made("?page=2&w=50&fm=png") == urls.made("?page=two&w=50&fm=png") == urls.made("?w=50&fm=png")
    with pytest.raises(InvalidProcessing, match="only a PDF"):
        urls.made("i/pg:1")


async def test_another_owners_source_does_not_make_a_pdf_pass_as_a_watermark():
    other = {"origin": "http://127.0.0.1:9/other/", "owner": "bob"}
    async with office(
        beside={"bobs": other, "papers": {"origin": "http://127.0.0.1:9/papers/", "owner": "alice", "pdf": True}}
    ) as world:
        world.ports.origins["bobs"] = world.ports.origins["papers"] = world.origin
        await shown(world, signed("/s/papers/manual.pdf?w=32"))
        steps = f"steps=watermark:{(await world.images.by_key('alice', 'papers/manual.pdf')).id}"

        for source in ("bobs", "shop"):
            assert (await world.http.get(signed(f"/s/{source}/cat.jpg?{steps}"))).status_code == 422
