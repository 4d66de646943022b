"""What RedisStatusNotifier promises beyond the port: one connection for all who wait, which heals by itself."""

from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager

import pytest
from redis.asyncio import Redis

from common.adapters.redis import RedisClient, RedisStatusNotifier, notifier
from common.domain.ids import uuid7
from tests.support.polling import eventually
from tests.support.rows.caches import until_heard
from tests.support.servers.redis_servers import Tap, proxy_to_redis
from tests.support.servers.sockets import Server, free_port


@pytest.fixture(autouse=True)
def channel(monkeypatch: pytest.MonkeyPatch) -> str:
    """Of this test alone."""
    name = f"test:{uuid7()}"
    monkeypatch.setattr(notifier, "CHANNEL", name)
    return name


@pytest.fixture
async def there(redis_url: str) -> AsyncIterator[RedisStatusNotifier]:
    async with opened_notifier(redis_url) as opened:
        yield opened


@asynccontextmanager
async def opened_notifier(url: str) -> AsyncIterator[RedisStatusNotifier]:
    client = RedisClient(url, 10)
    opened = RedisStatusNotifier(client)
    try:
        yield opened
    finally:
        await opened.close()
        await client.aclose(close_connection_pool=True)


async def test_all_who_wait_share_one_connection(redis_url: str, channel: str, there: RedisStatusNotifier) -> None:
    async with Redis.from_url(redis_url) as redis:

        async def subscribers() -> int:
            ((_, count),) = await redis.pubsub_numsub(channel)
            return int(count)

        async with opened_notifier(redis_url) as here:
            with ExitStack() as stack:
                for _ in range(500):
                    stack.enter_context(here.subscribe(uuid7()))
                await until_heard(here, there)
                assert await subscribers() == 1

        async def none_is_left() -> bool:
            return await subscribers() == 0

        await eventually(none_is_left, "the subscription to end")


async def test_it_works_again_soon_after_redis_does(redis_url: str, there: RedisStatusNotifier) -> None:
    port = free_port()
    async with opened_notifier(f"redis://127.0.0.1:{port}/0") as here:
        with here.subscribe(uuid7()):
            for _ in range(2):
                async with Server(proxy_to_redis(redis_url), port) as server:
                    await until_heard(here, there)
                    await server.cut()


async def test_a_silent_connection_is_written_to(
    redis_url: str, there: RedisStatusNotifier, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifier, "PING_SECONDS", 0.05)
    tap = Tap(proxy_to_redis(redis_url))
    async with Server(tap) as server, opened_notifier(f"redis://{server.address}/0") as here:
        with here.subscribe(uuid7()):

            async def pinged() -> bool:
                return tap.commands.count("PING") >= 3

            await eventually(pinged, "the pings")
            await until_heard(here, there)


@pytest.mark.parametrize("said", ["", "not an id", b"\xff\xfe"])
async def test_a_message_that_is_not_an_id_does_no_harm(
    redis_url: str, channel: str, there: RedisStatusNotifier, said: str | bytes
) -> None:
    async with opened_notifier(redis_url) as here, Redis.from_url(redis_url) as redis:
        await until_heard(here, there)

        assert await redis.publish(channel, said) == 1

        await until_heard(here, there)
