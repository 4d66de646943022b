"""A worker that is told to stop does so in its time, whatever it is in the middle of."""

import asyncio
from datetime import timedelta
from pathlib import Path

from common.config.settings import load
from tests.support.worlds.world import World
from worker.app import open_renderer, run_worker


async def test_in_the_middle_of_a_sweep(tmp_path: Path) -> None:
    # given a database that takes its time for the next of very many rows
    world = World(tmp_path)
    in_the_middle = asyncio.Event()

    async def slow(*_: object) -> None:
        in_the_middle.set()
        await asyncio.sleep(timedelta(days=1).total_seconds())

    world.images.scan = slow  # type: ignore[method-assign, assignment]  # it never responds
    settings = load(worker_processes=1, dispatch_interval_seconds=0.1)
    stop = asyncio.Event()
    async with open_renderer(settings) as renderer:
        working = asyncio.create_task(run_worker(settings, world.ports, renderer, stop, with_health=False))
        async with asyncio.timeout(20):
            await in_the_middle.wait()

        stop.set()

        async with asyncio.timeout(20):
            await working
