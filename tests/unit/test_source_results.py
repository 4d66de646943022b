"""A source's size is sent before it is stored, and made again if the store has lost it."""

import asyncio
import hashlib
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest
from prometheus_client import REGISTRY

from common.domain.link import link_path
from common.domain.principal import Principal
from common.domain.rendition import ImageStatus
from common.ports.blob_store import Bucket
from common.usecases.images.delete_image import delete_image
from common.usecases.jobs.hand_over_result import take_result
from common.usecases.links import find_picture, read_result
from tests.support.polling import eventually
from tests.unit.test_gateway_sources import CAT, KEY, OLD, made, shop, shown, signed

URL, MADE = f"{CAT}?w=32", made(OLD, "resize:32")


@asynccontextmanager
async def holding(target, method, applies=lambda *_: True):
    """Calls wait until the block ends. Yields an event that the first one sets."""
    call, reached, released = getattr(target, method), asyncio.Event(), asyncio.Event()

    async def held(*arguments, **options):
        if applies(*arguments):
            reached.set()
            await released.wait()
        return await call(*arguments, **options)

    with patch.object(target, method, held):
        try:
            yield reached
        finally:
            released.set()


def holding_results(world):
    return holding(world.blobs, "put", lambda bucket, *_: bucket is Bucket.PROCESSED)


def sizes(world):
    return [row.job for row in world.images.rows.values() if not row.job.is_first and not row.job.deleted]


async def stored(world):
    async def completed():
        return [job for job in sizes(world) if job.status is ImageStatus.COMPLETED]

    return (await eventually(completed, "the size to be stored"))[-1]


def handovers(result):
    return REGISTRY.get_sample_value("image_processor_source_handovers_total", {"result": result})


async def test_a_size_is_sent_before_it_is_stored_with_the_same_headers():
    async with shop() as world:
        before = handovers("taken")
        async with holding_results(world):
            first = await asyncio.wait_for(world.http.get(URL), 15)
            assert [job.status for job in sizes(world)] == [ImageStatus.PROCESSING]
        job = await stored(world)
        later = await world.http.get(URL)

        assert first.content == later.content == world.blobs.objects[Bucket.PROCESSED, job.result.key] == MADE.encode()
        assert first.headers["ETag"] == f'"{hashlib.sha256(first.content).hexdigest()}"'
        varying = dict.fromkeys(("x-request-id", "last-modified"))
        assert dict(first.headers) | varying == dict(later.headers) | varying
        assert handovers("taken") == before + 1


async def test_taking_a_size_needs_no_query_and_no_read():
    async with shop() as world:
        async with holding(world.handover, "put", lambda key, *_: key.startswith("result:")) as rendered:
            asking = asyncio.create_task(shown(world))
            await rendered.wait()
            world.ports.renditions.rendition = world.ports.images.job = world.blobs.read = None
        assert await asking == MADE


async def test_a_further_size_of_a_new_copy_is_added_without_a_query(monkeypatch):
    monkeypatch.setattr(find_picture, "NEW_COPY_SECONDS", 3600)
    async with shop() as world:
        await shown(world)
        await stored(world)
        world.ports.renditions.rendition = world.ports.images.job = None
        assert await shown(world, signed(f"{CAT}?w=16")) == made(OLD, "resize:16")
        assert await shown(world, signed(URL)) == MADE
        assert len(sizes(world)) == 2


async def test_a_gateway_that_comes_after_the_notification_takes_the_size_too():
    async with shop() as world, holding_results(world):
        await shown(world)
        links = world.app.state.gateway.links
        for key in list(links._cache._entries):
            links._cache.discard(key)
        assert await asyncio.wait_for(shown(world), 15) == MADE


async def test_without_a_handover_the_request_waits_for_the_row():
    async with shop() as world:
        before = handovers("missed")
        with patch.object(world.handover, "put", return_value=False):
            async with holding_results(world) as rendered:
                asking = asyncio.create_task(shown(world))
                await rendered.wait()
            assert await asking == MADE
        assert handovers("missed") == before + 1


async def test_a_link_waits_until_the_size_is_stored_and_that_is_durable():
    async with shop() as world:
        with patch.object(world.blobs, "sync", wraps=world.blobs.sync) as sync:
            async with holding_results(world):
                await shown(world)
                asking = asyncio.create_task(world.http.get(link_path(KEY, sizes(world)[0].image_id, "resize:32")))

                async def waits():
                    return world.app.state.gateway.limits.waits.running

                await eventually(waits, "the link to wait")
                assert not asking.done()
            assert (await asking).text == MADE
        sync.assert_any_await(Bucket.PROCESSED, sizes(world)[0].result.key)


async def test_a_handed_size_of_a_deleted_image_is_not_taken():
    async with shop() as world, holding_results(world):
        await shown(world)
        (job,) = sizes(world)
        assert await take_result(world.ports, job.rendition)
        await delete_image(world.ports, Principal(subject="alice"), job.image_id)
        assert await take_result(world.ports, job.rendition) is None


@pytest.mark.parametrize("small_bytes", [1000, 0], ids=["in memory", "streamed"])
@pytest.mark.parametrize("left", [None, b"", MADE[:-1].encode(), bytes(len(MADE))], ids=["missing", "empty", "cut", "zeroed"])
async def test_a_lost_size_is_made_again_within_the_request(monkeypatch, small_bytes, left):
    monkeypatch.setattr(read_result, "SMALL_BYTES", small_bytes)
    async with shop() as world:
        with patch.object(world.handover, "put", return_value=False):
            await shown(world)
            lost, links = await stored(world), world.app.state.gateway.links
            for key in list(links._cache._entries):
                links._cache.discard(key)
            del world.blobs.objects[Bucket.PROCESSED, lost.result.key]
            if left is not None:
                world.blobs.objects[Bucket.PROCESSED, lost.result.key] = left

            assert await shown(world) == MADE
        assert [job.id == lost.id for job in sizes(world)] == [False]
        assert world.origin.opened == ["cat.jpg"]


async def test_a_store_that_loses_every_size_is_unavailable():
    async with shop() as world:
        put = world.blobs.put

        async def cut(bucket, key, content, *rest, **options):
            await put(bucket, key, content if bucket is Bucket.RAW else b"", *rest, **options)

        with patch.object(world.handover, "put", return_value=False), patch.object(world.blobs, "put", cut):
            assert (await world.http.get(URL)).status_code == 503
        assert len(world.images.rows) == 2
