"""A large library is swept less often, and no other chore waits for the sweep."""

import asyncio
from datetime import timedelta
from unittest.mock import AsyncMock, patch

import pytest

from common.config.settings import load
from common.domain.ids import uuid7
from common.ports.blob_store import Bucket
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import World
from worker.app import run_worker, upkeep_policy
from worker.upkeep.do_chores import sweep_if_due


@pytest.mark.parametrize(
    ("rows", "settings", "sweeps"), [(10**6, {}, 2), (1000, {}, 24), (10**6, {"sweep_interval_seconds": 3600}, 24)]
)
async def test_sweeps_in_a_day(tmp_path, rows, settings, sweeps):
    world = World(tmp_path)
    policy = upkeep_policy(load(**settings))
    world.images.estimated_rows = AsyncMock(return_value=rows)
    with patch.object(world.ports.upkeep, "scan", return_value=[]) as scan:
        for _ in range(48):
            await sweep_if_due(world.ports, policy, AsyncMock())
            world.let_pass(timedelta(minutes=30))

    assert scan.call_count == sweeps


@in_virtual_time
async def test_the_trash_is_emptied_during_the_sweeps_grace(tmp_path):
    world = World(tmp_path)
    stop = asyncio.Event()
    stray = Bucket.RAW, str(uuid7())
    world.blobs.objects[stray] = b"stray"
    working = asyncio.create_task(run_worker(load(), world.ports, world.renderer, stop, with_health=False))
    await asyncio.sleep(1)
    with patch("worker.upkeep.do_chores.empty_trash") as empty_trash:
        world.let_pass(timedelta(minutes=11))
        await asyncio.sleep(60)
    stop.set()
    await working

    assert (empty_trash.call_count, stray in world.blobs.objects) == (1, True)
