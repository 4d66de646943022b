"""A worker reads the originals of further pictures while it renders one."""

import asyncio
from types import SimpleNamespace

from common.ports.render_calls import MAX_CALLS_PER_PROCESS
from tests.support.by_path.sources import CAT, flush, shop, shown
from tests.support.polling import eventually
from worker.renders import serve_call


async def test_reads_from_a_far_store_overlap_up_to_a_bound(monkeypatch):
    async with shop({"worker_processes": 6}) as world:  # so that the gateway sends the whole page
        await shown(world)
        await flush(world)
        # The second size is fetched in 50 seconds, and rendered in one.
        times = iter([0, 50, 50, 51])
        monkeypatch.setattr(serve_call, "time", SimpleNamespace(monotonic=lambda: next(times, 51)))
        await shown(world, f"{CAT}?w=31")
        reads = []
        go = asyncio.Event()
        read = world.blobs.read

        async def held_read(*arguments):
            reads.append(arguments)
            await go.wait()
            return await read(*arguments)

        async def all_wait():
            return await world.ports.renders.waiting() == 12

        world.blobs.read = held_read
        page = asyncio.gather(*(shown(world, f"{CAT}?w={width}") for width in range(10, 22)))
        await eventually(all_wait, "the page to reach the worker")
        assert len(reads) == MAX_CALLS_PER_PROCESS + 1
        go.set()
        await page
