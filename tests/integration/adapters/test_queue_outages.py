"""A broker that refuses, breaks, falls silent or forgets.

Sending fails in bounded time, and both sides come back by themselves.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Any
from unittest.mock import AsyncMock, patch
from urllib.parse import urlsplit
from uuid import uuid4

import aio_pika
import aiormq
import pamqp.frame
import pytest
from pamqp.commands import Connection
from prometheus_client import REGISTRY

from common.adapters.rabbitmq import RabbitMqQueue, consumer
from common.adapters.rabbitmq.connection import Session
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, decode
from common.errors import Full, Unavailable
from common.ports.broker import Delivery
from tests.support.polling import eventually
from tests.support.rows.builders import failed_image
from tests.support.servers.broker import Broker, open_broker
from tests.support.servers.sockets import Server, free_port, silence

pytestmark = pytest.mark.slow

LIMIT_SECONDS = 1.0
# A call that waited for this limit would outlast the test's own timeout.
HOUR = 3600


@pytest.fixture
async def broker(rabbitmq_url: str) -> AsyncIterator[Broker]:
    async with open_broker(rabbitmq_url) as broker:
        yield broker


@asynccontextmanager
async def opened(url: str, limit_seconds: float = 10) -> AsyncIterator[RabbitMqQueue]:
    queue = RabbitMqQueue(url, limit_seconds)
    try:
        yield queue
    finally:
        await queue.close()


@pytest.fixture
async def queue(broker: Broker) -> AsyncIterator[RabbitMqQueue]:
    async with opened(broker.url) as queue:
        yield queue


def publishes(result: str) -> float:
    return REGISTRY.get_sample_value("image_processor_publishes_total", {"result": result}) or 0


class Cable:
    """What lies between a client and the broker.

    It can fall silent without being cut, and speak in the broker's name.
    """

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        self._upstream = (parts.hostname or "localhost", parts.port or 5672)
        self._passing = asyncio.Event()
        self._passing.set()
        self._clients: set[asyncio.StreamWriter] = set()
        self._held = 0

    async def holds_something(self) -> bool:
        return self._held > 0

    def silence(self) -> None:
        self._passing.clear()

    def restore(self) -> None:
        self._passing.set()

    def say(self, method: Connection.Blocked | Connection.Unblocked) -> None:
        for client in self._clients:
            client.write(pamqp.frame.marshal(method, 0))

    async def carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_broker, to_broker = await asyncio.open_connection(*self._upstream)
        self._clients.add(writer)
        copies = [
            asyncio.create_task(self._copy(reader, to_broker)),
            asyncio.create_task(self._copy(from_broker, writer)),
        ]
        try:
            await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._clients.discard(writer)
            for copy in copies:
                copy.cancel()
            await asyncio.gather(*copies, return_exceptions=True)
            to_broker.close()

    async def _copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        while data := await source.read(65536):
            self._held += 1
            await self._passing.wait()
            self._held -= 1
            target.write(data)
            await target.drain()


def a_job() -> JobMessage:
    return JobMessage(job_id=uuid4(), request_id=f"request-{uuid4()}")


def through(server: Server, broker: Broker) -> str:
    """The broker's address by way of the server."""
    parts = urlsplit(broker.url)
    return parts._replace(netloc=f"{parts.username}:{parts.password}@{server.address}").geturl()


async def take(deliveries: AsyncGenerator[Delivery]) -> Delivery:
    async with asyncio.timeout(30):
        return await anext(deliveries)


async def send_eventually(queue: RabbitMqQueue, job: JobMessage) -> None:
    async def sent() -> bool:
        try:
            await queue.publish(job, Priority.NORMAL)
        except Unavailable:
            return False
        return True

    await eventually(sent, "the message to be sent")


async def all_unavailable(queue: RabbitMqQueue, *calls: Awaitable[None]) -> bool:
    """Whether all raise Unavailable by the limit that they began with.

    From then on it is an hour, so a second wait would hang.
    """
    responses = asyncio.gather(*calls, return_exceptions=True)
    await asyncio.sleep(0)  # their timers begin first
    queue._limit = HOUR
    return all(isinstance(response, Unavailable) for response in await responses)


async def close_connections(broker: Broker, role: str) -> None:
    """As an operator does in the console, which learns of a connection a moment after it was opened."""
    # A consumer has one for each queue.
    count = len(Priority) if role == "consumer" else 1

    async def all_of_them() -> list[str]:
        found = await broker.connections(role)
        return found if len(found) >= count else []

    for name in await eventually(all_of_them, f"the {role}'s connections to be listed"):
        await broker.close_connection(name)


async def test_an_unacknowledged_message_is_redelivered_after_a_disconnect(
    broker: Broker, queue: RabbitMqQueue
) -> None:
    # given
    job = a_job()
    await queue.publish(job, Priority.NORMAL)
    async with aclosing(queue.deliveries(1)) as deliveries:
        await take(deliveries)
    # when
    await queue.close()
    # then
    async with opened(broker.url) as another, aclosing(another.deliveries(1)) as deliveries:
        again = await take(deliveries)
        assert decode(again.body, again.request_id) == job
        await again.ack()


async def test_a_message_that_no_queue_takes_is_an_outage(broker: Broker, queue: RabbitMqQueue) -> None:
    # given
    await queue.check()
    await broker.ask("DELETE", "bindings/{}/e/images/q/images.normal/normal")
    # when
    with pytest.raises(Unavailable) as caught:
        await queue.publish(a_job(), Priority.NORMAL)
    # then
    assert "NO_ROUTE" in caught.value.reason
    await queue.publish(a_job(), Priority.LOW)


async def test_a_dead_letter_that_no_queue_takes_is_an_outage(broker: Broker, queue: RabbitMqQueue) -> None:
    await queue.check()
    await broker.ask("DELETE", "queues/{}/images.dead")
    before = publishes("unroutable")
    with pytest.raises(Unavailable):
        await queue.publish_dead(failed_image())
    assert publishes("unroutable") == before + 1


async def test_a_full_queue_is_an_outage(broker: Broker, queue: RabbitMqQueue) -> None:
    # given
    await queue.check()
    policy = {"pattern": "^images.normal$", "definition": {"max-length": 1}, "apply-to": "queues"}
    await broker.ask("PUT", "policies/{}/full", json=policy)

    # when: a quorum queue takes a few more than its limit
    async def refused() -> str:
        try:
            await queue.publish(a_job(), Priority.NORMAL)
        except Unavailable as error:
            return error.reason
        return ""

    # then
    before = publishes("refused")
    confirmed = publishes("confirmed")
    assert "Basic.Nack" in await eventually(refused, "the queue to refuse a message")
    assert publishes("refused") == before + 1
    await queue.publish(a_job(), Priority.LOW)
    assert publishes("confirmed") > confirmed
    assert await refused()
    # and when there is room again
    await broker.ask("DELETE", "policies/{}/full")
    await send_eventually(queue, a_job())


async def test_refusals_of_a_full_queue_replace_the_connection_once(queue, monkeypatch):
    monkeypatch.setattr("common.adapters.rabbitmq.queue.RENEW_SECONDS", HOUR)
    refusal = aiormq.exceptions.DeliveryError(None, aiormq.spec.Basic.Nack())
    await send_eventually(queue, a_job())

    with patch.object(Session, "publish", autospec=True, side_effect=refusal) as publish:
        for _ in range(3):
            with pytest.raises(Unavailable):
                await queue.publish(a_job(), Priority.NORMAL)

    first, second, third = (call.args[0] for call in publish.call_args_list)
    assert first is not second
    assert second is third


async def test_a_connection_on_which_a_publish_timed_out_is_replaced(queue):
    await send_eventually(queue, a_job())

    with patch.object(Session, "publish", autospec=True, side_effect=[TimeoutError, None]) as publish:
        with pytest.raises(Unavailable):
            await queue.publish(a_job(), Priority.NORMAL)
        await send_eventually(queue, a_job())

    first, second = (call.args[0] for call in publish.call_args_list)
    assert first is not second


async def test_an_exchange_that_was_deleted_is_declared_again(broker: Broker, queue: RabbitMqQueue) -> None:
    # given
    await queue.check()
    await broker.ask("DELETE", "exchanges/{}/images")
    # when
    with pytest.raises(Unavailable):
        await queue.publish(a_job(), Priority.NORMAL)
    # then
    await queue.publish(a_job(), Priority.NORMAL)


async def test_sending_goes_on_after_its_connection_was_closed(broker: Broker, queue: RabbitMqQueue) -> None:
    # given
    await queue.publish(a_job(), Priority.NORMAL)
    # when
    await close_connections(broker, "publisher")
    # then
    job = a_job()
    await send_eventually(queue, job)
    assert str(job.job_id) in (await broker.read("images.normal"))[-1]["payload"]


async def test_receiving_goes_on_after_its_connection_was_closed(broker: Broker, queue: RabbitMqQueue) -> None:
    # given
    first = a_job()
    second = a_job()
    async with aclosing(queue.deliveries(1)) as deliveries:
        await queue.publish(first, Priority.NORMAL)
        held = await take(deliveries)
        # when
        await close_connections(broker, "consumer")
        # then: the broker has given the first to somebody else already, here to the same consumer
        again = await take(deliveries)
        assert decode(again.body, again.request_id) == first
        for settle in (held.ack, held.requeue, held.reject):
            await settle()
        await again.ack()
        await queue.publish(second, Priority.NORMAL)
        later = await take(deliveries)
        assert decode(later.body, later.request_id) == second
        await later.ack()


async def test_closed_deliveries_keep_their_connections_only_until_the_last_response(broker, queue):
    async def has_connections(count):
        return len(await broker.connections("consumer")) == count

    await queue.publish(a_job(), Priority.NORMAL)
    async with aclosing(queue.deliveries(1)) as deliveries:
        held = await take(deliveries)
        await eventually(lambda: has_connections(len(Priority)), "the connections to be listed")
    await asyncio.sleep(0.2)  # time to close them too early
    await held.ack()

    await eventually(lambda: has_connections(0), "the connections to be closed")
    assert await broker.read("images.normal") == []


async def test_a_late_ack_on_a_lost_connection_does_not_disturb_the_next_one(
    broker: Broker, queue: RabbitMqQueue
) -> None:
    # given
    await queue.publish(a_job(), Priority.NORMAL)
    async with aclosing(queue.deliveries(2)) as deliveries:
        held = await take(deliveries)
        await close_connections(broker, "consumer")
        again = await take(deliveries)
        # when
        await held.ack()
        # then
        job = a_job()
        await queue.publish(job, Priority.NORMAL)
        later = await take(deliveries)
        assert decode(later.body, later.request_id) == job
        await again.ack()
        await later.ack()
    assert await broker.read("images.normal") == []


async def test_receiving_goes_on_after_the_queue_was_deleted(broker: Broker, queue: RabbitMqQueue) -> None:
    async with aclosing(queue.deliveries(1)) as deliveries:
        # given
        await queue.publish(a_job(), Priority.NORMAL)
        await (await take(deliveries)).ack()
        await consumed(broker)
        # when
        waiting = asyncio.create_task(take(deliveries))
        await broker.ask("DELETE", "queues/{}/images.normal")
        # then
        job = a_job()
        await send_eventually(queue, job)
        delivery = await waiting
        assert decode(delivery.body, delivery.request_id) == job
        await delivery.ack()


async def consumed(broker: Broker) -> None:
    """Until every priority has its consumer."""

    async def condition() -> bool:
        return {consumer["queue"]["name"] for consumer in await broker.ask("GET", "consumers/{}")} == {
            "images.high",
            "images.normal",
            "images.low",
        }

    await eventually(condition, "three consumers", 20)


async def test_a_queue_that_cannot_be_consumed_keeps_no_other_from_it(
    broker: Broker, queue: RabbitMqQueue, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A quorum queue without a leader: consuming it ends in silence, or closes the connection."""
    consume = consumer.Consumer._consume

    async def consume_but_not_high(self: consumer.Consumer, link: Session, priority: Priority, *arguments: Any) -> None:
        if priority is Priority.HIGH:
            raise Unavailable("queue", "no leader")
        await consume(self, link, priority, *arguments)

    monkeypatch.setattr(consumer.Consumer, "_consume", consume_but_not_high)
    async with aclosing(queue.deliveries(1)) as deliveries:
        for priority in (Priority.NORMAL, Priority.LOW):
            job = a_job()
            await queue.publish(job, priority)
            delivery = await take(deliveries)
            assert decode(delivery.body, delivery.request_id) == job
            await delivery.ack()


async def test_an_unavailable_broker_barely_delays_a_publisher(monkeypatch: pytest.MonkeyPatch) -> None:
    # given that nobody may wait for the time limit, or for the next connect
    monkeypatch.setattr("common.adapters.rabbitmq.queue.RETRY_SECONDS", HOUR)
    async with opened(f"amqp://guest:guest@127.0.0.1:{free_port()}/", HOUR) as queue:
        # when
        for _ in range(20):
            with pytest.raises(Unavailable) as caught:
                await queue.publish(a_job(), Priority.NORMAL)
        # then
        assert caught.value.service == "queue"
        assert "guest" not in caught.value.reason


async def test_a_receiver_waits_for_an_unavailable_broker(broker: Broker) -> None:
    # given
    job = a_job()
    async with opened(broker.url) as sender:
        await sender.publish(job, Priority.NORMAL)
    server = Server(Cable(broker.url).carry, free_port())
    async with opened(through(server, broker)) as queue, aclosing(queue.deliveries(1)) as deliveries:
        waiting = asyncio.create_task(take(deliveries))
        with pytest.raises(Unavailable):
            await queue.check()
        # when
        async with server:
            # then
            delivery = await waiting
            assert decode(delivery.body, delivery.request_id) == job
            await delivery.ack()
            await deliveries.aclose()
            await queue.close()


@pytest.mark.parametrize("connects", [False, True])
async def test_a_receiver_ends_though_a_cancellation_was_swallowed(
    monkeypatch: pytest.MonkeyPatch, *, connects: bool
) -> None:
    connecting = asyncio.Event()

    async def go_on_when_cancelled(*_: object) -> Session:
        connecting.set()
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(60)
        if not connects:
            raise Unavailable("queue", "the connection was reset")
        return AsyncMock()

    async def consume(*_: object) -> None:
        await asyncio.sleep(60)

    monkeypatch.setattr(consumer, "open_session", go_on_when_cancelled)
    monkeypatch.setattr(consumer.Consumer, "_consume", consume)
    async with opened("amqp://127.0.0.1:1/") as queue, aclosing(queue.deliveries(1)) as deliveries:
        waiting = asyncio.create_task(take(deliveries))
        await connecting.wait()

        waiting.cancel()

        ended, _ = await asyncio.wait([waiting], timeout=10)
        assert ended


async def test_connecting_to_a_silent_broker_times_out() -> None:
    # given
    async with Server(silence) as server, opened(f"amqp://guest:guest@{server.address}/", LIMIT_SECONDS) as queue:
        # when, then
        assert await all_unavailable(
            queue, *(queue.publish(a_job(), Priority.NORMAL) for _ in range(20)), queue.check()
        )
        assert server.connections <= 1


async def test_a_broker_that_falls_silent_holds_nobody_longer_than_the_limit(broker: Broker) -> None:
    cable = Cable(broker.url)
    limit_seconds = 3
    async with Server(cable.carry) as server, opened(through(server, broker), limit_seconds) as queue:
        # given queues, whose creation may take longer than the limit
        await send_eventually(queue, a_job())
        # when
        cable.silence()
        timed_out = publishes("timed-out")
        # then
        assert await all_unavailable(queue, *(queue.publish(a_job(), Priority.NORMAL) for _ in range(20)))
        assert publishes("timed-out") > timed_out
        # and those who come later don't wait for the limit
        assert await all_unavailable(queue, queue.publish(a_job(), Priority.NORMAL))
        assert await all_unavailable(queue, queue.check())
        # and when it speaks again
        cable.restore()
        await send_eventually(queue, a_job())


async def test_a_sender_that_gives_up_while_connecting_does_not_end_it_for_the_others(broker: Broker) -> None:
    cable = Cable(broker.url)
    async with Server(cable.carry) as server, opened(through(server, broker)) as queue:
        # given
        cable.silence()
        cancelled, waiting = (asyncio.create_task(queue.publish(a_job(), Priority.NORMAL)) for _ in range(2))
        await eventually(lambda: connections_of(server), "the connect to begin")
        # when
        cancelled.cancel()
        await asyncio.wait([cancelled])
        cable.restore()
        # then
        assert cancelled.cancelled()
        await waiting


async def connections_of(server: Server) -> int:
    return server.connections


async def test_a_connection_lost_in_the_middle_of_sending_is_an_outage_not_a_cancellation(broker: Broker) -> None:
    cable = Cable(broker.url)
    async with Server(cable.carry) as server, opened(through(server, broker)) as queue:
        # given
        await queue.check()
        cable.silence()
        sending = [asyncio.create_task(queue.publish(a_job(), Priority.NORMAL)) for _ in range(5)]
        await eventually(cable.holds_something, "the messages to be on their way")
        # when
        await server.cut()
        # then
        responses = await asyncio.gather(*sending, return_exceptions=True)
        assert [type(response) for response in responses] == [Unavailable] * 5
        cable.restore()
        await send_eventually(queue, a_job())


async def test_closing_in_the_middle_of_sending_is_an_outage_not_a_cancellation(broker: Broker) -> None:
    cable = Cable(broker.url)
    async with Server(cable.carry) as server, opened(through(server, broker)) as queue:
        # given
        await queue.check()
        cable.silence()
        sending = [asyncio.create_task(queue.publish(a_job(), Priority.NORMAL)) for _ in range(5)]
        await eventually(cable.holds_something, "the messages to be on their way")
        # when
        await queue.close()
        # then
        responses = await asyncio.gather(*sending, return_exceptions=True)
        assert [type(response) for response in responses] == [Unavailable] * 5


async def test_a_broker_that_blocks_senders_refuses_at_once_until_it_takes_messages_again(broker: Broker) -> None:
    cable = Cable(broker.url)
    async with Server(cable.carry) as server, opened(through(server, broker), 20) as queue:
        # given
        await queue.publish(a_job(), Priority.NORMAL)
        cable.say(Connection.Blocked("low on memory"))

        # when
        async def refused() -> str:
            try:
                await queue.check()
            except Full as error:
                return error.reason
            return ""

        assert "memory or disk" in await eventually(refused, "the connection to be blocked")
        queue._limit = HOUR
        blocked = publishes("blocked")
        with pytest.raises(Full):
            await queue.publish(a_job(), Priority.NORMAL)
        # then
        assert publishes("blocked") == blocked + 1
        cable.say(Connection.Unblocked())
        await send_eventually(queue, a_job())


async def test_a_connection_that_fails_is_not_left_to_the_garbage_collector(monkeypatch):
    made = []

    def remembered(*arguments, **options):
        made.append(aio_pika.Connection(*arguments, **options))
        return made[-1]

    monkeypatch.setattr("common.adapters.rabbitmq.connection.Connection", remembered)

    async with opened(f"amqp://127.0.0.1:{free_port()}") as queue:
        with pytest.raises(Unavailable):
            await queue.check()

    assert {each.is_closed for each in made} == {True}


async def test_a_message_that_arrives_during_a_check_is_requeued(queue, monkeypatch):
    get = aiormq.Channel.basic_get
    taken = []

    async def get_after_publish(channel, name):
        if name == "images.normal":
            await queue.publish(a_job(), Priority.NORMAL)
        taken.append(await get(channel, name))
        return taken[-1]

    monkeypatch.setattr(aiormq.Channel, "basic_get", get_after_publish)
    await queue.check()

    async with aclosing(queue.deliveries(1)) as deliveries:
        assert [(await take(deliveries)).body] == [each.body for each in taken if each.body]


async def test_checks_of_an_account_that_may_not_read_reuse_their_channel(broker, queue):
    await queue.check()
    await broker.ask(
        "PUT",
        f"permissions/{{}}/{urlsplit(broker.url).username}",
        json={"configure": ".*", "write": ".*", "read": "^images(.dlx)?$"},
    )
    async with opened(broker.url) as publisher:
        with patch.object(aiormq.Channel, "open", autospec=True, side_effect=aiormq.Channel.open) as opens:
            for _ in range(2):
                await publisher.check()
            before = opens.call_count
            await publisher.check()
            await publisher.depths()

    assert opens.call_count == before


async def test_a_cancelled_question_spoils_no_later_one(broker):
    cable = Cable(broker.url)
    async with Server(cable.carry) as server, opened(through(server, broker)) as queue:
        await queue.publish(a_job(), Priority.NORMAL)
        before = await queue.depths()
        cable.silence()
        asking = asyncio.create_task(queue.depths())
        await eventually(cable.holds_something, "the question to be sent")
        asking.cancel()
        await asyncio.wait([asking])
        cable.restore()

        assert await queue.depths() == before == {"high": 0, "normal": 1, "low": 0, "dead": 0}
