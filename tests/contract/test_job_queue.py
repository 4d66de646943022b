"""The promises of the broker's ports, on every real broker and in memory."""

import asyncio
import json
from contextlib import aclosing
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
from prometheus_client import REGISTRY
from pydantic import SecretStr

from common.adapters.memory import MemoryQueue
from common.domain.ids import uuid7
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, decode
from common.errors import Unavailable
from tests.support.repeats import repeats
from tests.support.rows.builders import failed_image
from tests.support.servers.brokers import BROKERS, own_queues, running_valkey
from tests.support.servers.deliveries import (
    a_job,
    consuming,
    job_of,
    send,
    take,
    until,
    until_depths,
    until_one_gets_through,
)
from tests.support.worlds.job_runner import consume_with, new_claimer

TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
REAL = [*BROKERS, *repeats("valkey")]


def on(*brokers):
    return pytest.mark.parametrize("queues", brokers, indirect=True)


class MemoryQueues:
    def __init__(self):
        self._queue = MemoryQueue()

    def open(self):
        return self._queue

    async def set_aside(self):
        return [message.body for message in self._queue.dead_letters]

    async def close(self):
        pass


@pytest.fixture(scope="module")
def valkey_url(tmp_path_factory):
    with running_valkey(tmp_path_factory.mktemp("valkey")) as url:
        yield url


@pytest.fixture(params=["memory", *REAL])
async def queues(request, settings):
    if request.param == "memory":
        yield MemoryQueues()
        return
    if request.param == "valkey":
        settings = settings.model_copy(update={"redis_url": SecretStr(request.getfixturevalue("valkey_url"))})
    async with own_queues(request.param, settings) as own:
        yield own


@pytest.fixture
def no_borrowing(monkeypatch):
    """For tests that count deliveries.

    On a slow machine, Kafka's consumers would rightly read a waiting message twice.
    """
    monkeypatch.setattr("common.adapters.kafka.consumer.POLL_SECONDS", 600)


def publishes(result):
    return REGISTRY.get_sample_value("image_processor_publishes_total", {"result": result})


async def test_a_job_arrives_as_it_was_sent_and_again_if_it_is_requeued(queues, no_borrowing):
    queue = queues.open()
    await queue.check()
    async with aclosing(queue.deliveries(1)) as deliveries:
        for priority, traceparent in zip(Priority, (None, TRACEPARENT, TRACEPARENT), strict=True):
            job = replace(a_job(), is_quarantined=priority is Priority.LOW)
            await queue.publish(replace(job, traceparent=traceparent), priority)
            for response in ("requeue", "ack"):
                delivery = await take(deliveries)
                assert (job_of(delivery), delivery.priority, delivery.traceparent) == (job, priority, traceparent)
                await getattr(delivery, response)()


async def test_a_rejected_message_is_set_aside_and_does_not_come_again(queues, no_borrowing):
    queue = queues.open()
    rejected = set()
    async with aclosing(queue.deliveries(1)) as deliveries:
        for priority in Priority:
            [job] = await send(queue, priority)
            delivery = await take(deliveries)
            assert job_of(delivery) == job
            await delivery.reject()
            rejected.add(delivery.body)

    await until_depths(queue, dead=3)
    assert set(await queues.set_aside()) == rejected


@on(*REAL)
async def test_a_worker_sets_aside_what_another_program_sent_and_goes_on(queues, no_borrowing):
    queue = queues.open()
    stop = asyncio.Event()
    handled = asyncio.Queue()
    await queue.check()
    for body in (b"not JSON", b""):
        await queues.send_foreign(body)
    [job] = await send(queue)

    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        tasks.create_task(consume_with(handled.put, queue, 1, stop, 5))
        assert (await handled.get()).job_id == job.job_id
        await until_depths(queue, dead=2)
        stop.set()

    assert set(await queues.set_aside()) == {b"not JSON", b""}


@on(*BROKERS)
async def test_a_worker_that_defers_to_peers_holds_no_message_back_and_returns(queues, no_borrowing):
    queue = queues.open()
    stop = asyncio.Event()
    claimer = new_claimer(1)
    handled = []

    async def handle(message):
        handled.append(message.job_id)
        async with claimer.claiming(AsyncMock(**{"claim_batch.return_value": []}), message, None):
            pass

    async with asyncio.TaskGroup() as tasks:
        async with claimer.lock:
            jobs = await send(queue, count=10)
            tasks.create_task(consume_with(handle, queue, 3, stop, 5, claimer.fitness))
            await until(lambda: len(handled) == 3, "the worker to hold messages")
            claimer.fitness.defer_to_peers(True)
        async with consuming(queues.open()) as arrived:
            await until(lambda: set(arrived) == set(jobs), "the other worker to get every message", 20)

        claimer.fitness.defer_to_peers(False)
        [job] = await send(queue)
        await until(lambda: job.job_id in handled, "the worker to receive again")
        stop.set()


async def test_the_depths_are_of_what_waits(queues, no_borrowing):
    queue = queues.open()
    await send(queue, Priority.HIGH, 3)
    await until_depths(queue, high=3)
    async with aclosing(queue.deliveries(1)) as deliveries:
        held = await take(deliveries)
        await until_depths(queue, high=2)
    await held.ack()
    await send(queue, Priority.LOW)
    await until_depths(queue, high=2, low=1)


@pytest.mark.parametrize("crowded", [Priority.HIGH, Priority.LOW])
async def test_no_priority_waits_behind_the_backlog_of_another(queues, crowded):
    queue = queues.open()
    taken = []
    await send(queue, crowded, 200)
    for priority in Priority:
        await send(queue, priority)

    async with aclosing(queue.deliveries(1)) as deliveries:
        while set(taken) != set(Priority):
            delivery = await take(deliveries)
            await until(lambda: queue.is_receiving, "every priority to be received")
            taken.append(delivery.priority)
            await delivery.ack()

    assert len(taken) < 20


async def test_a_slow_job_holds_up_no_message_behind_it(queues, no_borrowing):
    queue = queues.open()
    jobs = set(await send(queue, count=60))
    async with aclosing(queue.deliveries(2)) as deliveries:
        slow = await take(deliveries)
        while jobs != {job_of(slow)}:
            delivery = await take(deliveries)
            jobs.remove(job_of(delivery))
            await delivery.ack()
        await slow.ack()


async def test_no_backlog_waits_for_a_busy_worker(queues):
    busy = queues.open()
    idle = queues.open()
    await send(busy)
    async with aclosing(busy.deliveries(1)) as deliveries:
        slow = await take(deliveries)
        async with consuming(idle) as arrived:
            jobs = await send(idle, count=40)
            await until(lambda: set(jobs) <= set(arrived), "the idle worker to get all")
        await slow.ack()


async def test_graceful_stops_lose_nothing_and_repeat_nothing(queues, no_borrowing):
    jobs = await send(queues.open(), count=30)
    taken = []
    for _ in range(5):
        async with aclosing(queues.open().deliveries(10)) as deliveries:
            running = await take(deliveries)
        await running.ack()
        taken.append(job_of(running))
        await queues.close()

    async with consuming(queue := queues.open()) as arrived:
        await until(lambda: set(taken + arrived) == set(jobs), "the rest")
    await until_depths(queue)
    assert len(taken + arrived) == len(jobs)


async def test_a_stop_leaves_what_was_received_and_not_begun_to_others(queues):
    queue = queues.open()
    jobs = {job for priority in Priority for job in await send(queue, priority)}
    async with aclosing(queue.deliveries(3)) as deliveries:
        running = await take(deliveries)
        await until(lambda: queue.is_receiving, "every priority to be received")

    async with consuming(queues.open()) as arrived:
        await until(lambda: set(arrived) == jobs - {job_of(running)}, "the other two", 10)
    await running.ack()


async def test_a_consumer_that_is_cancelled_while_it_waits_loses_nothing(queues, no_borrowing):
    queue = queues.open()
    assert not queue.is_receiving
    async with consuming(queue):
        assert queue.is_receiving
    assert not queue.is_receiving

    jobs = await send(queue)
    async with consuming(queue) as arrived:
        await until(lambda: arrived == jobs, "the job", 10)


async def test_of_two_consumers_each_job_goes_to_one(queues, no_borrowing):
    async with consuming(queues.open()) as first, consuming(queue := queues.open()) as second:
        jobs = await send(queue, count=300)
        await until(lambda: set(first + second) == set(jobs), "all jobs")
    assert len(first + second) == len(jobs)


@on(*REAL)
async def test_others_get_what_a_dead_consumer_had_not_begun(queues, monkeypatch):
    monkeypatch.setattr("common.adapters.redis_streams.queue.RECLAIM_SECONDS", 1)
    queue = queues.open()
    jobs = {job for priority in Priority for job in await send(queue, priority, 4)}
    with queues.proxy() as proxy:
        async with aclosing(queues.open(proxy).deliveries(3)) as deliveries:
            jobs.remove(job_of(await take(deliveries)))
            proxy.cut()
            async with consuming(queue) as arrived:
                await until(lambda: jobs <= set(arrived), "the rest")
            proxy.heal()
        await queues.close()


@on(*BROKERS)
async def test_an_outage_is_told_and_work_goes_on_after_it(queues):
    with queues.proxy() as proxy:
        queue = queues.open(proxy, service_timeout_seconds=2)
        async with consuming(queue) as arrived:
            await until_one_gets_through(queue, arrived)
            confirmed = publishes("confirmed")
            failed = publishes("unavailable") + publishes("timed-out")

            proxy.cut()
            for call in (lambda: send(queue), queue.check, queue.depths):
                with pytest.raises(Unavailable, match="The queue is unavailable"):
                    await asyncio.wait_for(call(), 10)
            await until(lambda: not queue.is_receiving, "the consumer to notice")
            assert (publishes("confirmed"), publishes("unavailable") + publishes("timed-out")) == (
                confirmed,
                failed + 1,
            )

            proxy.heal()
            await until_one_gets_through(queue, arrived)
            assert publishes("confirmed") > confirmed
        await queues.close()


@on(*REAL)
async def test_work_goes_on_after_the_broker_was_wiped(queues):
    gateway, worker = (queues.open(service_timeout_seconds=2) for _ in range(2))
    async with consuming(worker) as arrived:
        await until_one_gets_through(gateway, arrived)
        await queues.wipe()
        await until_one_gets_through(gateway, arrived)


@on("rabbitmq")
async def test_rabbitmq_sends_no_more_than_the_capacity_of_each_priority(queues):
    queue = queues.open()
    for priority in Priority:
        await send(queue, priority, 5)
    async with aclosing(queue.deliveries(2)) as deliveries:
        held = await take(deliveries)
        await until_depths(queue, high=3, normal=3, low=3)
        await held.ack()


@on("memory", "rabbitmq")
async def test_a_dead_letter_names_the_image_and_still_leads_to_its_job(queues):
    image_key = 'Schäden/"4711" 書.tif'
    failed = failed_image(image_id=uuid7(), key=image_key, processing="flip", names={"a": "mirror", "b": "flip"})

    await queues.open().publish_dead(failed)

    [body] = await queues.set_aside()
    assert json.loads(body) == {
        "image_id": str(failed.image_id),
        "rendition": "b",
        "key": image_key,
        "job_id": str(failed.id),
    }
    assert decode(body, None).job_id == failed.id


@on("memory", "rabbitmq")
async def test_the_dead_letter_of_a_failed_image_says_why(queues):
    queue = queues.open()
    image = failed_image()

    await queue.publish_dead(image)
    await queue.publish_dead(failed_image(first_error=None, last_error=None))

    if isinstance(queue, MemoryQueue):
        messages = [(decode(each.body, each.request_id), each.headers) for each in queue.dead_letters]
    else:
        messages = [
            (decode(each["payload"].encode(), each["properties"]["correlation_id"]), each["properties"]["headers"])
            for each in await queues.vhost.read("images.dead")
        ]
    (job, headers), (_, failed_at_once) = messages
    assert job == JobMessage(job_id=image.id, request_id=image.request_id)
    expected = {
        "x-failure-code": "memory-limit",
        "x-failure-detail": "Too big – sorry.",
        "x-attempts": 3,
        "x-failed-at": image.rendition.updated_at.isoformat(),
        "x-first-error": "The object store was away.",
        "x-first-error-at": "2026-01-02T03:04:05+00:00",
        "x-last-error": "Too big – sorry.",
        "x-last-error-at": "2026-01-02T03:05:05+00:00",
    }
    assert headers.items() >= expected.items()
    assert failed_at_once["x-failure-code"] == "memory-limit"
    assert not [name for name in failed_at_once if "error" in name]
