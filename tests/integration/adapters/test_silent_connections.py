"""Open connections to Redis or a broker go silent, and new ones work.

That happens after a failover, or when a NAT forgets them.
"""

import asyncio
import socket
from contextlib import aclosing
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock
from urllib.parse import urlsplit
from uuid import uuid4

import pytest

from common.adapters.redis import RedisClient, RedisSelectionStore, RedisStatusNotifier, notifier
from common.adapters.redis.render_queue import RedisCallQueue
from common.domain.images.image import Priority
from common.domain.jobs.message import decode
from common.errors import Unavailable
from common.usecases import publish_job
from tests.support.chaos.proxy import Proxy
from tests.support.polling import eventually
from tests.support.rows.caches import until_heard
from tests.support.servers.brokers import BROKERS, own_queues


@pytest.fixture
def proxy(redis_url):
    with Proxy(urlsplit(redis_url).port) as proxy:
        yield proxy


@pytest.fixture
async def client(redis_url, proxy, monkeypatch):
    """A pause would never end."""
    monkeypatch.setattr("common.adapters.redis.client.PAUSE_SECONDS", 3600)
    client = RedisClient(redis_url.replace(f":{urlsplit(redis_url).port}", f":{proxy.port}"), 2)
    yield client
    await client.aclose(close_connection_pool=True)


@pytest.fixture
def quick_pings(monkeypatch):
    monkeypatch.setattr(notifier, "CHANNEL", f"test:{uuid4()}")
    for name, seconds in {"PING_SECONDS": 0.05, "CONNECT_SECONDS": 1, "PAUSE_SECONDS": 0}.items():
        monkeypatch.setattr(notifier, name, seconds)


async def use_three_connections(client):
    """Overlaps three round trips, with a command that is never repeated."""
    calls = []
    for _ in range(3):
        calls.append(asyncio.ensure_future(client.blpop(f"test-{uuid4()}", 0.2)))
        for _ in range(10):
            await asyncio.sleep(0)
    await asyncio.gather(*calls)


async def test_one_timeout_replaces_all_old_connections_and_fails_no_read(client, proxy):
    store = RedisSelectionStore(client)
    key = uuid4().hex
    await store.put(key, b"images", 60)
    await use_three_connections(client)
    assert proxy.connections == 3

    proxy.silence_old()

    assert await store.read(key) == b"images"
    await use_three_connections(client)


async def test_a_command_that_would_count_twice_is_not_repeated(client, proxy):
    key = f"test-{uuid4()}"
    await client.set(key, 0, ex=60)
    proxy.silence_old()

    counted, read = await asyncio.gather(client.incrby(key), client.get(key), return_exceptions=True)

    assert isinstance(counted, Unavailable)
    assert (read, await client.incrby(key)) == (b"0", 1)


async def test_commands_pause_if_the_new_connection_fails_too(client, proxy):
    await client.get("test")
    proxy.cut()
    with pytest.raises(Unavailable):
        await client.get("test")
    proxy.heal()

    with pytest.raises(Unavailable) as caught:
        await client.get("test")
    assert caught.value.reason == "Redis failed a moment ago"


@pytest.mark.skipif(not hasattr(socket, "TCP_KEEPIDLE"), reason="the option has another name here")
async def test_keepalive_begins_before_a_nat_forgets_redis(client):
    await client.ping()
    connection = client._cached._writer.get_extra_info("socket")

    assert connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) < 120


async def test_a_missing_pong_renews_the_subscription_of_readers(client, proxy, redis_url, quick_pings):
    here = RedisStatusNotifier(client)
    direct = RedisClient(redis_url, 10)
    try:
        await until_heard(here, RedisStatusNotifier(direct))
        proxy.silence_old()
        await until_heard(here, RedisStatusNotifier(direct))
    finally:
        await here.close()
        await direct.aclose(close_connection_pool=True)


async def test_a_missing_pong_wakes_a_worker_to_look_for_render_calls(client, proxy, quick_pings):
    calls = RedisCallQueue(client)
    try:
        await calls.wait()
        proxy.silence_old()
        await asyncio.wait_for(calls.wait(), 15)
    finally:
        await calls.close()


@pytest.mark.slow
@pytest.mark.parametrize("broker", BROKERS)
async def test_publisher_and_consumer_replace_their_silent_connections(broker, settings, monkeypatch):
    monkeypatch.setattr("common.adapters.rabbitmq.broker_address.HEARTBEAT_SECONDS", 1)
    for adapter in ("rabbitmq", "kafka"):
        monkeypatch.setattr(f"common.adapters.{adapter}.consumer.RECONNECT_SECONDS", 0.1)
    monkeypatch.setattr(publish_job, "WAIT_SECONDS", 0.2)
    tasks_before = asyncio.all_tasks()

    async def nothing_is_left():
        return asyncio.all_tasks() <= tasks_before

    async with own_queues(broker, settings) as queues:
        with queues.proxy() as proxy:
            gateway, worker = (queues.open(proxy, service_timeout_seconds=3) for _ in range(2))
            ports = SimpleNamespace(queue=gateway, dispatch=AsyncMock())
            async with aclosing(worker.deliveries(10)) as deliveries:
                await publish_until_delivered(ports, deliveries)
                proxy.silence_old()
                await publish_until_delivered(ports, deliveries)
            await queues.close()
            # The silent connections close in the background.
            await eventually(nothing_is_left, "the adapters' tasks to end", 60)


def a_job():
    return SimpleNamespace(id=uuid4(), request_id="request", queue=Priority.NORMAL, is_quarantined=False, fence=0)


async def publish_until_delivered(ports, deliveries):
    job = a_job()

    async def receive():
        async for delivery in deliveries:
            await delivery.ack()
            if decode(delivery.body, None).job_id == job.id:
                return

    async def is_delivered():
        await publish_job.publish(ports, job, timedelta(minutes=1))
        return (await asyncio.wait([receiving], timeout=0.5))[0]

    async with asyncio.TaskGroup() as tasks:
        receiving = tasks.create_task(receive())
        await eventually(is_delivered, "the message to arrive", 60)
