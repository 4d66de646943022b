"""New links wait in the gateway while the workers have enough to do."""

import asyncio
from contextlib import asynccontextmanager, suppress
from itertools import count
from unittest.mock import AsyncMock, Mock, patch

import pytest

from gateway.admission.work_bound import BURST_SECONDS, MIN_SECONDS
from tests.support.api.gateway import running, unavailable
from tests.support.api.links import render, signed
from tests.support.virtual_time import in_virtual_time, now


@asynccontextmanager
async def visiting(render_seconds):
    """Yields the gateway, and a function that follows a new link.

    A worker renders the oldest job.
    """
    async with running(worker_processes=1, max_renditions=1000) as world:
        image_id = await world.completed()
        widths = count(1)

        async def work():
            while True:
                await asyncio.sleep(render_seconds)
                if job := next(
                    (row.job for row in world.images.rows.values() if not row.job.rendition.status.is_final), None
                ):
                    await render(world, image_id, job.rendition.processing)

        async def visit(timeout_seconds):
            with suppress(TimeoutError):
                asking = world.http.get(signed(image_id, f"resize:{next(widths)}"))
                return (await asyncio.wait_for(asking, timeout_seconds)).status_code

        worker = asyncio.create_task(work())
        yield world, visit
        worker.cancel()


async def arrivals(visit, visitors, per_second, timeout_seconds=5):
    visits = []
    for _ in range(visitors):
        visits.append(asyncio.create_task(visit(timeout_seconds)))
        await asyncio.sleep(1 / per_second)
    return await asyncio.gather(*visits)


@in_virtual_time
async def test_a_burst_of_links_becomes_jobs_but_not_those_whose_visitors_leave_the_queue():
    async with visiting(render_seconds=1000) as (world, visit):
        await arrivals(visit, 50, per_second=20)
        await asyncio.sleep(60)

        assert len(world.images.rows) - 1 == BURST_SECONDS / MIN_SECONDS
        assert world.app.state.gateway.limits.new_links.running == 0


@pytest.mark.slow
@in_virtual_time
async def test_an_overload_serves_new_visitors_and_makes_few_pictures_for_those_who_left():
    async with visiting(render_seconds=0.5) as (world, visit):
        statuses = await arrivals(visit, 200, per_second=4)

        assert statuses.count(200) >= 90
        assert len(world.images.rows) < statuses.count(200) + 10


@pytest.mark.slow
@pytest.mark.parametrize("silent", ["notifier", "broker"])
@in_virtual_time
async def test_a_silent_service_sheds_no_link_that_the_workers_have_time_for(silent):
    async with visiting(render_seconds=0.05) as (world, visit):
        if silent == "notifier":
            world.notifier.notify = AsyncMock()
        else:
            world.queue.publish = lambda *_: asyncio.sleep(60)

        with patch("common.runtime.cache.time", Mock(monotonic=now)):
            assert set(await arrivals(visit, 150, per_second=10, timeout_seconds=8)) == {200}


@in_virtual_time
async def test_without_the_broker_a_pages_jobs_are_there_for_the_workers_next_polls():
    async with visiting(render_seconds=1000) as (world, visit):
        world.queue.publish = unavailable

        await arrivals(visit, 60, per_second=100, timeout_seconds=2)

        assert len(world.images.rows) - 1 == 60
