"""What a worker asks the database while it only waits.

`scripts/bench fleet` counts the same on the wire.
"""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from common.adapters.render_calls.worker_side import serve_queue
from common.adapters.sql.connections.database import Database
from common.adapters.sql.jobs.render_queue import SqlCallQueue
from common.config.settings import load
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import World
from worker.app import run_worker

SECONDS = 120


@pytest.mark.parametrize(("slow_jobs", "per_second"), [(0, 2.8), (1, 2.9), (10, 5.9)])
@in_virtual_time
async def test_a_waiting_worker_makes_few_queries(tmp_path, slow_jobs, per_second, monkeypatch):
    monkeypatch.setattr("random.uniform", lambda low, high: (low + high) / 2)  # or the count would vary with the pauses
    world = World(tmp_path)
    stop = asyncio.Event()
    world.renderer.meanwhile = stop.wait
    for _ in range(slow_jobs):
        await world.submit()
    database = Database("postgresql://localhost/unused", 1, 1)
    database.rows = AsyncMock(return_value=[])
    table = SqlCallQueue(database)
    renders = Mock(serve=lambda *how: serve_queue(table, world.ports.blobs, *how), waiting=AsyncMock(return_value=0))
    stores = {name: Mock(wraps=getattr(world.ports, name)) for name in (*world.images.ports, "webhooks", "events")}
    ports = replace(world.ports, renders=renders, **stores)
    spies = [*stores.values(), database.rows, renders.waiting]

    working = asyncio.create_task(run_worker(load(worker_processes=1), ports, world.renderer, stop, with_health=False))
    await asyncio.sleep(10)
    before = sum(len(spy.mock_calls) for spy in spies)
    await asyncio.sleep(SECONDS)
    queries = sum(len(spy.mock_calls) for spy in spies) - before
    stop.set()
    await working

    assert 1 < queries / SECONDS <= per_second
