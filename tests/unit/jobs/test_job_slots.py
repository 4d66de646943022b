"""How a worker's processes are shared, by a virtual clock.

tests/contract/test_turns.py tests the order of the jobs.
"""

import asyncio
import random
from collections import Counter, deque
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from common.domain.images.image import Priority
from common.domain.images.rendition import AskedBy
from common.domain.jobs.forecast import needs_job
from common.domain.jobs.message import JobMessage
from common.domain.jobs.turn_cost import estimated_seconds
from tests.support.rows.builders import image
from tests.support.rows.image_stores import HOUR
from tests.support.rows.memory_stores import MemoryStores
from tests.support.rows.stored_rows import take_out
from tests.support.virtual_time import in_virtual_time
from tests.support.worlds.job_runner import new_claimer

QUICK = {"width": 640, "height": 480}
SLOW = {"width": 6000, "height": 6000, "processing": "blur:50|blur:60|blur:70"}
LINK = QUICK | {"priority": Priority.HIGH, "asked_by": AskedBy.LINK}
several_sizes = pytest.mark.parametrize("processes", [1, 2])


class Worker:
    """A picture takes as long as estimated, or as `seconds` says for its owner."""

    def __init__(self, processes, seconds):
        self.images = MemoryStores()
        self.claimer = new_claimer(processes)
        self.spent = Counter()
        self.at_once = 0
        self.most_at_once = 0
        self._seconds = seconds
        self._messages = asyncio.Queue()
        self._done = {}

    async def send(self, owner, picture):
        """Returns how long the picture has taken."""
        began = asyncio.get_running_loop().time()
        new = (await self.images.add(image(owner=owner, **picture), HOUR)).image
        self._done[new.id] = done = asyncio.Event()
        self._messages.put_nowait(JobMessage(job_id=new.id, request_id="", queue=Priority.NORMAL))
        await done.wait()
        return asyncio.get_running_loop().time() - began

    async def flood(self, owner, picture):
        while True:
            await self.send(owner, picture)

    async def work(self):
        while True:
            async with self.claimer.claiming(self.images, await self._messages.get(), HOUR) as claims:
                await asyncio.gather(*map(self._render, claims))

    async def _render(self, claim):
        job = claim.job
        await asyncio.sleep(0.005)  # the file is fetched
        async with self.claimer.held.process(claim, job):
            self.at_once += 1
            self.most_at_once = max(self.most_at_once, self.at_once)
            await asyncio.sleep(seconds := self._seconds.get(job.owner) or estimated_seconds(job))
            self.at_once -= 1
        self.claimer.held.end_rendering(claim)
        self.spent[job.owner] += seconds
        await take_out(self.images, job.id)
        self._done.pop(job.id).set()


@asynccontextmanager
async def working(processes, floods, **seconds):
    worker = Worker(processes, seconds)
    tasks = deque(asyncio.create_task(worker.flood(*flood)) for flood in floods.items() for _ in range(8))
    tasks += [asyncio.create_task(worker.work()) for _ in range(worker.claimer.prefetch)]
    yield worker
    for task in tasks:
        assert not task.done()
        task.cancel()
    await asyncio.wait(tasks)


@pytest.mark.slow
@several_sizes
@in_virtual_time
async def test_slow_pictures_of_high_priority_get_no_more_than_an_equal_share(processes):
    async with working(
        processes, {"alice": SLOW | {"priority": Priority.HIGH}, "bob": {"width": 3000, "height": 2000}}
    ) as worker:
        await asyncio.sleep(120)

    assert worker.spent["bob"] / worker.spent.total() > 0.4


@several_sizes
@pytest.mark.parametrize("picture", [SLOW, QUICK], ids=["estimated", "underestimated"])
@pytest.mark.parametrize("after", [0.1, 30, 130])
@in_virtual_time
async def test_a_picture_does_not_wait_for_another_owners_slow_ones(processes, picture, after):
    async with working(processes, {"alice": picture}, alice=60) as worker:
        await asyncio.sleep(after)

        assert await worker.send("bob", QUICK | {"priority": Priority.LOW}) < 1


@in_virtual_time
async def test_a_batch_goes_on_beside_another_owners_slow_pictures():
    async with working(1, {"alice": SLOW}, alice=60, bob=0.1) as worker:
        await asyncio.sleep(5)

        assert max(await asyncio.gather(*(worker.send("bob", QUICK) for _ in range(50)))) < 6


@several_sizes
@in_virtual_time
async def test_a_picture_waits_for_few_slow_ones_if_the_spare_process_is_taken(processes):
    slow = ("alice", "carol", "dave", "erin")
    async with working(processes, dict.fromkeys(slow, SLOW), **dict.fromkeys(slow, 20)) as worker:
        await asyncio.sleep(50)

        # The running ones, and those with the lowest turn.
        assert await worker.send("bob", QUICK) < 41


@pytest.mark.parametrize(("owners", "most"), [(["alice"], 2), (["alice", "bob", "carol", "dave"], 3)])
@in_virtual_time
async def test_the_spare_process_is_only_for_other_owners(owners, most):
    async with working(2, dict.fromkeys(owners, SLOW)) as worker:
        await asyncio.sleep(60)

    assert worker.most_at_once == most


@pytest.mark.parametrize(("picture", "claimed"), [(QUICK, 2), (SLOW, 1)])
@in_virtual_time
async def test_a_job_is_claimed_ahead_only_behind_quick_ones(picture, claimed):
    async with working(1, {"alice": picture}, alice=0.3) as worker:
        await asyncio.sleep(0.1)

        assert sum(row.job.fence for row in worker.images.rows.values()) == claimed


@pytest.mark.slow
@in_virtual_time
async def test_a_backlog_of_quick_pictures_needs_no_search_for_other_accounts():
    async with working(1, {"alice": QUICK}) as worker:
        with patch.object(worker.images, "next_lanes", wraps=worker.images.next_lanes) as searches:
            await asyncio.sleep(5)

    assert (worker.spent["alice"] > 4, searches.call_count) == (True, 0)


@pytest.mark.parametrize(
    ("processes", "slow_jobs", "quick_seconds", "fetch_seconds", "expected"),
    [
        (1, 0, [0.02] * 3, 0.05, True),
        (1, 0, [0.02] * 4, 0.05, False),
        (1, 0, [0.02], 0, True),
        (1, 0, [0.02] * 2, 0, False),
        (1, 0, [0.4, 0.02], 0.05, True),
        (1, 1, [], 0.05, False),
        (1, 2, [], 0.05, False),
        (2, 1, [], 0, True),
        (2, 1, [0.02], 0, False),
        (2, 1, [0.02], 0.05, True),
    ],
)
def test_the_jobs_ahead_cover_one_fetch(processes, slow_jobs, quick_seconds, fetch_seconds, expected):
    assert needs_job(processes, slow_jobs, quick_seconds, fetch_seconds) is expected


async def visits(worker, chance, rate, seconds):
    """Asks for new links at random times.

    Returns a task for each, with the seconds until its picture was made.
    """
    tasks = []
    while (seconds := seconds - (pause := chance.expovariate(rate))) > 0:
        await asyncio.sleep(pause)
        tasks.append(asyncio.create_task(worker.send("alice", LINK)))
    return tasks


@pytest.mark.slow
@in_virtual_time
async def test_a_burst_of_links_is_served_whole_beside_other_visitors():
    async with working(1, {}, alice=0.1) as worker:
        burst = asyncio.gather(*(worker.send("alice", LINK) for _ in range(100)))
        others = asyncio.gather(*await visits(worker, random.Random(2), 3, 30))

        assert max(await burst + await others) < 20
