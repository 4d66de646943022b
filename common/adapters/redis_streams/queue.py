"""The job queue on Redis.

A worker reads only when it has capacity, so a backlog stays in the streams for all workers.
"""

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator
from pathlib import Path

from common.adapters.broker_messages import counted, headers_of
from common.adapters.redis_streams.streams import BODY, RedisDelivery, Streams
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage, encode
from common.errors import Unavailable
from common.observability.telemetry import log
from common.ports.broker import Delivery

# If an entry is unacknowledged for so long, its worker may be dead. If it is only slow, the redelivery finds the image
# claimed.
RECLAIM_SECONDS = 30.0
RECONNECT_SECONDS = 1.0


class RedisQueue:
    """A JobQueue, a JobSource and a QueueGauge.

    `url` is redis:// or rediss://.
    """

    advice = "Is Redis running, and REDIS_URL right?"

    def __init__(self, url: str, time_limit_seconds: float, ca_file: Path | None = None) -> None:
        self._streams = Streams(url, time_limit_seconds, ca_file)
        self._reclaim_at = 0.0
        self.is_receiving = False

    async def publish(self, job: JobMessage, priority: Priority) -> None:
        with counted():
            await self._streams.add(priority, {BODY: encode(job)} | headers_of(job))

    async def depths(self) -> dict[str, int]:
        return await self._streams.depths()

    async def check(self) -> None:
        await self._streams.create()

    async def deliveries(self, capacity: int) -> AsyncGenerator[Delivery]:
        arrived: deque[RedisDelivery] = deque()
        try:
            while True:
                reading = asyncio.create_task(self._read(arrived))
                try:
                    await asyncio.shield(reading)
                except asyncio.CancelledError:
                    # A read can't be cancelled in Redis. Entries that it still returns are requeued below.
                    await reading
                    raise
                if not self.is_receiving:
                    await asyncio.sleep(RECONNECT_SECONDS)
                while arrived:
                    yield arrived.popleft()
        finally:
            self.is_receiving = False
            await asyncio.gather(*(delivery.requeue() for delivery in arrived))

    async def close(self) -> None:
        await self._streams.close()

    async def _read(self, arrived: deque[RedisDelivery]) -> None:
        try:
            try:
                await self._reclaim_if_due()
                arrived.extend(await self._streams.read())
            except Unavailable as error:
                # The group goes with its stream: by a restart, FLUSHALL or eviction. It is created only then, because a
                # full Redis refuses the command, and reading is what frees memory.
                if "NOGROUP" not in error.reason and "UNBLOCKED" not in error.reason:
                    raise
                await self._streams.create()
        except Unavailable as error:
            self.is_receiving = False
            log.warning("queue lost, connecting again", reason=error.reason, after_seconds=RECONNECT_SECONDS)
        else:
            self.is_receiving = True

    async def _reclaim_if_due(self) -> None:
        if time.monotonic() >= self._reclaim_at:
            await self._streams.reclaim(RECLAIM_SECONDS)
            self._reclaim_at = time.monotonic() + RECLAIM_SECONDS / 4
