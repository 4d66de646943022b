"""Two real servers swap roles behind one address.

As with a DNS name, open connections stay with the old primary.
"""

import asyncio
from contextlib import suppress
from uuid import uuid4

import pytest

from common.adapters.redis import RedisClient, RedisStatusCache, RedisStatusNotifier
from common.adapters.redis.rate_limiter import RedisRateLimiter
from common.errors import Unavailable
from tests.support.polling import eventually
from tests.support.servers.brokers import RedisQueues, running_valkey
from tests.support.servers.deliveries import consuming, until, until_one_gets_through
from tests.support.servers.redis_servers import proxy_to_redis
from tests.support.servers.sockets import Server

pytestmark = pytest.mark.slow


class Pair:
    def __init__(self, *urls):
        self.primary, self.replica = map(RedisQueues, urls)
        self.url = None

    async def __call__(self, reader, writer):
        await proxy_to_redis(self.primary.url)(reader, writer)

    def swap(self):
        self.primary, self.replica = self.replica, self.primary
        self.primary.command("REPLICAOF", "NO", "ONE")
        self.replica.command("REPLICAOF", "127.0.0.1", self.primary.command("CONFIG GET", "port")["port"])

    async def until_the_replica_is_left(self):
        # The one client is the one that asks.
        await until(
            lambda: self.replica.command("INFO", "clients")["connected_clients"] == 1,
            "the old connections to close",
            10,
        )


@pytest.fixture
async def pair(tmp_path_factory):
    with (
        running_valkey(tmp_path_factory.mktemp("redis")) as first,
        running_valkey(tmp_path_factory.mktemp("redis")) as second,
    ):
        pair = Pair(first, second)
        # No replica gets its copy, however long a test takes. With one, it would serve reads, and count its primary as
        # a client.
        for server in (pair.primary, pair.replica):
            server.command("CONFIG", "SET", "repl-diskless-sync-delay", 600)
        pair.swap()
        async with Server(pair) as address:
            pair.url = f"redis://{address.address}/0"
            yield pair
            await until(lambda: not address.connections, "all connections to close", 10)


@pytest.fixture
async def client(pair):
    client = RedisClient(pair.url, 5)
    yield client
    await client.aclose(close_connection_pool=True)


async def until_it_works(call):
    async def works():
        with suppress(Unavailable):
            await call()
            return True

    await eventually(works, "a write to reach the new primary", 10)


@pytest.mark.parametrize("write", ["command", "script"])
async def test_one_refused_write_moves_all_connections(pair, client, write):
    call = (
        RedisStatusCache(client).check
        if write == "command"
        else lambda: RedisRateLimiter(client, 1000, 60).admit("caller")
    )
    await asyncio.gather(*(client.pipeline().ping().execute() for _ in range(5)))
    await call()
    pair.swap()

    with pytest.raises(Unavailable) as refused:
        await call()

    assert "ReadOnlyError" in refused.value.reason
    await pair.until_the_replica_is_left()
    await until_it_works(call)


async def test_a_replica_that_refuses_reads_is_left_too(pair, client):
    await client.get("image:1")
    pair.primary.command("CONFIG", "SET", "replica-serve-stale-data", "no")
    pair.swap()

    await until_it_works(lambda: client.get("image:1"))
    await pair.until_the_replica_is_left()


async def test_a_subscription_moves_to_the_new_primary(pair, client):
    def is_subscribed():
        return pair.primary.command("PUBSUB CHANNELS") == [b"images:final"]

    notifier = RedisStatusNotifier(client)
    image_id = uuid4()
    try:
        with notifier.subscribe(image_id) as notified:
            await until(is_subscribed, "the subscription")
            await RedisStatusCache(client).check()
            pair.swap()

            await until_it_works(RedisStatusCache(client).check)

            await until(is_subscribed, "the subscription to move", 10)
            await notifier.notify(image_id)
            await until(notified.is_set, "the notification")
        await pair.until_the_replica_is_left()
    finally:
        await notifier.close()


async def test_jobs_flow_again_after_each_failover(pair):
    queues = RedisQueues(pair.url)
    gateway = queues.open()
    worker = queues.open()
    try:
        async with consuming(worker) as arrived:
            await until_one_gets_through(gateway, arrived)
            for _ in range(2):
                await until(
                    lambda: pair.primary.command("INFO", "clients")["blocked_clients"], "the worker to block in a read"
                )
                pair.swap()
                await until_one_gets_through(gateway, arrived)
                await pair.until_the_replica_is_left()
    finally:
        await queues.close()
