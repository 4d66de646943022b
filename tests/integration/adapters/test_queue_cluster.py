"""A RabbitMQ cluster loses a node.

The nodes are proxies in front of one real broker.
"""

import asyncio
from contextlib import aclosing, asynccontextmanager
from urllib.parse import urlsplit
from uuid import uuid4

import pamqp.frame
import pytest
import uvloop

from cli.server.doctor.advice import advice_on
from common.adapters.rabbitmq import RabbitMqQueue
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage
from common.errors import Unavailable
from tests.conftest import require_url
from tests.support.polling import eventually
from tests.support.servers.broker import open_broker
from tests.support.servers.silent_addresses import give_addresses, silent_address
from tests.support.servers.sockets import Server, free_port, proxy_to

pytestmark = pytest.mark.slow


@pytest.fixture
async def url(rabbitmq_url):
    async with open_broker(rabbitmq_url) as broker:
        await check(broker.url)
        yield broker.url


@pytest.fixture(scope="module")
async def shared_url(settings):
    """For the tests that only connect."""
    server = settings.rabbitmq_url.get_secret_value()
    require_url("RabbitMQ", server, 5672)
    async with open_broker(server) as broker:
        await check(broker.url)
        yield broker.url


@pytest.fixture
def quick_checks(monkeypatch):
    for name, seconds in {
        "connection.CHECK": 2,
        "consumer.WATCH": 0.1,
        "consumer.RECONNECT": 0.1,
        "broker_address.HEARTBEAT": 600,
    }.items():
        monkeypatch.setattr(f"common.adapters.rabbitmq.{name}_SECONDS", seconds)


class Node(Server):
    """Passes a client's frames on to the broker, except those that it `ignores`."""

    def __init__(self, url):
        super().__init__(self._carry)
        self._proxy = proxy_to(urlsplit(url).hostname, urlsplit(url).port or 5672)
        self.ignores = lambda _: False

    async def _carry(self, reader, writer):
        passed = asyncio.StreamReader()
        passed.feed_data(await reader.readexactly(8))
        proxy = asyncio.create_task(self._proxy(passed, writer))
        try:
            while True:
                head = await reader.readexactly(7)
                frame = head + await reader.readexactly(int.from_bytes(head[3:]) + 1)
                if not self.ignores(pamqp.frame.unmarshal(frame)[2]):
                    passed.feed_data(frame)
        finally:
            passed.feed_eof()
            await proxy


def at(url, hosts):
    parts = urlsplit(url)
    return parts._replace(netloc=f"{parts.username}:{parts.password}@{hosts}").geturl()


@asynccontextmanager
async def opened(url, limit_seconds=30):
    queue = RabbitMqQueue(url, limit_seconds)
    try:
        yield queue
    finally:
        await queue.close()


@asynccontextmanager
async def consuming(queue):
    """Yields the list of deliveries."""
    received = []

    async def consume():
        async with aclosing(queue.deliveries(1)) as deliveries:
            async for delivery in deliveries:
                await delivery.ack()
                received.append(delivery)

    task = asyncio.create_task(consume())
    try:
        await until(lambda: queue.is_receiving, "the consumers")
        yield received
    finally:
        task.cancel()
        await asyncio.wait([task])


async def until(condition, what):
    await eventually(lambda: asyncio.sleep(0, condition()), what, 60)


async def check(url):
    async with opened(url) as queue:
        await queue.check()


async def refusal(call):
    try:
        await call
    except Unavailable as error:
        return error.reason
    return ""


async def publish_eventually(queue):
    async def is_published():
        return not await refusal(queue.publish(JobMessage(job_id=uuid4(), request_id="request"), Priority.NORMAL))

    await eventually(is_published, "a confirmation", 60)


async def test_a_silent_host_hides_no_other(shared_url):
    with silent_address() as port:
        await check(f"{at(shared_url, f'127.0.0.1:{port}')};{shared_url}")


async def test_a_silent_address_of_a_name_hides_no_other(shared_url, monkeypatch):
    give_addresses(monkeypatch, "cluster.test", "127.0.0.2", "127.0.0.1")
    async with Node(shared_url) as node:
        with silent_address("127.0.0.2", int(node.address.partition(":")[2])) as port:
            await check(at(shared_url, f"cluster.test:{port}"))


async def test_a_stopped_node_hides_no_wrong_setting(shared_url):
    assert "virtual host" in await refusal(check(f"amqp://127.0.0.1:{free_port()};{shared_url}-missing"))


def test_happy_eyeballs_parameters_are_accepted_on_uvloop(shared_url):
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(check(f"{shared_url}?happy_eyeballs_delay=0.25&interleave=1"))


@pytest.mark.parametrize("still_serves", [(), ("Connection.",)], ids=["nothing", "logins"])
async def test_publisher_and_consumer_leave_a_node_that_goes_silent(url, quick_checks, still_serves):
    async with (
        Node(url) as first,
        Node(url) as second,
        opened(at(url, f"{first.address},{second.address}"), 3) as queue,
        consuming(queue) as received,
    ):
        await publish_eventually(queue)
        await until(lambda: received, "a message")
        received.clear()

        first.ignores = lambda frame: not frame.name.startswith(still_serves)

        await publish_eventually(queue)
        await until(
            lambda: received and queue.is_receiving and second.connections >= 4, "everybody to use the second node"
        )


async def test_a_queue_without_a_majority_fails_the_check_and_is_not_received_from(url, quick_checks):
    async with Node(url) as node, opened(at(url, node.address), 5) as queue, consuming(queue):

        async def names_the_queue():
            try:
                await queue.check()
            except Unavailable as error:
                advice = advice_on(error.reason, error.diagnosis)
                return "images.low can't be used" in error.reason and "Start the RabbitMQ nodes" in advice
            return False

        # A real cluster still lets such a queue be declared, and cancels no consumer.
        node.ignores = lambda frame: frame.name in ("Basic.Get", "Basic.Consume") and frame.queue == "images.low"

        await eventually(names_the_queue, "the check to fail")
        await until(lambda: not queue.is_receiving, "the consumer to notice")
        node.ignores = lambda _: False
        await until(lambda: queue.is_receiving, "the consumer to return")
