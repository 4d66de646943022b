"""The first request for a path: its file is on its way to the store while a worker renders it, and may get lost."""

import asyncio
from contextlib import asynccontextmanager
from datetime import timedelta
from io import BytesIO
from itertools import count
from unittest.mock import AsyncMock, patch

import pytest
from PIL import Image

from common.adapters.rates import WindowRateLimiter
from common.domain.job import RetryPolicy
from common.domain.message import JobMessage
from common.domain.rendition import ImageStatus
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from common.usecases.jobs import process_job
from common.usecases.jobs.claim_job import JobSlots
from common.usecases.jobs.fetch_upload import FetchedFile
from common.usecases.sources import add_copy
from gateway.state import Gateway
from tests.support.disturbed import Down, Failing
from tests.support.gateway import running, unavailable
from tests.support.origins import FakeOrigin
from tests.support.polling import eventually
from tests.unit.test_gateway_copies import LABELS, label, labels, status
from tests.unit.test_gateway_sources import CAT, OLD, TellingRenderer, images, made, shop, shown


@asynccontextmanager
async def slow_store(world, error=None):
    """Originals are stored only after the block. With an `error`, the first one isn't."""
    put, may_store, errors = world.blobs.put, asyncio.Event(), [error] if error else []

    async def held_put(bucket, *arguments, **named):
        if bucket is Bucket.RAW:
            await may_store.wait()
            if errors:
                raise errors.pop()
        await put(bucket, *arguments, **named)

    world.blobs.put = held_put
    try:
        yield
    finally:
        may_store.set()


def jobs(world):
    return [row.job for row in world.images.rows.values() if not row.job.deleted]


def originals(world):
    return {key: content for (bucket, key), content in world.blobs.objects.items() if bucket is Bucket.RAW}


async def until(world, *statuses):
    async def has_them():
        return tuple(job.status for job in jobs(world)) == statuses

    await eventually(has_them, f"rows that are {statuses}")


async def close(world):
    await world.app.state.gateway.sources.close()


@pytest.mark.parametrize("query", ["w=32", "w=32&auto=format"])
async def test_picture_is_sent_before_its_original_is_stored_and_completed_only_after(query):
    async with shop() as world:
        world.ports.renditions.add_rendition = unavailable
        async with slow_store(world):
            assert await shown(world, f"{CAT}?{query}") == made(OLD, "resize:32")
            assert [job.status for job in jobs(world)] == [ImageStatus.COMPLETED, ImageStatus.PROCESSING]
        await until(world, ImageStatus.COMPLETED, ImageStatus.COMPLETED)

        key = jobs(world)[0].upload.raw_key
        assert (originals(world), await world.handover.get(key)) == ({key: OLD}, None)
        assert (Bucket.RAW, key) in world.blobs.unsynced


async def test_webp_is_stored_first_because_gateways_read_it_to_choose_a_format():
    async with shop() as world:
        Image.new("RGB", (64, 48)).save(photo := BytesIO(), "WEBP")
        world.origin.files["cat.jpg"] = photo.getvalue()
        world.ports.renditions.add_rendition = unavailable
        with patch.object(world.handover, "put", wraps=world.handover.put) as put:
            assert await shown(world, f"{CAT}?w=32&auto=format") == made(photo.getvalue(), "resize:32|format:jpeg")
        assert photo.getvalue() not in [call.args[1] for call in put.call_args_list]

        world.blobs.objects.clear()
        del world.ports.renditions.add_rendition
        assert await shown(world, f"{CAT}?w=16&auto=format") == made(photo.getvalue(), "resize:16|format:jpeg")


@pytest.mark.parametrize(("limit", "value"), [("MAX_UNSTORED_FILES", 1), ("MAX_UNSTORED_BYTES", len(OLD) + 1)])
async def test_beyond_the_bound_a_file_is_stored_before_its_row(monkeypatch, limit, value):
    monkeypatch.setattr(add_copy, limit, value)
    async with shop() as world:
        world.origin.files["dog.jpg"] = OLD
        async with slow_store(world):
            await shown(world)
            second = asyncio.create_task(shown(world, "/s/shop/dog.jpg?w=32"))

            async def is_being_stored():
                return world.app.state.gateway.limits.transfers.running == 2

            await eventually(is_being_stored, "the second put")
            assert len(await images(world)) == 1
        assert await second == made(OLD, "resize:32")


async def test_the_fetch_is_paid_before_its_size_and_each_once():
    async with shop() as world:
        world.ports.budgets["shop"] = WindowRateLimiter(3, 60)
        world.origin.files["dog.jpg"] = OLD
        assert [await status(world), await status(world, "/s/shop/dog.jpg?w=32")] == [200, 429]
        assert len(await images(world)) == 2


async def test_failed_store_withdraws_the_copy_and_the_next_file_is_stored_first():
    async with shop() as world:
        async with slow_store(world, Unavailable("object store", "it is full")):
            await shown(world)
        await until(world)

        with patch.object(world.handover, "put", AsyncMock(return_value=False)) as put:
            assert await shown(world) == made(OLD, "resize:32")
        assert OLD not in [call.args[1] for call in put.call_args_list]
        assert not world.queue.dead_letters


async def test_stopping_gateway_stores_what_waits():
    async with shop() as world:
        async with slow_store(world):
            await shown(world)
        await close(world)
        assert list(originals(world).values()) == [OLD]


async def test_stopping_gateway_withdraws_what_it_cannot_store(monkeypatch):
    monkeypatch.setattr(add_copy, "CLOSE_SECONDS", 0.05)
    async with shop() as world, slow_store(world):
        await shown(world)
        await close(world)
        await until(world)


async def test_copy_that_is_deleted_before_it_is_stored_leaves_no_object():
    async with shop() as world:
        async with slow_store(world):
            await shown(world)
            await world.get("/api/v1/images/{}", (await images(world))[0]["id"], "DELETE")
        await close(world)
        assert originals(world) == {}


@pytest.mark.parametrize("is_labelled", [False, True])
@pytest.mark.parametrize("left", [None, OLD[:100]], ids=["missing", "cut"])
async def test_copy_that_has_lost_its_file_is_fetched_again_by_the_same_request(left, is_labelled):
    async with shop() as world:
        await shown(world)
        await until(world, ImageStatus.COMPLETED, ImageStatus.COMPLETED)
        if is_labelled:
            await label(world)
        key = Bucket.RAW, jobs(world)[0].upload.raw_key
        del world.blobs.objects[key]
        world.blobs.objects |= {key: left} if left else {}

        assert await shown(world, f"{CAT}?w=16") == made(OLD, "resize:16")

        assert (world.origin.opened, list(world.queue.dead_letters)) == (["cat.jpg"] * 2, [])
        assert originals(world)[jobs(world)[0].upload.raw_key] == OLD
        assert not [job for job in jobs(world) if job.failure]
        assert (await labels(world) == [LABELS]) is is_labelled


async def test_watermark_that_has_lost_its_file_is_fetched_again():
    async with shop(defaults="mark=logo.jpg") as world:
        world.origin.files["logo.jpg"] = OLD
        await shown(world)
        (logo,) = [job for job in jobs(world) if job.upload.key == "shop/logo.jpg"]
        del world.blobs.objects[Bucket.RAW, logo.upload.raw_key]

        assert await status(world, f"{CAT}?w=16") == 200


async def test_size_that_an_earlier_worker_has_failed_is_made_again_and_files_are_then_stored_first(monkeypatch):
    monkeypatch.setattr(process_job, "_drop_copy", AsyncMock(return_value=False))
    async with shop() as world:
        world.origin.files["dog.jpg"] = OLD

        async def stored_only(ports, upload, *_, **__):
            return FetchedFile(await ports.blobs.read(Bucket.RAW, upload.raw_key, upload.size_bytes))

        monkeypatch.setattr("common.usecases.jobs.attempt_job.fetch_upload", stored_only)
        async with slow_store(world):
            request = asyncio.create_task(shown(world))
            await until(world, ImageStatus.COMPLETED, ImageStatus.FAILED)

        assert await request == made(OLD, "resize:32")
        await until(world, ImageStatus.COMPLETED, ImageStatus.COMPLETED)
        assert world.origin.opened == ["cat.jpg"]
        with patch.object(world.handover, "put", AsyncMock(return_value=False)) as put:
            await shown(world, "/s/shop/dog.jpg?w=32")
        assert OLD not in [call.args[1] for call in put.call_args_list]


@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("ending", [Failing, Down])
@pytest.mark.parametrize("is_handed", [True, False])
async def test_gateway_that_fails_at_any_call_leaves_no_copy_without_its_file(monkeypatch, is_handed, ending, after):
    """With `Down`, nothing that the gateway does afterwards takes effect, as if it were killed."""
    monkeypatch.setattr("common.usecases.links.find_picture.LONGEST_WAIT_SECONDS", 0.02)
    monkeypatch.setattr(add_copy, "MAX_UNSTORED_FILES", int(is_handed))
    policy = process_job.ProcessPolicy(lease=timedelta(minutes=1), retry=RetryPolicy(), stale_after=timedelta(minutes=10))
    swept = set()
    for call in count(1):
        async with running(sources={"shop": {"origin": "http://127.0.0.1:9/", "public": True}}) as world:
            world.ports.origins["shop"], world.ports.budgets["shop"] = FakeOrigin({"cat.jpg": OLD}), WindowRateLimiter(600, 60)
            disturbed = ending(world.ports, call, after=after)
            world.app.state.gateway = Gateway(world.settings, disturbed.ports)
            await status(world)
            await close(world)
            for job in jobs(world):
                if not job.is_finished:
                    await process_job.process_job(
                        world.ports, TellingRenderer(), policy, JobMessage(image_id=job.id, request_id="1"), JobSlots(1)
                    )

            assert all(job.status is ImageStatus.COMPLETED and originals(world)[job.upload.raw_key] == OLD for job in jobs(world))
            assert not world.queue.dead_letters
            if disturbed.at is None:
                break
            swept.add(disturbed.at)
    assert swept >= {"images.add_copy", "blobs.put", "queue.publish"}
