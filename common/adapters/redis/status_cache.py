"""The status cache in Redis. The key `image:ID` holds the image's version, a space, and the image as JSON.

Releases that run side by side agree on the key and the version, so each replaces the other's older entries. JSON in another
release's shape counts as a miss. It ends with a line break, without which release 0.19.0 wouldn't read it.

Notifications through Redis pub/sub: one channel for all images, whose messages are the images' ids.

Each process that has had a waiting reader keeps one subscribed connection. A channel for each image would cost every wait two
commands and a round trip.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import Context
from uuid import UUID

from pydantic import TypeAdapter, ValidationError

from common.adapters.memory import MemoryStatusNotifier
from common.adapters.redis.client import CONNECTION_ERRORS, PAUSE_SECONDS, RedisClient
from common.domain.image import Image
from common.observability.telemetry import log
from common.ports.status_cache import CACHED_SECONDS

IMAGE = TypeAdapter(Image)
# Key: the entry. Arguments: the version, the image, how many milliseconds to keep it.
PUT = """
local known = redis.call('GET', KEYS[1])
if known and tonumber(string.match(known, '^%d+') or 0) > tonumber(ARGV[1]) then return end
redis.call('SET', KEYS[1], ARGV[1] .. ' ' .. ARGV[2], 'PX', ARGV[3])
"""


class RedisStatusCache:
    def __init__(self, redis: RedisClient) -> None:
        self._redis = redis
        self._put = redis.register_script(PUT)

    async def get(self, image_id: UUID) -> Image | None:
        entry = await self._redis.get(f"image:{image_id}")
        if not isinstance(entry, bytes):
            return None
        try:
            return IMAGE.validate_json(entry.partition(b" ")[2])
        except ValidationError:
            # Another version of this program wrote it.
            return None

    async def version(self, image_id: UUID) -> int:
        begin = await self._redis.getrange(f"image:{image_id}", 0, 20)
        version = begin.partition(b" ")[0] if isinstance(begin, bytes) else b""
        return int(version) if version.isdigit() else 0

    async def put(self, image: Image) -> None:
        await self._put([f"image:{image.id}"], [image.version, IMAGE.dump_json(image) + b"\n", CACHED_SECONDS * 1000])

    async def check(self) -> None:
        # A replica, or a server whose memory is full, responds to a ping but can't store anything.
        await self._redis.set("image-processor:check", 1, px=1000)


CHANNEL = "images:final"
# Only writing to a connection shows that it has died silently.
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
                    if message and message["type"] in ("message", "subscribe"):
                        await receive(message["data"] if message["type"] == "message" else None)
        except CONNECTION_ERRORS as error:
            log.debug("notifications interrupted", reason=f"{type(error).__name__}: {error}")
        await asyncio.sleep(PAUSE_SECONDS)
