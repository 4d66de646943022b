"""Notifications through Redis pub/sub: one channel for all images, whose messages are the images' ids.

Each process that has had a waiting reader keeps one subscribed connection. A channel for each image would cost every
wait two commands and a round trip.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import Context
from uuid import UUID

from common.adapters.memory import MemoryStatusNotifier
from common.adapters.redis.client import CONNECTION_ERRORS, PAUSE_SECONDS, RedisClient
from common.observability.telemetry import log

CHANNEL = "images:final"
# Only a missing pong shows that a connection has died silently.
PING_SECONDS = 10.0
# Any call may have to connect first, and the client has no time limit for subscriptions.
CONNECT_SECONDS = 5.0


class RedisStatusNotifier:
    def __init__(self, redis: RedisClient) -> None:
        self._redis = redis
        self._waiting = MemoryStatusNotifier()
        self._listening: asyncio.Task[None] | None = None

    async def close(self) -> None:
        if self._listening is not None:
            self._listening.cancel()
            await asyncio.wait([self._listening])

    async def notify(self, image_id: UUID) -> None:
        await self._redis.publish(CHANNEL, str(image_id))

    @contextmanager
    def subscribe(self, image_id: UUID | None) -> Iterator[asyncio.Event]:
        if self._listening is None:
            # With an empty context, as its log lines don't belong to the request that happens to start it.
            self._listening = asyncio.create_task(listen(self._redis, self._pass_on), context=Context())
        with self._waiting.subscribe(image_id) as notified:
            yield notified

    async def _pass_on(self, text: bytes | None) -> None:
        # Render calls use the channel too, and so may other programs.
        with suppress(ValueError):
            await self._waiting.notify(UUID((text or b"").decode()))


async def listen(redis: RedisClient, receive: Callable[[bytes | None], Awaitable[None]]) -> None:
    """Passes on the channel's messages until it is cancelled, and None each time that it has subscribed."""
    while True:
        try:
            async with redis.pubsub() as pubsub, redis.until_failover():
                async with asyncio.timeout(CONNECT_SECONDS):
                    await pubsub.subscribe(CHANNEL)
                while True:
                    async with asyncio.timeout(PING_SECONDS + CONNECT_SECONDS):
                        message = await pubsub.get_message(timeout=PING_SECONDS)
                        if message is None:
                            await pubsub.ping()
                            # The pong, or any message before it.
                            message = await pubsub.get_message(timeout=None)
                    if message and message["type"] in ("message", "subscribe"):
                        await receive(message["data"] if message["type"] == "message" else None)
        except CONNECTION_ERRORS as error:
            log.debug("notifications interrupted", reason=f"{type(error).__name__}: {error}")
        await asyncio.sleep(PAUSE_SECONDS)
