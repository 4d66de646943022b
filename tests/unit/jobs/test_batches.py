"""When a worker claims and completes jobs together."""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest

from common.config.settings import load
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage
from common.domain.processings.processing import parse
from tests.support.rows.image_stores import RESULT
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.job_runner import new_claimer
from tests.support.worlds.world import ALICE, LEASE, World, submitted
from worker.app import run_worker
from worker.jobs.completions import Completions
from worker.jobs.held_jobs import HeldJobs


@asynccontextmanager
async def working(folder, *, waited_seconds=10, render_seconds=0.01, content=lambda number: b"picture"):
    """Runs a worker on 40 small pictures.

    Yields the world and a spy of the job store.
    """
    world = World(folder)
    stop = asyncio.Event()
    world.renderer.meanwhile = lambda: asyncio.sleep(render_seconds)
    for number in range(40):
        await submitted(
            world.ports, ALICE, world.upload_of(content(number), width=320, height=240, processing=parse("flip"))
        )
    world.let_pass(timedelta(seconds=waited_seconds))
    ports = replace(world.ports, jobs=Mock(wraps=world.ports.jobs))
    worker = asyncio.create_task(run_worker(load(worker_processes=1), ports, world.renderer, stop, with_health=False))
    try:
        yield world, ports.jobs
    finally:
        stop.set()
        await worker


def statuses(world):
    return [row.job.rendition.status for row in world.images.rows.values()]


@in_virtual_time
async def test_a_backlog_takes_few_statements_and_leaves_no_message(tmp_path):
    async with working(tmp_path) as (world, store):
        await asyncio.sleep(0.45)

        assert statuses(world) == ["completed"] * 40
        assert store.claim_batch.call_count <= 13
        assert store.complete.call_count + store.complete_batch.call_count <= 13
        await world.submit()
        await asyncio.sleep(0.011)
        assert statuses(world)[-1] == "completed"


@pytest.mark.parametrize(("waited_seconds", "render_seconds"), [(0, 0.01), (10, 0.06), (10, 1)])
@in_virtual_time
async def test_new_jobs_and_slow_pictures_are_claimed_singly(tmp_path, waited_seconds, render_seconds):
    async with working(tmp_path, waited_seconds=waited_seconds, render_seconds=render_seconds) as (world, store):
        while set(statuses(world)) != {"completed"}:
            assert statuses(world).count("processing") <= 2
            await asyncio.sleep(max(0.03, render_seconds / 2))

        assert not store.complete_batch.called


@in_virtual_time
async def test_a_failure_holds_up_no_neighbour(tmp_path):
    async with working(tmp_path, content=lambda number: b"bad" if number % 2 else b"good") as (world, _):
        await asyncio.sleep(0.42)

        assert statuses(world) == ["completed", "failed"] * 20


@pytest.mark.parametrize("seconds", [0.115, 0.125, 0.135, 0.145])
@in_virtual_time
async def test_a_stopping_worker_completes_what_it_has_stored(tmp_path, seconds):
    async with working(tmp_path) as (world, store):
        await asyncio.sleep(seconds)

    assert store.complete_batch.called
    assert set(statuses(world)) == {"completed", "queued"}
    assert statuses(world).count("completed") == world.renderer.calls


@pytest.mark.parametrize(("waited_seconds", "seconds"), [(0.5, 0.05), (60, 0.1), (0, 0)])
@in_virtual_time
async def test_a_completion_waits_a_tenth_of_its_jobs_wait(tmp_path, waited_seconds, seconds):
    world = World(tmp_path)
    first = await world.submit()
    _ = await world.submit()
    world.now = first.created_at + timedelta(seconds=waited_seconds)
    jobs = await world.images.claim_batch(LEASE, max_seconds=60)
    began = now()

    assert await Completions(world.ports.jobs, jobs).complete(jobs[0], RESULT)
    assert now() - began == pytest.approx(seconds, abs=0.002)


@in_virtual_time
async def test_a_stalled_batch_takes_no_later_jobs_message(tmp_path, monkeypatch):
    """Another worker has received the messages of the batch's jobs."""
    monkeypatch.setattr(HeldJobs, "batch_seconds", 60)
    world = World(tmp_path)
    claimer = new_claimer(4)

    def claiming(image):
        return claimer.claiming(
            world.ports.jobs, JobMessage(job_id=image.id, request_id="", queue=Priority.HIGH), LEASE
        )

    first = await world.submit()
    _ = await world.submit()
    async with claiming(first) as stalled:
        await asyncio.sleep(1)
        async with claiming(await world.submit()) as later:
            assert (len(stalled), len(later)) == (2, 1)
