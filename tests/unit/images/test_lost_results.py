"""A request for a lost or damaged result has it made again."""

import asyncio
from unittest.mock import AsyncMock

import pytest
from prometheus_client import REGISTRY

from common.ports.blob_store import Bucket
from gateway.images.fetch_content import PART_BYTES
from tests.support.api.gateway import slug, unavailable
from tests.support.api.links import signed
from tests.support.api.remaking_gateway import served_library, with_worker

DAMAGE = {
    "missing": None,
    "cut": lambda old: old[:-1],
    "longer": lambda old: old + b"!",
    "zeros": lambda old: bytes(len(old)),
}
LARGE = b"x" * (PART_BYTES + 1)


@pytest.fixture
async def shelf(tmp_path):
    async with served_library(tmp_path) as shelf:
        yield shelf


def link(shelf):
    return signed(shelf.image.id, shelf.image.processing)


def damage(shelf, how="missing"):
    """Returns the picture as it was."""
    (key,) = shelf.results()
    old = shelf.blobs.objects.pop((Bucket.PROCESSED, key))
    if DAMAGE[how]:
        shelf.blobs.objects[Bucket.PROCESSED, key] = DAMAGE[how](old)
    return old


def losses():
    return REGISTRY.get_sample_value("image_processor_lost_results_total")


@pytest.mark.slow
@pytest.mark.parametrize("how", DAMAGE)
async def test_all_requests_get_the_picture_from_one_remake(shelf, how):
    paths = (
        link(shelf),
        shelf.path,
        f"{shelf.path}/content",
        f"{shelf.path}/renditions/default",
        f"/image/{shelf.image.id}",
    )
    old = damage(shelf, how)
    before = losses()

    responses = await with_worker(
        shelf, asyncio.gather(*(shelf.http.get(path, headers={"Accept": "image/*"}) for path in paths * 3))
    )

    assert {(each.status_code, each.content) for each in responses} == {(200, old)}
    assert (shelf.renderer.calls, losses()) == (2, before + 1)


async def test_range_checks_the_whole_length_and_gets_the_new_etag(tmp_path):
    async with served_library(tmp_path, LARGE) as shelf:
        tag = (await shelf.http.head(link(shelf))).headers["ETag"]
        old = damage(shelf, "cut")
        shelf.renderer.edition = b"2"

        response = await with_worker(shelf, shelf.http.get(link(shelf), headers={"Range": "bytes=0-9"}))

        assert response.headers["Content-Range"] == f"bytes 0-9/{len(old) + 1}"
        assert response.headers["ETag"] != tag


async def test_large_damaged_picture_breaks_off_once(tmp_path):
    async with served_library(tmp_path, LARGE) as shelf:
        old = damage(shelf, "zeros")
        send = AsyncMock()

        await shelf.app(
            {"type": "http", "method": "GET", "path": link(shelf), "query_string": b"", "headers": []},
            asyncio.Event().wait,
            send,
        )

        assert sum(len(call.args[0].get("body", b"")) for call in send.call_args_list) < len(old)
        assert await shelf.waiting() == 1
        assert (await with_worker(shelf, shelf.http.get(link(shelf)))).content == old


async def test_head_and_304_start_nothing(shelf):
    damage(shelf)
    for path in (link(shelf), f"{shelf.path}/content"):
        tag = (await shelf.http.head(path)).headers["ETag"]
        assert (await shelf.http.get(path, headers={"If-None-Match": tag})).status_code == 304
    assert not await shelf.waiting()


async def test_outage_is_no_loss(shelf):
    shelf.blobs.read = unavailable

    assert slug(await shelf.http.get(link(shelf))) == (503, "unavailable")
    assert not await shelf.waiting()


async def test_wrong_store_changes_nothing_and_is_not_cached(shelf):
    row = await shelf.ports.images.job(shelf.image.id)
    objects = dict(shelf.blobs.objects)
    shelf.blobs.objects.clear()

    for path in (link(shelf), f"{shelf.path}/content", f"{shelf.path}/original"):
        response = await shelf.http.get(path)
        assert (response.status_code, response.headers["Cache-Control"]) == (404, "no-store")
        assert "upload it again under its key" in response.text

    shelf.blobs.objects.update(objects)
    assert (await shelf.http.get(link(shelf))).status_code == 200
    assert await shelf.ports.images.job(shelf.image.id) == row


@pytest.mark.slow
async def test_store_that_loses_every_write_costs_one_render(shelf, monkeypatch):
    monkeypatch.setattr("gateway.images.repair_results.LONGEST_WAIT_SECONDS", 0.5)
    damage(shelf)
    shelf.blobs.put = AsyncMock()
    while shelf.renderer.calls < 2:
        await with_worker(shelf, shelf.http.get(link(shelf)))

    for path in (link(shelf), link(shelf), f"{shelf.path}/content"):
        assert slug(await with_worker(shelf, shelf.http.get(path))) == (503, "unavailable")
        await shelf.work()

    assert shelf.renderer.calls == 2
