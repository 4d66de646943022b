"""What a worker reports, and that it doesn't depend on its reports."""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from common.config.settings import load
from tests.support.by_path.sources import CAT, shop, shown
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.spies import first_arguments, spy_on
from tests.support.worlds.world import World
from worker.app import run_worker


async def work_for(world, seconds):
    stop = asyncio.Event()
    asyncio.get_running_loop().call_later(seconds, stop.set)
    await run_worker(load(worker_processes=2), world.ports, world.renderer, stop, with_health=False)


@in_virtual_time
async def test_reports_follow_a_render_and_end_with_the_stop(tmp_path):
    world = World(tmp_path)
    world.renderer.meanwhile = lambda: asyncio.sleep(12)
    saving = spy_on(world.images, "save_report")
    await world.submit()

    await work_for(world, 27)

    reports = first_arguments(saving)
    assert [each.busy for each in reports] == [0, 0.5, 0.5, 0.35, 0.1, 0, 0]
    assert [each.completed for each in reports] == [0, 0, 0, 1, 1, 1, 1]
    assert [each.has_stopped for each in reports] == [False] * 6 + [True]


async def hang(_):
    try:
        await asyncio.sleep(3600)
    finally:
        await asyncio.sleep(2)  # as closing a silent connection does


@pytest.mark.parametrize("fault", [hang, RuntimeError("no such table")])
@in_virtual_time
async def test_a_faulty_report_delays_neither_jobs_nor_the_stop(tmp_path, fault):
    world = World(tmp_path)
    world.ports.reports.save_report = saving = AsyncMock(side_effect=fault)
    await world.submit()

    await work_for(world, 27)

    assert saving.call_args.args[0].completed == 1
    assert saving.call_count > 2
    assert now() < 28.5


async def test_a_variant_counts_once_and_not_as_a_job():
    async with shop() as world:
        for width in (10, 20, 20):
            await shown(world, f"{CAT}?w={width}")

        assert (world.tally.variants, world.tally.completed) == (2, 0)


@in_virtual_time
async def test_a_worker_reports_its_jobs_until_they_end(tmp_path):
    world = World(tmp_path)
    stop = asyncio.Event()
    world.renderer.meanwhile = lambda: asyncio.sleep(8)
    saving = spy_on(world.images, "save_report")
    image = await world.submit(replace(world.upload, further=("flip",)))
    working = asyncio.create_task(
        run_worker(load(worker_processes=1), world.ports, world.renderer, stop, with_health=False)
    )
    await asyncio.sleep(30)
    stop.set()
    await working

    reports = first_arguments(saving)
    assert sorted(reports[1].claims.split()) == sorted(f"{each.id}/1" for each in image.renditions)
    assert reports[-1].claims == ""
