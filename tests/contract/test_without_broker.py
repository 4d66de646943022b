"""A worker that can't receive messages claims its jobs from the rows, on both databases."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock, Mock

import pytest

from common.adapters.memory import MemoryQueue
from common.config.settings import load
from common.domain.images.rendition import ImageStatus
from common.errors import Unavailable
from tests.support.polling import eventually
from tests.support.rows.builders import cause
from tests.support.worlds.remakes import Library
from tests.support.worlds.world import LEASE
from worker.app import run_worker

pytestmark = pytest.mark.parametrize(
    "images", ["sqlite", pytest.param("postgres", marks=pytest.mark.slow)], indirect=True
)
AT_ONCE = timedelta(0)


@pytest.fixture
def world(images, tmp_path, monkeypatch):
    monkeypatch.setattr("worker.consume.CONNECT_SECONDS", 0)
    monkeypatch.setattr("worker.jobs.dispatch_due.HOLD", timedelta(seconds=0.2))
    return Library(tmp_path, images)


@asynccontextmanager
async def working_without_broker(world):
    refuse = AsyncMock(side_effect=Unavailable("queue", "refused"))
    stop = asyncio.Event()
    broker = Mock(
        is_receiving=False, deliveries=MemoryQueue().deliveries, publish=refuse, publish_dead=refuse, depths=refuse
    )
    world.ports = replace(world.ports, queue=broker, messages=broker, gauge=broker, dead_letters=broker)
    settings = load(worker_processes=1, dispatch_interval_seconds=0.1)
    working = asyncio.create_task(run_worker(settings, world.ports, world.renderer, stop, with_health=False))
    try:
        yield
    finally:
        stop.set()
        await working


async def completion_of(world, *images):
    async def are_completed():
        jobs = [
            row.job for row in await world.images.scan(None, 100) if row.original.id in {each.id for each in images}
        ]
        return all(job.rendition.status is ImageStatus.COMPLETED and not job.rendition.remake for job in jobs)

    await eventually(are_completed, "the jobs to complete")


async def test_every_kind_of_waiting_job_completes(world):
    with_two = replace(world.upload, further=("resize:20",))
    remade = await world.submit(with_two)
    await world.work()
    queued, retried, abandoned = [await world.submit(with_two) for _ in range(3)]
    await world.images.requeue(
        retried.id, (await world.images.claim(retried.id, LEASE)).fence, AT_ONCE, cause("An outage."), outage=True
    )
    await world.images.claim(abandoned.id, AT_ONCE)

    async with working_without_broker(world):
        await world.remake(await world.images.get(remade.id), "resize:20", "resize:30")
        await completion_of(world, queued, retried, abandoned, remade, await world.submit(with_two))

    assert world.renderer.calls == 5 * 2 + 1


async def test_a_quarantined_job_and_a_dead_letter_stay_due_and_delay_no_other_job(world):
    deadly = await world.submit()
    bad = await world.submit(world.upload_of(b"bad"))
    for _ in range(2):
        await world.images.claim(deadly.id, AT_ONCE)

    async with working_without_broker(world):
        await completion_of(world, await world.submit())

    await world.images.make_all_due()
    due = {job.id: (job.rendition.status, job.rendition.attempts) for job in await world.images.take_due(10, LEASE)}
    assert due == {deadly.id: (ImageStatus.QUEUED, 2), bad.id: (ImageStatus.FAILED, 1)}
