"""Whole workers with a store that is far away, by a virtual clock."""

import asyncio
from collections import Counter
from contextlib import ExitStack, aclosing, asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest

from common.config.settings import load
from common.domain.accounts.principal import Principal
from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy, ImageStatus
from common.domain.processings.processing import parse
from common.errors import Unavailable
from gateway.images.add_rendition import add_rendition, further_rendition
from tests.support.virtual_time import in_virtual_time, now
from tests.support.worlds.fakes import FakeBlobStore, FakeRenderer
from tests.support.worlds.world import ALICE, LEASE, RENDITIONS, World
from worker.app import run_worker

FAR = 0.05
QUICK = 0.015
LARGE = 50_000_000
BOB = Principal(subject="bob", roles=ALICE.roles)


class FarStore(FakeBlobStore):
    def __init__(self, objects):
        super().__init__()
        self.objects = objects
        self.seconds = {"get": FAR, "put": FAR}
        self.running = Counter()
        self.most = Counter()

    async def _travel(self, call):
        self.running[call] += 1
        self.most |= self.running
        await asyncio.sleep(self.seconds[call])
        self.running[call] -= 1

    async def read(self, *arguments):
        await self._travel("get")
        return await super().read(*arguments)

    async def fetch(self, *arguments):
        await self._travel("get")
        return await super().fetch(*arguments)

    async def put(self, *arguments, **how):
        await self._travel("put")
        await super().put(*arguments, **how)


class TimedRenderer(FakeRenderer):
    """A picture's bytes say how many seconds it takes, which no estimate knows."""

    def __init__(self):
        super().__init__()
        self.begun = []
        self.result_bytes = 1000

    async def render(self, source, *arguments, **how):
        self.begun.append(seconds := float(source if isinstance(source, bytes) else source.read_bytes()))
        await asyncio.sleep(seconds)
        return replace(await super().render(source, *arguments), size_bytes=self.result_bytes)


class Fleet(World):
    is_receiving = True

    def __init__(self, folder):
        super().__init__(folder)
        self.receiving = asyncio.Lock()
        self.store = FarStore(self.blobs.objects)
        self.stop = asyncio.Event()
        self.renderers = []
        self.workers = []

    async def deliveries(self, capacity):
        """Serves waiting workers in turn, as brokers do.

        The queue in memory is made for one.
        """
        async with aclosing(self.queue.deliveries(capacity)) as deliveries:
            while True:
                async with self.receiving:
                    delivery = await anext(deliveries)
                yield delivery

    def start(self, processes=1):
        self.renderers.append(TimedRenderer())
        settings = load(worker_processes=processes, shutdown_seconds=10)
        ports = replace(self.ports, blobs=self.store, messages=self)
        self.workers.append(
            asyncio.create_task(run_worker(settings, ports, self.renderers[-1], self.stop, with_health=False))
        )

    async def send(self, count, seconds=QUICK, principal=ALICE, **changes):
        upload = replace(self.upload_of(str(seconds).encode(), priority=Priority.NORMAL), **changes)
        return [await self.submit(upload, principal=principal) for _ in range(count)]

    async def finish(self, images):
        """Returns how long it took until they were completed."""
        began = now()
        for image in images:
            while (await self.images.get(image.id)).status is not ImageStatus.COMPLETED:
                assert now() - began < 100
                await asyncio.sleep(0.01)
                self.let_pass(timedelta(seconds=0.01))
        return now() - began

    def jobs(self, status):
        return [row.job for row in self.images.rows.values() if row.job.rendition.status is status]


@asynccontextmanager
async def running(folder, workers=1, processes=1):
    """The workers have learnt that the store is far, and that pictures are quick."""
    fleet = Fleet(folder)
    for _ in range(workers):
        fleet.start(processes)
    try:
        await fleet.finish(await fleet.send(15 * workers))
        fleet.store.most.clear()
        yield fleet
    finally:
        fleet.stop.set()
        await asyncio.wait(fleet.workers)


@pytest.mark.slow
@pytest.mark.parametrize(("processes", "width"), [(1, 1600), (2, 1600), (1, 20_000)])
@in_virtual_time
async def test_the_processes_stay_busy(tmp_path, processes, width):
    async with running(tmp_path, processes=processes) as fleet:
        await fleet.finish(await fleet.send(15, width=width))

        assert await fleet.finish(await fleet.send(100 * processes, width=width)) < 100 * QUICK / 0.9


@pytest.mark.parametrize("processes", [1, 2])
@in_virtual_time
async def test_an_import_does_not_come_between_the_links_of_one_image(tmp_path, processes):
    async with running(tmp_path, processes=processes) as fleet:
        [linked] = await fleet.send(1)
        await fleet.finish([linked])
        await fleet.send(8, seconds=3, width=20_000)
        await asyncio.sleep(1)
        sizes = [parse(f"resize:{width}") for width in range(100, 108)]
        links = [further_rendition(linked, steps, RENDITIONS, Priority.HIGH, AskedBy.LINK) for steps in sizes]
        for link in links:
            await add_rendition(fleet.ports, link, None, RENDITIONS)

        async def completed_links():
            await asyncio.sleep(0.5)
            fleet.let_pass(timedelta(seconds=0.5))
            return sum(fleet.images.rows[link.id].job.rendition.status is ImageStatus.COMPLETED for link in links)

        async with asyncio.timeout(30):
            while not await completed_links():
                pass
        assert await completed_links() == len(links)


@in_virtual_time
async def test_renditions_are_stored_while_the_next_are_rendered(tmp_path):
    async with running(tmp_path) as fleet:
        await fleet.finish(await fleet.send(1, 0.005, further=tuple(f"resize:{n}00" for n in range(1, 6))))

        assert fleet.store.most == {"get": 1, "put": 6}


@pytest.mark.parametrize("urgent", [{"priority": Priority.HIGH}, {"principal": BOB}], ids=["priority", "account"])
@pytest.mark.parametrize("seconds", [QUICK, 0.2, 2])
@in_virtual_time
async def test_an_urgent_job_waits_for_two_renders_and_a_quarter_of_a_second_at_most(tmp_path, urgent, seconds):
    async with running(tmp_path) as fleet:
        await fleet.send(60, seconds)
        await asyncio.sleep(0.1)

        assert await fleet.finish(await fleet.send(1, **urgent)) < 2 * seconds + 0.25 + 2 * FAR + QUICK


@pytest.mark.slow
@in_virtual_time
async def test_slow_pictures_that_looked_quick_spread_over_idle_workers(tmp_path):
    async with running(tmp_path, workers=4) as fleet:
        assert await fleet.finish(await fleet.send(8, 5)) < 2 * 5 + 1
        assert [renderer.begun.count(5) for renderer in fleet.renderers] == [2] * 4
        assert {job.rendition.attempts for job in fleet.jobs(ImageStatus.COMPLETED)} == {1}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("call", "file_bytes", "result_bytes", "further", "most"),
    [
        ("put", 9, LARGE, 0, 2),
        ("put", 9, LARGE, 9, 2),
        ("get", LARGE, 9, 0, 2),
        ("put", 9, 9, 0, 32),
        ("put", 9, 9, 9, 32),
    ],
)
@in_virtual_time
async def test_few_files_wait_for_a_store_that_hangs(tmp_path, call, file_bytes, result_bytes, further, most):
    async with running(tmp_path) as fleet:
        await fleet.finish(await fleet.send(10, size_bytes=file_bytes))
        fleet.store.seconds[call] = 8
        fleet.renderers[0].result_bytes = result_bytes
        images = await fleet.send(
            5 if further else 40, size_bytes=file_bytes, further=[f"resize:{n + 1}" for n in range(further)]
        )
        await asyncio.sleep(5)

        assert fleet.store.running[call] == most
        fleet.store.seconds[call] = FAR
        await fleet.finish(images)


@in_virtual_time
async def test_a_stopping_worker_releases_the_jobs_that_have_not_begun(tmp_path):
    async with running(tmp_path) as fleet:
        await fleet.send(20, 5)
        await asyncio.sleep(2 * FAR)
        assert len(fleet.jobs(ImageStatus.PROCESSING)) > 4

        fleet.stop.set()
        await asyncio.sleep(0.01)

        assert [job.rendition.attempts for job in fleet.jobs(ImageStatus.QUEUED)] == [0] * 19
        assert await fleet.waiting() == 19
    assert (len(fleet.jobs(ImageStatus.COMPLETED)), fleet.renderers[0].begun.count(5)) == (16, 1)


@pytest.mark.slow
@in_virtual_time
async def test_a_picture_that_kills_workers_makes_none_of_its_many_neighbours_fail(tmp_path):
    deadly = 999
    neighbours = []

    async def die():
        """The worker ends, and writes nothing more."""
        neighbours.append(len(fleet.jobs(ImageStatus.PROCESSING)) - 1)
        with ExitStack() as cut:
            for write in ("complete", "release", "requeue", "renew"):
                cut.enter_context(patch.object(fleet.ports.jobs, write, side_effect=Unavailable("database", "cut off")))
            fleet.stop.set()
            await fleet.workers[-1]
        fleet.stop.clear()
        fleet.let_pass(2 * LEASE)

    async with running(tmp_path) as fleet, asyncio.timeout(1000):
        before, [killer], after = await fleet.send(10), await fleet.send(1, deadly), await fleet.send(30)
        while not fleet.jobs(ImageStatus.FAILED):
            await asyncio.sleep(0.01)
            if deadly in fleet.renderers[-1].begun:
                await die()
                fleet.start()

        await fleet.finish(before + after)
        assert [job.id for job in fleet.jobs(ImageStatus.FAILED)] == [killer.id]
        assert neighbours[0] > 5
        assert set(neighbours[2:]) == {0}


@in_virtual_time
async def test_a_backlog_makes_no_more_calls_to_a_store_that_refuses_them(tmp_path):
    async with running(tmp_path) as fleet:
        with patch.object(fleet.store, "read", side_effect=Unavailable("object store", "refused")) as read:
            await fleet.send(100)
            await asyncio.sleep(20 * QUICK)

        assert 0 < read.call_count <= 2 * 20


@in_virtual_time
async def test_a_worker_claims_no_further_ahead_after_its_forecast_was_wrong(tmp_path):
    async with running(tmp_path) as fleet:
        await fleet.send(30, 0.45)
        with patch.object(fleet.ports.jobs, "release", wraps=fleet.ports.jobs.release) as release:
            await asyncio.sleep(0.4)

        assert release.called
        assert len(fleet.jobs(ImageStatus.PROCESSING)) == 2


@in_virtual_time
async def test_a_jobs_progress_causes_no_further_polls_for_the_spare_process(tmp_path):
    async with running(tmp_path) as fleet:
        await fleet.send(40, 1.5)
        await asyncio.sleep(15)
        with patch.object(fleet.ports.jobs, "next_lanes", wraps=fleet.ports.jobs.next_lanes) as poll:
            await asyncio.sleep(30)

        assert 2 < poll.call_count / 30 < 3.2
