"""New links wait in the gateway while the workers have enough to do."""

import asyncio
from contextlib import asynccontextmanager, suppress
from itertools import count

from gateway.limits import CALLS_PER_PROCESS, LINKS_OF_A_PAGE
from tests.support.gateway import running
from tests.support.links import render, signed
from tests.support.virtual_time import in_virtual_time


@asynccontextmanager
async def visiting(render_seconds):
    """Yields the gateway, and a function that follows a new link. A worker renders the oldest job."""
    async with running(worker_processes=1, max_renditions=1000) as world:
        image_id, widths = await world.completed(), count(1)

        async def work():
            while True:
                await asyncio.sleep(render_seconds)
                if job := next((row.job for row in world.images.rows.values() if not row.job.status.is_final), None):
                    await render(world, image_id, job.processing)

        async def visit(timeout_seconds):
            with suppress(TimeoutError):
                asking = world.http.get(signed(image_id, f"resize:{next(widths)}"))
                return (await asyncio.wait_for(asking, timeout_seconds)).status_code

        worker = asyncio.create_task(work())
        yield world, visit
        worker.cancel()


@in_virtual_time
async def test_a_pages_links_become_jobs_at_once_and_further_ones_only_if_their_visitors_stay():
    async with visiting(render_seconds=1000) as (world, visit):
        await asyncio.gather(*(visit(5) for _ in range(50)))
        await asyncio.sleep(60)

        assert len(world.images.rows) - 1 == LINKS_OF_A_PAGE + CALLS_PER_PROCESS
        assert world.app.state.gateway.limits.new_links.running == 0


@in_virtual_time
async def test_an_overload_serves_new_visitors_and_makes_few_pictures_for_those_who_left():
    async with visiting(render_seconds=0.5) as (world, visit):
        visits = []
        for _ in range(200):
            visits.append(asyncio.create_task(visit(5)))
            await asyncio.sleep(0.25)
        statuses = await asyncio.gather(*visits)

        assert statuses[100:].count(200) >= 45
        assert len(world.images.rows) < statuses.count(200) + LINKS_OF_A_PAGE
