"""The promises of StatusNotifier, over every adapter."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass

import pytest

from common.adapters.memory import MemoryStatusNotifier
from common.adapters.redis import RedisClient, RedisStatusNotifier
from common.domain.ids import uuid7
from common.ports.status_cache import StatusNotifier
from tests.support.rows.caches import until_heard

# Long enough for a notification that must not arrive to have arrived.
SHORT_SECONDS = 0.2


@dataclass
class Notifiers:
    """Readers wait `here`; `there` may be in another process."""

    here: StatusNotifier
    there: StatusNotifier


@pytest.fixture(params=["memory", "redis"])
async def notifiers(request: pytest.FixtureRequest) -> AsyncIterator[Notifiers]:
    if request.param == "memory":
        notifier = MemoryStatusNotifier()
        yield Notifiers(notifier, notifier)
        return
    async with AsyncExitStack() as stack:
        opened = []
        for _ in range(2):
            client = RedisClient(request.getfixturevalue("redis_url"), 5)
            stack.push_async_callback(client.aclose, close_connection_pool=True)
            opened.append(RedisStatusNotifier(client))
            stack.push_async_callback(opened[-1].close)
        here, there = opened
        await until_heard(here, there)
        yield Notifiers(here, there)


async def test_a_notification_reaches_all_who_wait_for_that_image(notifiers: Notifiers) -> None:
    image_id = uuid7()
    with (
        notifiers.here.subscribe(image_id) as one,
        notifiers.here.subscribe(image_id) as another,
        notifiers.here.subscribe(uuid7()) as somebody_else,
    ):
        for _ in range(3):
            await notifiers.there.notify(image_id)
            for notified in (one, another):
                await asyncio.wait_for(notified.wait(), 20)
                notified.clear()
        assert not somebody_else.is_set()


async def test_an_earlier_notification_is_not_heard(notifiers: Notifiers) -> None:
    image_id = uuid7()
    await notifiers.there.notify(image_id)
    await until_heard(notifiers.here, notifiers.there)  # they arrive in order

    with notifiers.here.subscribe(image_id) as notified:
        await asyncio.sleep(SHORT_SECONDS)
        assert not notified.is_set()


async def test_unsubscribing_keeps_the_other_subscriptions(notifiers: Notifiers) -> None:
    image_id = uuid7()
    with notifiers.here.subscribe(image_id) as notified:
        with notifiers.here.subscribe(image_id):
            pass

        await notifiers.there.notify(image_id)
        await asyncio.wait_for(notified.wait(), 20)
