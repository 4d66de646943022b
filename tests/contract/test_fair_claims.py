"""In a backlog, workers go round the owners of the images that wait, on every store. No image loses its message by that."""

import asyncio
from collections import Counter, deque
from collections.abc import Iterable
from dataclasses import replace
from datetime import timedelta

import pytest

from common.domain.image import Priority
from common.domain.job import DEATHS_BEFORE_ALONE, Job, jobs_of
from common.domain.message import JobMessage
from common.domain.rendition import AskedBy, ImageStatus
from common.ports.image_store import ImageStore
from common.usecases.claim_image import FairClaims
from tests.support.builders import image, several
from tests.support.image_stores import ERROR, HOUR, PAST, RESULT, age_messages, due

NORMAL = Priority.NORMAL


async def sent(images: ImageStore, owner: str, queue: Priority = NORMAL, asked_by: AskedBy = AskedBy.UPLOAD) -> Job:
    """An image whose message waits in that queue."""
    new = await images.add(image(owner=owner, priority=queue, asked_by=asked_by), HOUR)
    queued = await images.mark_queued(new.id, 0, HOUR)
    assert queued is not None
    return queued


class Worker:
    """Takes messages in their order, and needs so many seconds of its own clock for an image of each owner. `served`: whose images
    it has completed."""

    def __init__(self, images: ImageStore, messages: deque[JobMessage], seconds: dict[str, float] | None = None) -> None:
        self.served: list[str] = []
        self._images = images
        self._messages = messages
        self._seconds = seconds or {}
        self._now = 0.0
        self._claims = FairClaims(1, lambda: self._now)

    async def work(self, count: int | None = None) -> None:
        """Until no message is left, or so many were taken."""
        while self._messages and (count is None or count > 0):
            claimed = await self._claims.claim(self._images, self._messages.popleft(), HOUR)
            count = count and count - 1
            if claimed is not None:
                async with self._claims.rendering(claimed):
                    assert await self._images.complete(claimed.id, claimed.fence, RESULT) is not None
                    self.served.append(claimed.owner)
                    self._now += self._seconds.get(claimed.owner, 0.125)


def messages_of(images: Iterable[Job], queue: Priority = NORMAL) -> deque[JobMessage]:
    return deque(JobMessage(image_id=each.id, request_id="", queue=queue) for each in images)


async def backlog(images: ImageStore, **counts: int) -> deque[JobMessage]:
    """One caller's after the other's, all of it waiting for long."""
    waiting = [await sent(images, owner) for owner, count in counts.items() for _ in range(count)]
    await age_messages(images)
    return messages_of(waiting)


async def test_what_is_to_be_tried_alone_is_never_next(images: ImageStore) -> None:
    deadly = await sent(images, "alice")
    for _ in range(DEATHS_BEFORE_ALONE):
        assert await images.claim(deadly.id, PAST) is not None
        [queued] = await images.take_due(1, PAST)
    assert await images.mark_queued(deadly.id, queued.fence, HOUR) is not None

    assert await images.claim_next(NORMAL, "alice", HOUR) is None

    await age_messages(images)
    [job] = messages_of([deadly])
    claimed = await FairClaims(1).claim(images, replace(job, alone=True), HOUR)
    assert claimed is not None
    assert claimed.id == deadly.id


# ---- What callers see


async def test_a_few_images_do_not_wait_for_the_backlog_of_another(images: ImageStore) -> None:
    worker = Worker(images, await backlog(images, alice=60, bob=3, carol=12))
    await worker.work(10)
    assert Counter(worker.served) == {"alice": 4, "bob": 3, "carol": 3}
    await worker.work()
    assert len(worker.served) == 75


async def test_slow_images_get_their_owner_no_more_than_an_equal_share(images: ImageStore) -> None:
    worker = Worker(images, await backlog(images, alice=20, bob=60), {"alice": 5.0})
    await worker.work(43)
    # alice's first image, 5 seconds for bob, alice's second, and the one that comes next
    assert Counter(worker.served) == {"alice": 2, "bob": 41}


async def test_who_comes_back_has_not_used_up_a_share(images: ImageStore) -> None:
    worker = Worker(images, await backlog(images, alice=40))
    await worker.work()
    worker._messages += await backlog(images, alice=20, bob=20)
    await worker.work(20)
    assert Counter(worker.served[40:]) == {"alice": 10, "bob": 10}


async def test_who_is_alone_has_every_worker(images: ImageStore) -> None:
    worker = Worker(images, await backlog(images, alice=20))
    await worker.work()
    assert worker.served == ["alice"] * 20


async def test_where_nobody_waits_for_long_the_first_to_come_is_the_first(images: ImageStore) -> None:
    waiting = [await sent(images, owner) for owner in ("carol", "alice", "bob", "alice")]
    worker = Worker(images, messages_of(waiting))
    await worker.work()
    assert worker.served == ["carol", "alice", "bob", "alice"]


# ---- No image loses its message


async def test_many_workers_do_everything_once_with_the_messages_there_are(images: ImageStore) -> None:
    messages = await backlog(images, alice=40, bob=15, carol=5)
    # some come twice, and one is of an image that is gone
    messages += [messages[number] for number in (3, 44, 50)]
    gone = await sent(images, "bob")
    messages.appendleft(JobMessage(image_id=gone.id, request_id="", queue=NORMAL))
    assert await images.mark_deleted(gone.id, None, HOUR)
    workers = [Worker(images, messages) for _ in range(8)]
    await asyncio.gather(*(worker.work() for worker in workers))
    assert sum((Counter(worker.served) for worker in workers), Counter()) == {"alice": 40, "bob": 15, "carol": 5}
    assert {row.status for row in await images.page(owner=None, status=None, before=None, limit=100)} == {ImageStatus.COMPLETED}


@pytest.mark.parametrize("owners", [["alice"], ["alice", "bob"]])
async def test_a_backlog_of_links_holds_up_neither_the_owner_nor_the_latest_visitor(images: ImageStore, owners: list[str]) -> None:
    # given, for each owner, two uploads in the middle of what visitors asked for
    askers = [AskedBy.LINK] * 4 + [AskedBy.UPLOAD] * 2 + [AskedBy.LINK] * 4
    waiting = {owner: [await sent(images, owner, Priority.HIGH, asker) for asker in askers] for owner in owners}
    await age_messages(images)
    claims, order = FairClaims(1), []
    # when
    for job in messages_of((each for rows in waiting.values() for each in rows), Priority.HIGH):
        claimed = await claims.claim(images, job, HOUR)
        assert claimed is not None
        order.append(claimed.id)
    # then the uploads come first, and the newest and oldest links take turns
    for rows in waiting.values():
        ids = [each.id for each in rows]
        assert [ids.index(each) for each in order if each in ids] == [4, 5, 9, 0, 8, 1, 7, 2, 6, 3]


async def test_two_messages_never_lead_to_one_image(images: ImageStore) -> None:
    # given images of several renditions, each with one message
    for _ in range(2):
        new = await images.add(several("resize:10", "resize:20", owner="alice"), HOUR)
        assert await images.mark_queued(new.id, 0, HOUR) is not None
    # when two workers claim at once, before either claims the other renditions
    claimed = [await images.claim_next(NORMAL, "alice", HOUR) for _ in range(3)]
    # then nothing is left for the second message of an image, as there is none
    first, second, third = claimed
    assert first is not None
    assert second is not None
    assert first.image_id != second.image_id
    assert third is None
    assert [len(await images.claim_others(each, HOUR)) for each in (first, second)] == [1, 1]


async def test_what_waits_for_another_attempt_leaves_its_first_message_to_others(images: ImageStore) -> None:
    # given that bob's image was taken for alice's message, and has to be tried again later
    messages = await backlog(images, alice=1, bob=1)
    for_alice, for_bob = messages
    await images.claim_next(NORMAL, "bob", PAST)
    assert await images.requeue(for_bob.image_id, 1, HOUR, ERROR, outage=True) is not None
    # when bob's message comes
    claimed = await FairClaims(1).claim(images, for_bob, HOUR)
    assert claimed is not None
    assert claimed.id == for_alice.image_id


async def test_a_message_may_come_before_its_image_is_marked_as_queued(images: ImageStore) -> None:
    # given a worker that has seen a backlog
    worker = Worker(images, await backlog(images, alice=2))
    await worker.work()
    # when
    new = await images.add(image(owner="bob"), HOUR)
    claimed = await worker._claims.claim(images, JobMessage(image_id=new.id, request_id="", queue=NORMAL), HOUR)
    # then
    assert claimed is not None
    assert claimed.id == new.id


async def test_an_image_that_is_marked_as_queued_while_it_is_claimed_is_no_backlog(images: ImageStore) -> None:
    # Every upload has this race. The claim may read the clock first, and still get the row second.
    for _ in range(100):
        new = await images.add(image(), HOUR)

        claimed, _ = await asyncio.gather(images.claim(new.id, HOUR, queued_within=HOUR), images.mark_queued(new.id, 0, HOUR))

        assert claimed is not None


async def test_an_image_that_is_not_marked_as_queued_yet_waits_for_its_turn(images: ImageStore) -> None:
    # given that alice has had her share
    messages = await backlog(images, alice=1, bob=5)
    worker = Worker(images, messages, {"alice": 5.0})
    await worker.work(2)
    # when
    messages.extendleft(messages_of([await images.add(image(owner="alice"), HOUR)]))
    await worker.work()
    # then
    assert worker.served == ["alice", *["bob"] * 5, "alice"]


# ---- What the store promises


async def test_an_owners_oldest_image_is_next(images: ImageStore) -> None:
    first, second, _ = [await sent(images, owner) for owner in ("alice", "alice", "bob")]
    for expected in (first, second):
        row = await images.claim_next(NORMAL, "alice", HOUR)
        assert row is not None
        assert (row.id, row.status, row.fence, row.version) == (expected.id, ImageStatus.PROCESSING, 1, 3)
        assert await images.job(row.id) == row
    assert await images.claim_next(NORMAL, "alice", HOUR) is None
    assert await due(images) == []


async def test_only_what_has_waited_for_long_is_made_due(images: ImageStore) -> None:
    claimed, *waiting = [await sent(images, "alice") for _ in range(4)]
    await age_messages(images)
    await sent(images, "bob")
    assert await images.claim(claimed.id, HOUR) is not None

    minute = timedelta(minutes=1)
    await images.make_waiting_due(minute, minute, 10)
    assert await due(images) == []
    await images.make_waiting_due(minute, timedelta(0), 2)
    # What is due sooner isn't put off.
    await images.make_waiting_due(minute, minute, 10)
    assert len(await due(images)) == 2
    await images.make_waiting_due(minute, timedelta(0), 10)
    assert [row.id for row in await due(images)] == [row.id for row in waiting]


async def test_owners_are_found_in_turn(images: ImageStore) -> None:
    nobody = dict.fromkeys(Priority, "")
    assert await images.next_owners(nobody) == {}
    for owner, queue in (("bob", NORMAL), ("alice", NORMAL), ("bob", NORMAL), ("carol", Priority.HIGH)):
        await sent(images, owner, queue)
    assert await images.next_owners(nobody) == {Priority.HIGH: "carol", NORMAL: "alice"}
    found = [(await images.next_owners(nobody | {NORMAL: after}))[NORMAL] for after in ("alice", "anna", "bob", "zoe")]
    assert found == ["bob", "bob", "alice", "alice"]
    await images.claim_next(NORMAL, "alice", HOUR)
    assert (await images.next_owners(nobody))[NORMAL] == "bob"


async def test_only_what_waits_in_that_queue_is_next(images: ImageStore) -> None:
    await images.add(image(), PAST)
    await sent(images, "alice", Priority.HIGH)
    deleted, retried, held = [await sent(images, "alice") for _ in range(3)]
    await images.mark_deleted(deleted.id, None, HOUR)
    for row in (retried, held):
        assert await images.claim(row.id, PAST) is not None
    await images.requeue(retried.id, 1, PAST, ERROR, outage=True)
    assert await images.claim_next(NORMAL, "alice", HOUR) is None
    # until it is sent for the next attempt
    await images.mark_queued(retried.id, 1, HOUR)
    again = await images.claim_next(NORMAL, "alice", HOUR)
    assert again is not None
    assert (again.id, again.attempts) == (retried.id, 2)


async def test_of_those_who_ask_at_once_no_two_get_the_same(images: ImageStore) -> None:
    waiting = [(await sent(images, "alice")).id for _ in range(20)]
    taken: list[Job] = []
    async with asyncio.timeout(60):
        while len(taken) < len(waiting):
            answers = await asyncio.gather(*(images.claim_next(NORMAL, "alice", HOUR) for _ in range(15)))
            taken += [answer for answer in answers if answer is not None]
    assert sorted(row.id for row in taken) == waiting


@pytest.mark.parametrize("late", [False, True])
async def test_an_image_can_be_left_where_its_message_has_waited_for_long(images: ImageStore, *, late: bool) -> None:
    waiting = await sent(images, "alice")
    if late:
        await age_messages(images)
    claimed = await images.claim(waiting.id, HOUR, timedelta(minutes=1))
    assert (claimed is None) is late


@pytest.mark.parametrize("given_back", [False, True])
async def test_renditions_with_messages_of_their_own_do_not_go_before_other_owners(images: ImageStore, *, given_back: bool) -> None:
    # given renditions that were each sent, as if they were added one by one
    rows = jobs_of(await images.add(several(*(f"resize:{width}" for width in range(1, 11)), owner="alice"), HOUR))
    of_bob = await backlog(images, bob=1)
    for row in rows:
        await images.mark_queued(row.id, 0, HOUR)
    if given_back:
        for row in await images.claim_others(rows[-1], HOUR):
            await images.give_back([row])
    # when
    worker = Worker(images, messages_of(rows) + of_bob)
    await worker.work()
    # then
    assert "bob" in worker.served[:3]
    assert len(worker.served) == 11
