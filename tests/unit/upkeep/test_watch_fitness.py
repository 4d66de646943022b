"""When a worker leaves jobs and gateways' calls to others."""

import asyncio
import errno
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import AsyncMock, Mock, patch

import pytest
from prometheus_client import REGISTRY

from common.config.settings import Settings, load
from common.domain.images.rendition import ImageStatus
from common.errors import Unavailable
from tests.support.rows.reports import a_report
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.spies import spy_on
from tests.support.worlds.world import World
from worker.app import run_worker

REFUSED = Unavailable("object store", "refused")


@asynccontextmanager
async def worker_in(world):
    """Yields a running worker's health, and its own way to the store."""
    stop = asyncio.Event()
    blobs = type(world.ports.blobs)()
    blobs.head = AsyncMock(wraps=blobs.head)
    ports = replace(world.ports, blobs=blobs, renders=AsyncMock(waiting=AsyncMock(return_value=0)))
    working = asyncio.create_task(run_worker(load(worker_processes=1), ports, world.renderer, stop, with_health=False))
    await asyncio.sleep(2)
    try:
        yield ports.renders.serve.call_args.args[3], blobs.head
    finally:
        stop.set()
        await working


@in_virtual_time
async def test_a_sick_worker_defers_only_to_a_healthy_one(tmp_path):
    world = World(tmp_path)
    async with worker_in(world) as (first, first_store), worker_in(world) as (second, second_store):
        assert not await first.should_release(REFUSED)  # one object's fault
        assert not await first.should_release(Unavailable("workers", "an unknown step"))
        first_store.side_effect = REFUSED
        assert await first.should_release(REFUSED)

        second_store.side_effect = REFUSED
        assert not await second.should_release(REFUSED)
        await asyncio.sleep(1.5)
        assert (first.defers_to_peers, second.defers_to_peers) == (False, False)


@in_virtual_time
async def test_a_silent_store_is_noticed_without_a_call_and_so_is_its_return(tmp_path):
    async def hang(*_):
        await asyncio.Event().wait()

    world = World(tmp_path)
    async with worker_in(world) as (health, store):
        store.side_effect, began = hang, now()
        assert (await health.should_release(REFUSED), now()) == (False, began)  # the only worker delays no reply
        async with worker_in(world):
            await asyncio.sleep(10)
            assert health.defers_to_peers
            store.side_effect = None
            await asyncio.sleep(7)
            assert not health.defers_to_peers


FAULTS = {
    "password": ("can't reach the object store", lambda world: patch.object(world.blobs, "head", side_effect=REFUSED)),
    "slow": (
        "can't reach the object store",
        lambda world: patch.object(world.blobs, "head", lambda *_: asyncio.sleep(6)),
    ),
    "full": ("can't write its temporary folder", lambda _: patch("shutil.disk_usage", return_value=Mock(free=1 << 20))),
    "read-only": (
        "can't write its temporary folder",
        lambda _: patch("tempfile.TemporaryFile", side_effect=OSError(errno.EROFS, "")),
    ),
}


@asynccontextmanager
async def working(world, *peers):
    """Runs a worker, and yields a function that returns its last report."""
    for peer in peers:
        await world.ports.reports.save_report(peer)
    saving = spy_on(world.images, "save_report")
    stop = asyncio.Event()
    task = asyncio.create_task(
        run_worker(load(worker_processes=1), world.ports, world.renderer, stop, with_health=False)
    )
    try:
        yield lambda: saving.call_args.args[0]
    finally:
        stop.set()
        await task


async def attempts_at(world, count, seconds):
    """Uploads images, and returns the number of attempts at them after that time."""
    images = [await world.submit() for _ in range(count)]
    await asyncio.sleep(seconds)
    return sum(world.images.rows[image.id].job.rendition.attempts for image in images)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["password", "full", "read-only"])
@in_virtual_time
async def test_an_unfit_worker_leaves_jobs_to_a_fit_one_until_it_recovers(tmp_path, fault):
    world = World(tmp_path)
    (phrase, cause) = FAULTS[fault]
    async with working(world, a_report()) as last_report:
        for _ in range(5):  # more often than it may hold messages
            with cause(world):
                await asyncio.sleep(6 if world.renderer.calls else 0)
                assert (await attempts_at(world, 4, 8), await world.waiting()) == (0, 4)
                report = last_report()
                assert (report.fault, report.reaches_store) == (phrase, fault != "password")
                assert REGISTRY.get_sample_value("image_processor_worker_unfit") == 1
            await asyncio.sleep(2)
            assert {row.job.rendition.status for row in world.images.rows.values()} == {ImageStatus.COMPLETED}
            assert REGISTRY.get_sample_value("image_processor_worker_unfit") == 0


@in_virtual_time
async def test_a_worker_that_defers_to_peers_sends_messages_for_due_jobs(tmp_path):
    world = World(tmp_path)
    with patch.object(world.blobs, "head", side_effect=REFUSED):
        async with working(world, a_report()):
            await asyncio.sleep(10)
            await world.image_in(ImageStatus.UPLOADED)
            before = await world.waiting()
            world.let_pass(timedelta(minutes=1))
            await world.images.save_report(a_report())
            await asyncio.sleep(3)
            assert await world.waiting() == before + 1


@pytest.mark.parametrize("fault", ["slow", "full"])
@pytest.mark.parametrize("is_one_process", [False, True])
@in_virtual_time
async def test_without_a_fit_peer_jobs_that_succeed_run_at_full_speed(tmp_path, fault, is_one_process):
    world = World(tmp_path)
    (phrase, cause) = FAULTS[fault]
    unfit = [a_report(fault=phrase), a_report(reaches_store=False), a_report(has_stopped=True)]
    with cause(world), patch.object(Settings, "is_one_process", property(lambda _: is_one_process)):
        async with working(world, *([a_report()] if is_one_process else unfit)) as last_report:
            await asyncio.sleep(7)
            assert last_report().fault == phrase
            assert await attempts_at(world, 20, 0.5) == 20


@pytest.mark.slow
@in_virtual_time
async def test_refused_writes_slow_a_lone_worker_and_jobs_resume_only_after_them(tmp_path, monkeypatch):
    monkeypatch.setattr("worker.jobs.resume_jobs.Recovery.resume_after_outage", resume := AsyncMock())
    world = World(tmp_path)
    for _ in range(100):
        await world.submit()
    async with working(world) as last_report:
        with patch.object(world.blobs, "put", side_effect=REFUSED):
            await asyncio.sleep(2)
            before = world.renderer.calls
            resume.await_count = 0
            await asyncio.sleep(10)
            assert 5 <= world.renderer.calls - before <= 22  # two a second: it claims one while it stores another
            assert (last_report().fault, resume.await_count) == ("can't write to the object store", 0)
        await asyncio.sleep(7)
        assert resume.await_count
        assert b"probe" not in world.blobs.objects.values()

        with patch.object(world.blobs, "put") as put:
            await asyncio.sleep(20)
        put.assert_not_called()
