"""Messages that the broker has lost are sent again, and a backlog doesn't get second messages."""

import asyncio
from contextlib import aclosing
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from common.adapters.broker_messages import PriorityBuffer
from common.domain.images.image import Image, Priority
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.message import decode
from common.domain.jobs.report import Tally
from common.errors import Unavailable
from tests.support.rows.builders import cause
from tests.support.rows.stored_rows import forget_messages
from tests.support.worlds.job_runner import process_job
from tests.support.worlds.world import BOB, DISPATCH, LEASE, RETRY, STALE, World
from worker.jobs.dispatch_due import BATCH, CLAIM_WITHIN, HOLD, dispatch_due, refill_queues
from worker.jobs.policy import ProcessPolicy
from worker.upkeep.find_stranded_jobs import find_stranded_jobs

MANY = BATCH + 10


@pytest.fixture
def world(tmp_path: Path) -> World:
    return World(tmp_path)


async def submitted(world: World, count: int, priority: Priority = Priority.HIGH) -> list[Image]:
    upload = world.upload_of(b"good", priority=priority)
    return [await world.submit(upload) for _ in range(count)]


async def dispatched(world: World) -> dict[str, int]:
    """Returns how many messages there are once what has become stale is dispatched."""
    world.let_pass(STALE)
    await dispatch_due(world.ports, Tally(), DISPATCH)
    await refill_queues(world.ports, STALE, timedelta(0))
    return await world.queue.depths()


def lose(world: World, priority: Priority) -> None:
    """Empties the queue."""
    kept = [message for message in world.queue._waiting.drain() if message.priority is not priority]
    world.queue._waiting = PriorityBuffer()
    for message in kept:
        world.queue._waiting.put(message.priority, message)


async def make_retries_due(world: World) -> None:
    await forget_messages(world.images)
    world.let_pass(STALE)


async def test_a_backlog_is_neither_sent_again_nor_rewritten(world: World) -> None:
    await submitted(world, MANY)
    before = list(world.images.rows.values())

    assert [(await dispatched(world))["high"] for _ in range(12)] == [MANY] * 12
    assert list(world.images.rows.values()) == before


@pytest.mark.parametrize(("is_lost", "seconds", "messages"), [(True, 2, 3), (True, 0, 0), (False, 2, 3)])
async def test_messages_are_sent_again_soon_if_the_queues_are_empty(world, monkeypatch, is_lost, seconds, messages):
    await submitted(world, 3)
    if is_lost:
        lose(world, Priority.HIGH)
    world.let_pass(timedelta(seconds=seconds))

    async def sleep(seconds):
        world.let_pass(timedelta(seconds=seconds))

    monkeypatch.setattr(asyncio, "sleep", sleep)
    await refill_queues(world.ports, STALE)

    assert (await world.queue.depths())["high"] == messages


async def test_without_a_gauge_the_next_jobs_are_sent_once_they_are_stale(world, monkeypatch):
    monkeypatch.setattr("worker.jobs.dispatch_due.REFILL", 3)
    await submitted(world, 5)
    lose(world, Priority.HIGH)
    ports = replace(world.ports, gauge=None)

    for messages in (0, 3, 3):
        world.let_pass(STALE / 2)
        await refill_queues(ports, STALE)
        assert (await world.queue.depths())["high"] == messages
    await world.work()
    await refill_queues(ports, STALE)
    await world.work()

    assert all(row.job.rendition.status.is_final for row in world.images.rows.values())


async def test_stranded_renditions_get_one_message(world):
    image = await world.submit(world.upload_of(b"good", priority=Priority.HIGH, further=("resize:1", "resize:2")))
    lose(world, Priority.HIGH)
    await world.images.claim(image.id, 9 * STALE)
    world.let_pass(STALE)

    await find_stranded_jobs(world.ports, STALE)
    await dispatch_due(world.ports, Tally(), DISPATCH)

    assert (await world.queue.depths())["high"] == 1
    await world.work()
    assert sum(row.job.rendition.status.is_final for row in world.images.rows.values()) == 2


async def test_a_worker_goes_on_with_a_backlog_that_has_too_few_messages(world: World) -> None:
    # given images without messages, which use up that of another owner
    await submitted(world, 12)
    lose(world, Priority.HIGH)
    await world.submit(world.upload_of(b"good", priority=Priority.NORMAL), principal=BOB)
    world.let_pass(2 * CLAIM_WITHIN)

    # when no dispatcher helps
    await world.work()

    # then
    assert [row.job.rendition.status for row in world.images.rows.values()] == [ImageStatus.COMPLETED] * 13


async def test_a_message_that_a_worker_has_just_received_is_not_sent_again(world: World) -> None:
    # given a worker that starts late, and has taken the only message from the queue
    await submitted(world, 1)
    world.let_pass(2 * CLAIM_WITHIN)
    lose(world, Priority.HIGH)

    # when its dispatcher is quicker than its claim
    await asyncio.gather(refill_queues(world.ports, STALE, CLAIM_WITHIN / 100), world.images.claim_next(LEASE))

    # then
    assert (await world.queue.depths())["high"] == 0


@pytest.mark.slow
async def test_a_due_image_does_not_wait_for_all_that_is_due_of_another_owner(world: World) -> None:
    await submitted(world, 4 * BATCH)
    late = await world.submit(world.upload_of(b"good"), principal=BOB)
    lose(world, Priority.HIGH)
    await make_retries_due(world)

    await dispatched(world)

    sent = [decode(message.body, "").job_id for message in world.queue._waiting.drain()]
    assert len(sent) == len(set(sent)) == 4 * BATCH + 1
    assert sent.index(late.id) <= 2 * BATCH


async def test_an_image_with_many_renditions_gets_one_message(world: World) -> None:
    await world.submit(
        world.upload_of(b"good", priority=Priority.HIGH, further=tuple(f"resize:{width}" for width in range(1, 20)))
    )
    lose(world, Priority.HIGH)

    assert (await dispatched(world))["high"] == 1

    await world.work()
    assert [row.job.rendition.status for row in world.images.rows.values()] == [ImageStatus.COMPLETED] * 20


async def test_images_that_swapped_messages_are_all_done(world: World) -> None:
    async def take_a_second() -> None:
        world.let_pass(timedelta(seconds=1))

    world.renderer.meanwhile = take_a_second
    await submitted(world, 20)
    for _ in range(5):
        await world.submit(principal=BOB)
    world.let_pass(LEASE)
    async with aclosing(world.queue.deliveries(1)) as deliveries:
        for _ in range(9):
            delivery = await anext(deliveries)
            job = decode(delivery.body, delivery.request_id, delivery.priority)
            world.let_pass(CLAIM_WITHIN)
            await process_job(
                world.ports,
                world.renderer,
                ProcessPolicy(lease=LEASE, retry=RETRY, stale_after=STALE),
                job,
                world.claimer,
            )
            await delivery.ack()
    done = [row.job.owner for row in world.images.rows.values() if row.job.rendition.status.is_final]
    assert (done.count("alice"), done.count("bob")) == (5, 4)
    await world.work()
    assert all(row.job.rendition.status.is_final for row in world.images.rows.values())


async def test_what_the_broker_has_lost_is_sent_again(world: World) -> None:
    await submitted(world, MANY)
    lose(world, Priority.HIGH)
    assert (await dispatched(world))["high"] == MANY
    await world.work()
    assert all(row.job.rendition.status.is_final for row in world.images.rows.values())


async def test_what_the_broker_never_took_is_sent_as_soon_as_it_is_back(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given an image whose worker died, and a long outage
    image = await world.submit()
    lose(world, Priority.HIGH)
    await world.images.claim(image.id, LEASE)
    world.let_pass(LEASE)

    async def unavailable(*_: object) -> None:
        raise Unavailable("queue", "away")

    with monkeypatch.context() as outage:
        outage.setattr(world.queue, "publish", unavailable)
        for _ in range(3 * STALE // 2 // HOLD):
            await dispatch_due(world.ports, Tally(), DISPATCH)
            world.let_pass(HOLD)

    # when
    await dispatch_due(world.ports, Tally(), DISPATCH)

    # then
    assert (await world.queue.depths())["high"] == 1


async def test_what_a_full_queue_refuses_is_not_claimed_for_anothers_message(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given an image that waits with its message, and one that has to be tried again
    retried, waiting = await submitted(world, 2)
    held = await world.images.claim(retried.id, LEASE)
    assert held is not None
    await world.images.requeue(retried.id, held.fence, timedelta(0), cause("away"), outage=True)

    async def full(*_: object) -> None:
        raise Unavailable("queue", "full")

    # when the queue refuses its message
    with monkeypatch.context() as refusal:
        refusal.setattr(world.queue, "publish", full)
        await dispatch_due(world.ports, Tally(), DISPATCH)

    # then the other one keeps its own
    claimed = await world.images.claim_next(LEASE)
    assert claimed is not None
    assert claimed.id == waiting.id


async def test_a_worker_that_stops_leaves_the_next_batches_to_others(world):
    await submitted(world, MANY)
    await make_retries_due(world)

    await dispatch_due(world.ports, Tally(), DISPATCH, is_stopping=lambda: True)

    assert len(await world.ports.dispatch.take_due(BATCH, HOLD)) == MANY - BATCH


@pytest.mark.parametrize(("is_idle", "messages"), [(True, 2 * BATCH), (False, BATCH)])
async def test_an_idle_worker_sends_stale_messages_again_although_the_queues_have_enough(tmp_path, is_idle, messages):
    world = World(tmp_path)
    for _ in range(BATCH):
        await world.submit()
    world.let_pass(STALE)

    await refill_queues(world.ports, STALE, is_idle=is_idle)

    assert await world.waiting() == messages
