"""What RedisStatusCache promises beyond the port: it never slows a reader down for long, and heals by itself."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from uuid import uuid4

import pytest
from redis.asyncio import Redis

from common.adapters.redis import RedisClient, RedisStatusCache
from common.errors import Unavailable, WrongConfiguration
from common.ports.status_cache import StatusCache
from tests.support.polling import eventually, wait_until
from tests.support.rows.builders import image
from tests.support.servers.redis_servers import (
    counted,
    hangs_up,
    proxy_to_redis,
    says_that_it_is_loading,
    speaks_no_redis,
)
from tests.support.servers.sockets import Handler, Server, free_port, silence
from tests.support.virtual_time import in_virtual_time, now

LIMIT_SECONDS = 0.5
# A call that waited for this limit would outlast the test's own timeout.
HOUR = 3600

Operation = Callable[[StatusCache], Awaitable[object]]


@asynccontextmanager
async def cache_at(address: str, limit_seconds: float = LIMIT_SECONDS) -> AsyncIterator[RedisStatusCache]:
    async with opened_cache(f"redis://{address}/0", limit_seconds) as cache:
        yield cache


@asynccontextmanager
async def opened_cache(url: str, limit_seconds: float = 5) -> AsyncIterator[RedisStatusCache]:
    client = RedisClient(url, limit_seconds)
    try:
        yield RedisStatusCache(client)
    finally:
        await client.aclose(close_connection_pool=True)


@pytest.fixture
def to_redis(redis_url: str) -> Handler:
    return proxy_to_redis(redis_url)


every_operation = pytest.mark.parametrize(
    "operation",
    [
        lambda cache: cache.get(image().id),
        lambda cache: cache.put(image()),
        lambda cache: cache.check(),
    ],
    ids=["get", "put", "check"],
)


async def test_an_entry_in_another_shape_is_a_miss_whose_version_counts(redis_url):
    older = image(version=1)
    newer = image(id=older.id, version=3)
    async with opened_cache(redis_url) as cache, Redis.from_url(redis_url) as redis:
        await redis.set(f"image:{older.id}", b"2 svg{}\n", ex=60)
        await cache.put(older)
        assert (await cache.get(older.id), await cache.version(older.id)) == (None, 2)

        await cache.put(newer)
        assert await cache.get(older.id) == newer


async def unavailable(call: Awaitable[object]) -> None:
    with pytest.raises(Unavailable) as raised:
        await call
    assert raised.value.service == "cache"


@every_operation
async def test_a_redis_that_is_not_there_is_unavailable_at_once(operation: Operation) -> None:
    async with cache_at(f"127.0.0.1:{free_port()}", HOUR) as cache:
        await unavailable(operation(cache))


@every_operation
@in_virtual_time
async def test_a_redis_that_never_responds_is_unavailable_in_time(operation: Operation) -> None:
    async with Server(silence) as server, cache_at(server.address) as cache:
        await unavailable(operation(cache))
        assert now() == pytest.approx(LIMIT_SECONDS)


@every_operation
@pytest.mark.parametrize("answer", [says_that_it_is_loading, speaks_no_redis, hangs_up])
async def test_an_unusable_response_raises_unavailable(operation: Operation, answer: Handler) -> None:
    async with Server(answer) as server, cache_at(server.address, HOUR) as cache:
        await unavailable(operation(cache))


@every_operation
async def test_nothing_is_tried_twice(operation: Operation) -> None:
    connections: list[float] = []
    async with Server(counted(hangs_up, connections)) as server, cache_at(server.address, 10) as cache:
        await unavailable(operation(cache))

    assert len(connections) == 1


async def responds_piece_by_piece(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while True:
        await asyncio.sleep(LIMIT_SECONDS * 0.8)
        writer.write(b"+OK\r\n")


@every_operation
@in_virtual_time
async def test_a_redis_that_is_slow_at_each_step_is_unavailable_in_time(operation: Operation) -> None:
    # Choosing a database is a step of its own.
    async with (
        Server(responds_piece_by_piece) as server,
        opened_cache(f"redis://{server.address}/1", LIMIT_SECONDS) as cache,
    ):
        await unavailable(operation(cache))
        assert now() == pytest.approx(LIMIT_SECONDS)


async def test_silence_is_a_reason_in_words() -> None:
    async with Server(silence) as server, opened_cache(f"redis://{server.address}/0", 0.2) as cache:
        with pytest.raises(Unavailable) as caught:
            await cache.check()

    assert caught.value.reason == "TimeoutError: no response in time"


async def test_after_the_pause_one_caller_tries_for_all() -> None:
    connections: list[float] = []
    async with Server(counted(silence, connections)) as server, cache_at(server.address) as cache:
        await unavailable(cache.get(image().id))
        assert len(connections) == 1

        async def somebody_tried() -> bool:
            await asyncio.gather(*(unavailable(cache.get(image().id)) for _ in range(20)))
            return len(connections) > 1

        await eventually(somebody_tried, "the pause to end")

    assert len(connections) == 2


@in_virtual_time
async def test_more_callers_than_connections_all_learn_it_in_time() -> None:
    async with Server(silence) as server, cache_at(server.address) as cache:
        await asyncio.gather(*(unavailable(cache.get(image().id)) for _ in range(100)))
        assert now() == pytest.approx(LIMIT_SECONDS)


@in_virtual_time
async def test_after_a_failure_nobody_waits_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.adapters.redis.client.PAUSE_SECONDS", HOUR)
    async with Server(silence) as server, cache_at(server.address) as cache:
        await unavailable(cache.get(image().id))

        for _ in range(20):
            await unavailable(cache.get(image().id))

        assert now() == pytest.approx(LIMIT_SECONDS)


async def test_it_works_again_soon_after_redis_does(to_redis: Handler) -> None:
    port = free_port()
    put = image()
    async with cache_at(f"127.0.0.1:{port}", limit_seconds=10) as cache:
        await unavailable(cache.put(put))
        pause_is_over_at = time.monotonic() + 3

        async def is_put() -> bool:
            may_be_paused = time.monotonic() < pause_is_over_at
            try:
                await cache.put(put)
            except Unavailable:
                assert may_be_paused
                return False
            return True

        async with Server(to_redis, port):
            await eventually(is_put, "the cache to work again")
            assert await cache.get(put.id) == put


async def test_kept_connections_that_died_cost_no_call(to_redis: Handler) -> None:
    put = image()
    responding = asyncio.Event()

    async def held_back(reader, writer):
        await responding.wait()
        await to_redis(reader, writer)

    async with Server(held_back) as server, cache_at(server.address, limit_seconds=5) as cache:
        # Given several kept connections, all cut, as by a restart of Redis, and one of ours that tells when that has
        # arrived,
        callers = []
        for _ in range(5):
            callers.append(asyncio.create_task(cache.put(put)))
            # Those that call at about the same time share one.
            await asyncio.to_thread(wait_until, lambda: server.connections == len(callers), "one more connection")
        responding.set()
        await asyncio.gather(*callers)
        host, port = server.address.split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        await asyncio.to_thread(wait_until, lambda: server.connections == 6, "six connections")
        await server.cut()
        await reader.read()
        writer.close()

        # then the next calls work as if nothing had happened.
        assert await asyncio.gather(*(cache.get(put.id) for _ in range(5))) == [put] * 5


async def test_commands_that_share_a_round_trip_end_each_for_itself(redis_url: str) -> None:
    connections: list[float] = []
    async with Server(counted(proxy_to_redis(redis_url), connections)) as server:
        client = RedisClient(f"redis://{server.address}/0", 5)
        key = f"test-{uuid4()}"
        try:
            await client.set(key, "no list")
            good = [asyncio.ensure_future(client.get(key)) for _ in range(3)]
            await asyncio.sleep(0)  # also those of a later turn of the event loop
            bad = asyncio.ensure_future(client.lpush(key, "x"))
            cancelled = asyncio.ensure_future(client.get(key))
            await asyncio.sleep(0)
            cancelled.cancel()

            assert await asyncio.gather(*good) == [b"no list"] * 3
            with pytest.raises(Unavailable) as refused:
                await bad
            assert "WRONGTYPE" in refused.value.reason
            assert cancelled.cancelled()
            # An error response doesn't show that Redis is unavailable, so calls don't pause.
            await client.delete(key)
            assert len(connections) == 1
        finally:
            await client.aclose(close_connection_pool=True)


@pytest.mark.parametrize(
    "garbage", ["", "not JSON", "1 []", '1 {"version": 1}', '{"id": "of an earlier program"}', "\x80"]
)
async def test_an_entry_that_cannot_be_decoded_is_replaced(redis_url: str, garbage: str) -> None:
    put = image()
    async with Redis.from_url(redis_url) as client:
        await client.set(f"image:{put.id}", garbage.encode("latin-1"), ex=60)

    async with opened_cache(redis_url) as cache:
        assert await cache.get(put.id) is None
        assert await cache.version(put.id) == (1 if garbage.startswith("1 ") else 0)
        await cache.put(put)
        assert await cache.get(put.id) == put


async def test_it_works_on_a_redis_that_has_forgotten_the_script(redis_url: str) -> None:
    put = image()
    async with opened_cache(redis_url) as cache:
        await cache.put(put)
        # Redis responds as it does after SCRIPT FLUSH, which would add to the commands that other tests count
        # meanwhile.
        cache._put.sha = "0" * 40
        put = image()

        await cache.put(put)
        assert await cache.get(put.id) == put


async def test_a_check_finds_out_that_nothing_can_be_written(redis_url: str) -> None:
    """As in a replica, or where the disk is full: here it is the account that may not."""
    async with Redis.from_url(redis_url) as redis:
        # the SDK's gap
        await redis.execute_command("ACL", "SETUSER", "reader", "on", ">secret", "~*", "&*", "+@all", "-@write")  # type: ignore[no-untyped-call]
        try:
            async with opened_cache(redis_url.replace("://", "://reader:secret@")) as cache:
                await unavailable(cache.check())
        finally:
            await redis.execute_command("ACL", "DELUSER", "reader")  # type: ignore[no-untyped-call]  # the SDK's gap


@pytest.mark.parametrize("url", ["redis://host:port/0", "redis://:secret@host:99999/0", "http://host"])
def test_an_address_that_is_none_is_named_without_its_password(url: str) -> None:
    with pytest.raises(WrongConfiguration, match="REDIS_URL") as raised:
        RedisClient(url, 5)
    assert "secret" not in str(raised.value)
