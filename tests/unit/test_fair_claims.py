"""How a worker's time is shared, by a clock that doesn't wait. What the stores do for it is tested in tests/contract."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest

from common.adapters.priorities import PriorityBuffer
from common.domain.image import Image, Priority
from common.domain.message import JobMessage
from common.domain.rendition import Result
from common.usecases.claim_image import FairClaims
from tests.support.builders import image
from tests.support.fakes import FakeImageStore
from tests.unit.virtual_time import run

HIGH, NORMAL, LOW = Priority
HOUR = timedelta(hours=1)
RESULT = Result(key="a/1", content_type="image/jpeg", size_bytes=3, sha256="f" * 64, width=800, height=600)
ALL = ("alice", "bob", "carol", "dave")
several_sizes = pytest.mark.parametrize("processes", [1, 2])


class Worker:
    """Renders `processes` pictures at once. A picture of each owner takes so many `seconds`.

    `to_fetch`: how many more it takes to fetch the file."""

    def __init__(self, processes: int, seconds: dict[str, float]) -> None:
        clock = asyncio.get_running_loop().time
        started = datetime.now(UTC) - timedelta(seconds=clock())
        self.images = FakeImageStore(lambda: started + timedelta(seconds=clock()))
        self.spent: defaultdict[str, float] = defaultdict(float)
        self.done: Counter[Priority] = Counter()
        self._seconds = seconds
        self.to_fetch: defaultdict[str, float] = defaultdict(lambda: 0.01)
        self.most_at_once = self.at_once = 0
        self._messages: PriorityBuffer[JobMessage] = PriorityBuffer()
        self.claims = FairClaims(processes, clock)
        self._ended = asyncio.Condition()

    async def send(self, owner: str, priority: Priority) -> Image:
        new = await self.images.add(image(owner=owner, priority=priority), HOUR)
        assert await self.images.mark_queued(new.id, 0, HOUR) is not None
        self._messages.put(priority, JobMessage(image_id=new.id, request_id="", queue=priority))
        return new

    async def flood(self, owner: str, priority: Priority, waiting: int = 8) -> None:
        """Has so many images wait at any time."""
        sent = [await self.send(owner, priority) for _ in range(waiting)]
        while True:
            async with self._ended:
                await self._ended.wait()
            sent = [each for each in sent if each.id in self.images.rows]
            sent += [await self.send(owner, priority) for _ in range(waiting - len(sent))]

    async def seconds_until_done(self, new: Image) -> float:
        before = asyncio.get_running_loop().time()
        async with self._ended:
            await self._ended.wait_for(lambda: new.id not in self.images.rows)
        return asyncio.get_running_loop().time() - before

    async def work(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            for _ in range(self.claims.capacity):
                tasks.create_task(self._work())

    async def _work(self) -> None:
        while True:
            job = self._messages.take()
            if job is None:
                await asyncio.sleep(0.01)
                continue
            async with self.claims.claimed(self.images, job, HOUR) as claimed:
                if claimed is None:
                    continue
                await asyncio.sleep(self.to_fetch[claimed.owner])
                async with self.claims.rendering(claimed):
                    self.at_once += 1
                    self.most_at_once = max(self.most_at_once, self.at_once)
                    await asyncio.sleep(self._seconds[claimed.owner])
                    self.at_once -= 1
                self.done[claimed.priority] += 1
                self.spent[claimed.owner] += self._seconds[claimed.owner]
                assert await self.images.complete(claimed.id, claimed.fence, RESULT) is not None
                del self.images.rows[claimed.id]
                async with self._ended:
                    self._ended.notify_all()


@asynccontextmanager
async def working(
    processes: int, seconds: dict[str, float], floods: dict[str, Priority], waiting: int = 8
) -> AsyncIterator[Worker]:
    worker = Worker(processes, seconds)
    tasks = [asyncio.create_task(worker.flood(owner, priority, waiting)) for owner, priority in floods.items()]
    tasks.append(asyncio.create_task(worker.work()))
    yield worker
    for task in tasks:
        assert not task.done()
        task.cancel()
    await asyncio.wait(tasks)


@pytest.mark.parametrize(
    ("processes", "priority", "seconds", "duration"),
    [(1, HIGH, 0.4, 30), (4, HIGH, 0.4, 10), (1, HIGH, 10, 85), (1, NORMAL, 10, 85), (2, NORMAL, 10, 85)],
)
def test_no_flood_gets_more_than_an_equal_share(processes: int, priority: Priority, seconds: float, duration: float) -> None:
    async def share_of_bob() -> float:
        async with working(processes, {"alice": seconds, "bob": 0.5}, {"alice": priority, "bob": NORMAL}, 8 * processes) as worker:
            await asyncio.sleep(duration)
        return worker.spent["bob"] / sum(worker.spent.values())

    assert run(share_of_bob()) > 0.4


@several_sizes
@pytest.mark.parametrize("priority", Priority)
def test_a_single_picture_does_not_wait_for_the_backlogs_of_others(processes: int, priority: Priority) -> None:
    async def seconds_until_done() -> float:
        async with working(processes, dict.fromkeys(ALL, 1.0), {"alice": HIGH, "carol": NORMAL, "dave": LOW}, 15) as worker:
            await asyncio.sleep(20)
            return await worker.seconds_until_done(await worker.send("bob", priority))

    # the head start of the others, their running pictures, and its own
    assert run(seconds_until_done()) < {HIGH: 3, NORMAL: 8, LOW: 14}[priority]


@several_sizes
def test_a_single_picture_waits_for_one_slow_picture_at_most_if_the_spare_process_is_taken(processes: int) -> None:
    async def seconds_until_done() -> float:
        slow = dict.fromkeys(("alice", "carol", "dave"), NORMAL)
        async with working(processes, dict.fromkeys(slow, 20) | {"bob": 0.1}, slow, 8) as worker:
            await asyncio.sleep(50)
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_until_done()) < 21


@pytest.mark.parametrize("seconds", [0.9, 20])
def test_a_picture_behind_a_new_backlog_waits_only_for_what_was_claimed(seconds: float) -> None:
    async def seconds_until_done() -> float:
        async with working(1, {"alice": seconds, "bob": 0.1}, {"alice": NORMAL}) as worker:
            await asyncio.sleep(0.5)
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_until_done()) < 2 * seconds + 1


@several_sizes
def test_pictures_that_are_refused_at_once_do_not_go_before_those_that_take_long(processes: int) -> None:
    async def seconds_until_done() -> float:
        async with working(processes, {"alice": 0.002, "bob": 2.0}, {"alice": NORMAL}, 8 * processes) as worker:
            worker.to_fetch["alice"] = 0.1
            await worker.seconds_until_done(await worker.send("bob", NORMAL))
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_until_done()) < 10


def test_after_a_backlog_messages_lead_straight_to_their_images_again() -> None:
    async def searches_for_the_last_picture() -> int:
        async with working(1, {"alice": 0.1, "bob": 0.1}, {}) as worker:
            for _ in range(30):
                await worker.send("alice", NORMAL)
            for _ in range(10):
                await worker.seconds_until_done(await worker.send("alice", NORMAL))
                await worker.seconds_until_done(await worker.send("bob", NORMAL))
            with patch.object(worker.images, "next_owners", wraps=worker.images.next_owners) as searches:
                await worker.seconds_until_done(await worker.send("alice", NORMAL))
            return searches.call_count

    assert run(searches_for_the_last_picture()) == 0


@several_sizes
def test_an_owner_does_not_make_others_wait_by_slow_pictures_of_another_priority(processes: int) -> None:
    async def waits() -> list[float]:
        async with working(processes, {"alice": 0.5, "bob": 0.1}, {"alice": HIGH}) as worker:
            slow = asyncio.create_task(worker.flood("alice", NORMAL, 8))
            found = []
            for _ in range(3):
                await asyncio.sleep(7.3)
                found.append(await worker.seconds_until_done(await worker.send("bob", NORMAL)))
            slow.cancel()
            return found

    assert max(run(waits())) < 4


@several_sizes
def test_an_owners_own_images_share_the_time_by_priority(processes: int) -> None:
    async def shares() -> dict[Priority, float]:
        async with working(processes, {"alice": 0.5}, {"alice": HIGH}) as worker:
            others = [asyncio.create_task(worker.flood("alice", priority, 8)) for priority in (NORMAL, LOW)]
            await asyncio.sleep(60 / processes)
            for other in others:
                other.cancel()
            return {priority: worker.done[priority] / sum(worker.done.values()) for priority in Priority}

    found = run(shares())
    assert (round(found[HIGH], 1), round(found[NORMAL], 1), round(found[LOW], 1)) == (0.6, 0.3, 0.1)


async def seconds_for_renditions(
    claims: FairClaims,
    owner: str,
    seconds: list[float],
    after: float = 0,
    images: FakeImageStore | None = None,
    priority: Priority = NORMAL,
) -> float:
    """Returns how long an image takes whose renditions take so many `seconds`. Without `images`, nothing waits in a queue."""
    await asyncio.sleep(after)
    images, now = images or FakeImageStore(), asyncio.get_running_loop().time
    new, began = await images.add(image(owner=owner, priority=priority), HOUR), now()
    async with claims.claimed(images, JobMessage(image_id=new.id, request_id="", queue=NORMAL), HOUR) as claimed:
        assert claimed is not None
        claims.count(claimed, renditions=len(seconds) - 1)
        for number, each in enumerate(seconds):
            assert number == 0 or await claims.may_go_on(images, claimed)
            async with claims.rendering(claimed):
                await asyncio.sleep(each)
            await asyncio.sleep(0.01)  # the result is stored
    return now() - began


@pytest.mark.parametrize("processes", [1, 2, 4])
def test_quick_renditions_do_not_each_wait_for_a_slow_one_of_another_owner(processes: int) -> None:
    async def seconds_of_bob() -> float:
        claims = FairClaims(processes, asyncio.get_running_loop().time)
        slow = [seconds_for_renditions(claims, "alice", [20] * 30) for _ in range(processes)]
        return (await asyncio.gather(seconds_for_renditions(claims, "bob", [0.1] * 20, after=1), *slow))[0]

    assert run(seconds_of_bob()) < 23


def test_an_owner_saves_up_no_time_while_the_renditions_of_another_are_made() -> None:
    async def seconds_of_bob() -> float:
        claims = FairClaims(1, asyncio.get_running_loop().time)
        late = seconds_for_renditions(claims, "alice", [0.5] * 100, after=49)
        return (await asyncio.gather(seconds_for_renditions(claims, "bob", [0.5] * 100), late))[0]

    assert run(seconds_of_bob()) < 55


def test_no_slow_picture_is_claimed_between_quick_renditions() -> None:
    async def seconds_of_bob() -> float:
        claims = FairClaims(1, asyncio.get_running_loop().time)
        await seconds_for_renditions(claims, "alice", [20])
        slow = seconds_for_renditions(claims, "alice", [20], after=1)
        return (await asyncio.gather(seconds_for_renditions(claims, "bob", [0.1] * 20), slow))[0]

    assert run(seconds_of_bob()) < 3


def test_an_owner_who_is_alone_does_not_wait_for_many_searches_for_others() -> None:
    async def searches_per_picture() -> float:
        async with working(1, {"alice": 2}, {"alice": NORMAL}) as worker:
            search, while_idle = worker.images.next_owners, []

            async def counted(after: Mapping[Priority, str]) -> dict[Priority, str]:
                while_idle.append(worker.at_once == 0)
                return await search(after)

            with patch.object(worker.images, "next_owners", counted):
                await asyncio.sleep(100)
            return sum(while_idle) / worker.done.total()

    assert run(searches_per_picture()) < 3


def test_slow_services_do_not_stretch_a_head_start() -> None:
    async def seconds_until_done() -> float:
        async with working(1, {"alice": 0.002, "bob": 0.1}, {"alice": HIGH}, 30) as worker:
            worker.to_fetch["alice"] = 0.2
            await asyncio.sleep(1.5)  # the backlog has just begun
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_until_done()) < 3


def test_an_outage_does_not_count_against_the_owner_whose_images_meet_it() -> None:
    async def seconds_until_done() -> float:
        async with working(1, {"alice": 0.1, "bob": 0.1}, {}) as worker:
            worker.to_fetch["bob"] = 30
            await worker.seconds_until_done(await worker.send("bob", NORMAL))
            worker.to_fetch.clear()
            for _ in range(100):
                await worker.send("alice", NORMAL)
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_until_done()) < 3


def test_an_owner_whose_backlog_is_over_saves_up_no_time() -> None:
    async def seconds_of_bob() -> float:
        async with working(1, {"alice": 0.5, "bob": 0.1}, {}) as worker:
            backlog = [await worker.send("alice", NORMAL) for _ in range(8)]
            await worker.seconds_until_done(backlog[-1])
            await seconds_for_renditions(worker.claims, "bob", [0.5] * 100)
            for _ in range(100):
                await worker.send("alice", NORMAL)
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_of_bob()) < 5


@pytest.mark.parametrize("waiting", [5, 30])
def test_slow_pictures_with_pauses_between_them_get_no_more_than_an_equal_share(waiting: int) -> None:
    async def share() -> float:
        async with working(1, {"alice": 10, "bob": 0.1}, {"bob": NORMAL}, waiting) as worker:
            for _ in range(4):
                await asyncio.sleep(2)
                await worker.seconds_until_done(await worker.send("alice", LOW))
        return worker.spent["bob"] / sum(worker.spent.values())

    assert run(share()) > 0.4


@pytest.mark.parametrize("processes", [1, 2])
@pytest.mark.parametrize("after", [0.1, 30, 130], ids=["first", "claimed-ahead", "backlog"])
def test_a_picture_does_not_wait_for_the_slow_pictures_of_another_owner(processes: int, after: float) -> None:
    async def seconds_until_done() -> float:
        async with working(processes, {"alice": 60, "bob": 0.1}, {"alice": HIGH}) as worker:
            await asyncio.sleep(after)
            return await worker.seconds_until_done(await worker.send("bob", LOW))

    assert run(seconds_until_done()) < 1


def test_a_picture_that_was_claimed_ahead_does_not_wait_for_a_slow_one() -> None:
    async def seconds_of_bob() -> float:
        claims = FairClaims(1, asyncio.get_running_loop().time)
        slow = seconds_for_renditions(claims, "alice", [60])
        return (await asyncio.gather(seconds_for_renditions(claims, "bob", [0.1], after=0.1), slow))[0]

    assert run(seconds_of_bob()) < 1


def test_renditions_go_on_beside_a_slow_picture_whose_owner_has_a_head_start() -> None:
    async def seconds_of_bob() -> float:
        worker = Worker(1, {})
        await worker.send("alice", HIGH)
        slow = seconds_for_renditions(worker.claims, "alice", [60], priority=HIGH)
        quick = seconds_for_renditions(worker.claims, "bob", [0.3] * 20, after=1, images=worker.images)
        return (await asyncio.gather(quick, slow))[0]

    assert run(seconds_of_bob()) < 7


def test_a_batch_goes_on_beside_the_slow_pictures_of_another_owner() -> None:
    async def seconds_of_bob() -> float:
        async with working(1, {"alice": 60, "bob": 0.1}, {"alice": HIGH}) as worker:
            await asyncio.sleep(5)
            return await worker.seconds_until_done([await worker.send("bob", NORMAL) for _ in range(50)][-1])

    assert run(seconds_of_bob()) < 7


@pytest.mark.parametrize("seconds", [0.3, 5])
@pytest.mark.parametrize(("owners", "most"), [(["alice"], 2), (ALL, 3)], ids=["alone", "together"])
def test_the_spare_process_is_only_for_other_owners(owners: list[str], most: int, seconds: float) -> None:
    async def most_at_once() -> int:
        async with working(2, dict.fromkeys(owners, seconds), dict.fromkeys(owners, NORMAL)) as worker:
            await asyncio.sleep(20)
        return worker.most_at_once

    assert run(most_at_once()) == most


@pytest.mark.parametrize("seconds", [0.02, 0.4])
def test_a_head_start_does_not_delay_each_of_the_pictures_that_another_sends_one_by_one(seconds: float) -> None:
    async def longest_wait() -> float:
        async with working(1, {"alice": seconds, "bob": 0.05}, {"alice": HIGH}, 60) as worker:
            await asyncio.sleep(5)
            return max([await worker.seconds_until_done(await worker.send("bob", LOW)) for _ in range(5)])

    assert run(longest_wait()) < 0.6


@pytest.mark.parametrize("priority", [HIGH, NORMAL])
def test_pictures_that_are_sent_one_by_one_do_not_each_wait_for_the_next_look(priority: Priority) -> None:
    async def seconds_of_bob() -> float:
        async with working(1, {"alice": 60, "bob": 0.02}, {"alice": priority}) as worker:
            seconds = 0.0
            for _ in range(30):
                await asyncio.sleep(0.025)
                seconds += await worker.seconds_until_done(await worker.send("bob", NORMAL))
            return seconds

    assert run(seconds_of_bob()) < 2


def test_renditions_do_not_each_wait_for_a_picture_of_an_owner_without_a_backlog() -> None:
    async def seconds_of_bob() -> float:
        claims = FairClaims(1, asyncio.get_running_loop().time)

        async def one_by_one() -> None:
            for _ in range(20):
                await seconds_for_renditions(claims, "alice", [0.3], after=0.01)

        return (await asyncio.gather(seconds_for_renditions(claims, "bob", [0.02] * 20), one_by_one()))[0]

    assert run(seconds_of_bob()) < 1


def test_time_on_an_idle_worker_is_no_debt() -> None:
    async def seconds_until_done() -> float:
        seconds = {"alice": 0.4, "bob": 25.0, "carol": 0.4}
        async with working(1, seconds, {}) as worker:
            await worker.seconds_until_done(await worker.send("bob", NORMAL))
            seconds["bob"] = 0.1
            for owner in ("alice", "carol") * 100:
                await worker.send(owner, NORMAL)
            await asyncio.sleep(2)
            return await worker.seconds_until_done(await worker.send("bob", NORMAL))

    assert run(seconds_until_done()) < 2


def test_very_quick_pictures_take_little_more_than_twice_as_long_beside_a_backlog() -> None:
    async def seconds_of_bob(floods: dict[str, Priority]) -> float:
        async with working(1, {"alice": 0.2, "bob": 0.02}, floods) as worker:
            worker.to_fetch["bob"] = 0.001
            await asyncio.sleep(5)
            return await worker.seconds_until_done([await worker.send("bob", NORMAL) for _ in range(200)][-1])

    assert run(seconds_of_bob({"alice": NORMAL})) < 2.4 * run(seconds_of_bob({}))
