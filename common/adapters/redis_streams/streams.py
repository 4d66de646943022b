"""The streams `images:high`, `images:normal`, `images:low` and `images:dead`, and the commands on them.

An entry is deleted when it is acknowledged, so a stream holds only waiting and unacknowledged entries.
"""

import asyncio
from collections.abc import Mapping
from itertools import chain
from pathlib import Path

from redis.exceptions import OutOfMemoryError

from common.adapters.broker_messages import DEAD, REQUEST_ID, text_of
from common.adapters.redis import RedisClient
from common.domain.images.image import Priority
from common.domain.jobs.message import TRACEPARENT
from common.errors import Full, Unavailable
from common.observability.telemetry import log

BODY = "body"
GROUP = "workers"
# All workers read under one name. Entries are reclaimed by their age alone, and Redis would keep each dead worker's
# name for ever.
CONSUMER = "worker"
# Beyond these, the oldest entries go, and the dispatcher sends their messages again. Redis keeps everything in memory.
MAX_ENTRIES = 100_000
MAX_DEAD_ENTRIES = 1_000
# How long one read waits for a message. A worker that stops waits for its last read.
BLOCK_SECONDS = 0.5

# Removes an entry, and adds its copy to a second stream if there is one. If two workers hold the entry, only the first
# succeeds.
ACKNOWLEDGE = f"""
redis.call('XACK', KEYS[1], '{GROUP}', ARGV[1])
if redis.call('XDEL', KEYS[1], ARGV[1]) == 1 and KEYS[2] then
    redis.call('XADD', KEYS[2], 'MAXLEN', '~', ARGV[2], '*', unpack(ARGV, 3))
end
"""
# XPENDING fails on a stream without the group.
DEPTH = f"return math.max(0, redis.call('XLEN', KEYS[1]) - (redis.pcall('XPENDING', KEYS[1], '{GROUP}')[1] or 0))"


def key_of(queue: str) -> str:
    return f"images:{queue}"


class RedisDelivery:
    def __init__(self, redis: RedisClient, priority: Priority, entry_id: bytes, fields: Mapping[bytes, bytes]) -> None:
        named = {name.decode(errors="replace"): value for name, value in fields.items()}
        self.body = named.get(BODY, b"")
        self.request_id = text_of(named, REQUEST_ID)
        self.traceparent = text_of(named, TRACEPARENT)
        self.priority = priority
        self._redis = redis
        self._id = entry_id
        self._fields = list(chain(*fields.items()))

    async def ack(self) -> None:
        await self._acknowledge([self.priority])

    async def requeue(self) -> None:
        await self._acknowledge([self.priority, self.priority], MAX_ENTRIES, *self._fields)

    async def reject(self) -> None:
        await self._acknowledge([self.priority, DEAD], MAX_DEAD_ENTRIES, *self._fields)

    async def _acknowledge(self, queues: list[str], *copy: int | bytes) -> None:
        """Acknowledges the entry.

        Raises nothing: an unacknowledged entry is reclaimed.
        """
        try:
            await self._redis.execute_command("EVAL", ACKNOWLEDGE, len(queues), *map(key_of, queues), self._id, *copy)
        except Unavailable as error:
            log.debug("delivery not answered", reason=error.reason)


class Streams:
    """Every method raises Unavailable if Redis is down."""

    def __init__(self, url: str, time_limit_seconds: float, ca_file: Path | None) -> None:
        self._redis = RedisClient(url, time_limit_seconds, ca_file, service="queue")
        # A client's commands share round trips, so one that blocks needs a client of its own.
        self._blocking = RedisClient(url, time_limit_seconds + BLOCK_SECONDS, ca_file, service="queue")

    async def create(self) -> None:
        """Creates the streams and groups that are missing.

        A new group begins with the entries that are there already.
        """
        for priority in Priority:
            try:
                await self._write("XGROUP CREATE", key_of(priority), GROUP, "0", "MKSTREAM")
            except Unavailable as error:
                if "BUSYGROUP" not in error.reason:
                    raise

    async def add(self, priority: Priority, fields: Mapping[str, bytes]) -> None:
        await self._write("XADD", key_of(priority), "MAXLEN", "~", MAX_ENTRIES, "*", *chain(*fields.items()))

    async def read(self) -> list[RedisDelivery]:
        """Returns the next entry of each priority that has one."""
        priorities = {key_of(priority).encode(): priority for priority in Priority}
        options = "GROUP", GROUP, CONSUMER, "COUNT", 1, "BLOCK", int(BLOCK_SECONDS * 1000)
        found = await self._blocking.execute_command(
            "XREADGROUP", *options, "STREAMS", *priorities, *[">"] * len(priorities)
        )
        return [RedisDelivery(self._redis, priorities[key], *entry) for key, entries in found for entry in entries]

    async def reclaim(self, idle_seconds: float) -> None:
        """Requeues entries that have been unacknowledged for so long."""
        for priority in Priority:
            command = "XAUTOCLAIM", key_of(priority), GROUP, CONSUMER, int(idle_seconds * 1000), "0"
            entries = (await self._redis.execute_command(*command))[1]
            # Before version 7, Redis also lists entries that were trimmed, without their content.
            await asyncio.gather(
                *(RedisDelivery(self._redis, priority, *entry).requeue() for entry in entries if entry[1])
            )

    async def depths(self) -> dict[str, int]:
        queues = [*map(str, Priority), DEAD]
        counts = await asyncio.gather(
            *(self._redis.execute_command("EVAL", DEPTH, 1, key_of(queue)) for queue in queues)
        )
        return dict(zip(queues, counts, strict=True))

    async def close(self) -> None:
        for client in (self._redis, self._blocking):
            await client.aclose(close_connection_pool=True)

    async def _write(self, *command: object) -> None:
        try:
            await self._redis.execute_command(*command)
        except Unavailable as error:
            if isinstance(error.__cause__, OutOfMemoryError):
                raise Full("queue", "Redis takes no messages now: it has reached its maxmemory") from error
            raise
