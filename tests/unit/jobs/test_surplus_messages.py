"""The messages of deleted images don't pile up behind slow pictures."""

import asyncio
from pathlib import Path

import pytest

from common.config.settings import load
from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.message import JobMessage
from tests.support.polling import eventually
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.world import World
from worker.app import run_worker
from worker.jobs import next_claim


@pytest.mark.slow
@in_virtual_time
async def test_a_busy_worker_drops_them_and_leaves_enough_for_the_images_that_wait(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(next_claim, "MAX_JOBLESS_MESSAGES", 20)
    world = World(tmp_path)
    going_on = asyncio.Event()
    stop = asyncio.Event()
    world.renderer.meanwhile = going_on.wait
    for _ in range(30):
        await world.submit()
    for _ in range(500):
        await world.queue.publish(JobMessage(job_id=uuid7(), request_id="deleted"), Priority.LOW)

    async def are_few_left() -> bool:
        return sum((await world.queue.depths()).values()) <= 50

    async def are_all_completed() -> bool:
        return all(row.job.rendition.status is ImageStatus.COMPLETED for row in world.images.rows.values())

    settings = load(worker_processes=1, measure_interval_seconds=0.1, dispatch_interval_seconds=3600)
    working = asyncio.create_task(run_worker(settings, world.ports, world.renderer, stop, with_health=False))
    try:
        await eventually(are_few_left, "few messages")
        going_on.set()
        await eventually(are_all_completed, "all images, without further messages")
    finally:
        going_on.set()
        stop.set()
        await working
