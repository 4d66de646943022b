"""What a whole worker does with its messages, claims and memory, by a virtual clock."""

import asyncio
import gc
from contextlib import asynccontextmanager
from dataclasses import replace
from unittest.mock import patch

import pytest

from common.adapters.memory import MemoryDelivery
from common.config.settings import load
from common.domain.images.rendition import ImageStatus
from common.errors import Unavailable
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.world import World
from worker.app import run_worker

SHUTDOWN_SECONDS = 2
DATABASE_DOWN = Unavailable("database", "cut off")


@asynccontextmanager
async def working(world):
    """Runs a worker with one process, and stops it after the block."""
    stop = asyncio.Event()
    settings = load(worker_processes=1, shutdown_seconds=SHUTDOWN_SECONDS)
    worker = asyncio.create_task(run_worker(settings, world.ports, world.renderer, stop, with_health=False))
    await asyncio.sleep(0.1)
    try:
        yield
    finally:
        stop.set()
        await worker


def slowed(owner, name, seconds):
    method = getattr(owner, name)

    async def call(*arguments, **options):
        await asyncio.sleep(seconds)
        return await method(*arguments, **options)

    return patch.object(owner, name, call)


def job_of(world, image):
    return world.images.rows[image.id].job


@in_virtual_time
async def test_a_job_that_has_a_process_keeps_its_message_until_it_ends(tmp_path):
    world = World(tmp_path)
    with slowed(world.renderer, "render", 1), patch.object(MemoryDelivery, "ack") as ack:
        async with working(world):
            for ended in range(3):
                await world.submit()
                await asyncio.sleep(0.5)
                assert ack.call_count == ended

                await asyncio.sleep(1)
                assert ack.call_count == ended + 1


@in_virtual_time
async def test_a_job_that_is_claimed_ahead_acknowledges_its_message_at_once_and_only_then(tmp_path):
    world = World(tmp_path)
    with slowed(world.ports.jobs, "complete", 1), patch.object(MemoryDelivery, "ack") as ack:
        async with working(world):
            for _ in range(2):
                await world.submit()
                await asyncio.sleep(0.2)
            assert ack.call_count == 1

            await asyncio.sleep(2)
            assert ack.call_count == 2


@in_virtual_time
async def test_a_worker_waits_for_the_database_to_record_an_outage(tmp_path):
    world = World(tmp_path)
    async with working(world):
        with patch.object(world.ports.jobs, "complete", side_effect=DATABASE_DOWN):
            with patch.object(world.ports.jobs, "requeue", side_effect=DATABASE_DOWN):
                image = await world.submit()
                await asyncio.sleep(3.5)
            await asyncio.sleep(1)

            assert job_of(world, image).rendition.status is ImageStatus.QUEUED


@in_virtual_time
async def test_a_message_is_requeued_if_the_end_of_its_attempt_cannot_be_stored(tmp_path):
    world = World(tmp_path)
    with (
        patch.object(world.ports.jobs, "complete", side_effect=DATABASE_DOWN),
        patch.object(world.ports.jobs, "requeue", side_effect=DATABASE_DOWN),
        patch.object(MemoryDelivery, "requeue") as requeue,
    ):
        async with working(world):
            await world.submit()
            await asyncio.sleep(load().lease_seconds + 5)

            assert requeue.call_count == 1


@in_virtual_time
async def test_a_job_whose_file_arrives_after_the_stop_does_not_wait_for_a_process(tmp_path):
    world = World(tmp_path)
    with slowed(world.blobs, "read", 0.2), slowed(world.renderer, "render", 0.02):
        async with working(world):
            for _ in range(15):  # the worker learns to claim ahead
                await world.submit()
            await asyncio.sleep(5)
            images = [await world.submit() for _ in range(2)]
            await asyncio.sleep(0.1)
            assert [job_of(world, image).rendition.status for image in images] == [ImageStatus.PROCESSING] * 2

    assert {job_of(world, image).rendition.status for image in images} == {ImageStatus.COMPLETED, ImageStatus.QUEUED}


@in_virtual_time
async def test_a_stop_does_not_wait_for_a_chore(tmp_path):
    world = World(tmp_path)
    with slowed(world.ports.remakes, "retired_for", 20):
        async with working(world):
            stopped_at = now()

    assert now() - stopped_at < 1


@in_virtual_time
async def test_a_stop_cancels_a_result_that_is_stored_while_the_next_is_rendered(tmp_path):
    world = World(tmp_path)
    with slowed(world.renderer, "render", 5), slowed(world.blobs, "put", 20):
        async with working(world):
            await world.submit(replace(world.upload, further=("resize:100",)))
            await asyncio.sleep(6)
            stopped_at = now()

    assert now() - stopped_at < SHUTDOWN_SECONDS + 1
    assert [row.job.rendition.status for row in world.images.rows.values()] == [ImageStatus.QUEUED] * 2


@pytest.mark.slow
@in_virtual_time
async def test_an_original_is_freed_while_its_result_waits_for_the_store(tmp_path):
    world = World(tmp_path)
    freed = []

    class Original(bytes):
        def __del__(self):
            freed.append(True)

    async def read(*_):
        return Original(world.upload.path.read_bytes())

    with patch.object(world.blobs, "read", read), slowed(world.blobs, "put", 1):
        async with working(world):
            image = await world.submit()
            await asyncio.sleep(0.5)
            gc.collect()

            assert world.renderer.calls == 1
            assert job_of(world, image).rendition.status is ImageStatus.PROCESSING
            assert freed == [True]
