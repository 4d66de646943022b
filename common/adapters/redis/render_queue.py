"""The queue of render calls in Redis.

A gateway adds a call, which is a request for one picture, and collects the reply. A worker takes the call, renews its
lease while it renders, and then replies, or releases the call for another worker. Lanes (accounts) take turns.

Each method runs one atomic operation of render_queue.lua. It uses only the commands that the programs' Redis user may
run, so there are no lists, and no DEL.

| key, after `image:calls:` | holds |
|---|---|
| `queue` | a record of each call, as a JSON array |
| `ID` | a call's request, and later its reply |
| `ID:lease` | exists while a worker renews it |
| `served` | exists if a worker has looked for calls lately, or is rendering one |

Every key expires. Messages on the notifier's channel wake workers (`call`) and gateways (`reply ID`).
"""

import asyncio
from collections.abc import Collection
from contextlib import suppress
from contextvars import Context
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

from common.adapters.redis.client import SERVICE, RedisClient
from common.adapters.redis.notifier import CHANNEL, listen
from common.adapters.render_calls.queue import (
    FILE_BUDGET_BYTES,
    LEASE_SECONDS,
    MAX_FILE_BYTES,
    MAX_JSON_BYTES,
    NoReply,
    Taken,
    file_size_in,
)
from common.errors import Unavailable

# Without a message for this long, a gateway checks whether its call still has a worker, or can get one.
CHECK_SECONDS = 0.5
# How long a reply waits for its gateway.
REPLY_SECONDS = 10
_SCRIPT = f"""
local PREFIX = 'image:calls:'
local CHANNEL = '{CHANNEL}'
local LEASE_MS = {LEASE_SECONDS * 1000:.0f}
local REPLY_MS = {REPLY_SECONDS * 1000}
local MAX_MESSAGE_BYTES = {MAX_JSON_BYTES + MAX_FILE_BYTES}
local FILE_BUDGET_BYTES = {FILE_BUDGET_BYTES}
{Path(__file__).with_suffix(".lua").read_text(encoding="utf-8")}"""


class RedisCallQueue:
    """A CallQueue in Redis.

    Give it its own client: large files would delay other commands, and a timeout would pause them all.
    """

    carries_files = True

    def __init__(self, redis: RedisClient) -> None:
        self._redis = redis
        self._script = redis.register_script(_SCRIPT)
        self._worker_id = uuid4().hex
        self._call_added = asyncio.Event()
        # For each open call, by the channel message that announces its reply.
        self._reply_events: dict[bytes, asyncio.Event] = {}
        # Calls that couldn't be removed. Their files would take memory beside those of new calls.
        self._abandoned: set[UUID] = set()
        self._listening: asyncio.Task[None] | None = None

    async def close(self) -> None:
        if self._listening:
            self._listening.cancel()
            await asyncio.wait([self._listening])

    async def has_workers(self) -> bool:
        """Returns whether Redis accepts calls, and a worker has looked for them since the last time.

        Raises Unavailable.
        """
        for call_id in list(self._abandoned):
            await self.remove(call_id)
        return bool(await self._run("probe"))

    async def add(self, call_id: UUID, lane: str, message: bytes, seconds: float) -> None:
        self._listen()
        self._reply_events[_reply_notice(call_id)] = asyncio.Event()
        await self._run("add", call_id, lane, message, int(seconds * 1000))

    async def collect(self, call_id: UUID) -> bytes | NoReply:
        replied = self._reply_events[_reply_notice(call_id)]
        with suppress(TimeoutError):
            async with asyncio.timeout(CHECK_SECONDS):
                await replied.wait()
        has_timed_out = not replied.is_set()
        replied.clear()
        found = await self._run("collect", call_id, int(has_timed_out))
        if isinstance(found, bytes):
            del self._reply_events[_reply_notice(call_id)]
            return found
        reason = found[0].decode()
        try:
            return NoReply(reason)
        except ValueError:
            raise Unavailable(SERVICE, reason) from None

    async def remove(self, call_id: UUID) -> None:
        self._reply_events.pop(_reply_notice(call_id), None)
        self._abandoned.add(call_id)
        await self._run("remove", call_id)
        self._abandoned.discard(call_id)

    async def count(self) -> int:
        return int(await self._run("count"))

    async def wait(self) -> None:
        self._listen()
        await self._call_added.wait()
        self._call_added.clear()

    async def take(self, skipped: Collection[str]) -> Taken | None:
        found = await self._run("take", "", *skipped)
        if not found:
            return None
        call_id, lane, message, tried_by = found
        try:
            return Taken(UUID(call_id.decode()), lane.decode(), message, tried_by.decode())
        except ValueError:
            raise Unavailable(SERVICE, "the queue of render calls is unreadable") from None

    async def renew(self, call_id: UUID) -> None:
        await self._run("renew", call_id)

    async def release(self, call_id: UUID, tried_by: str) -> None:
        await self._run("release", call_id, tried_by)

    async def reply(self, call_id: UUID, message: bytes) -> bool:
        return bool(await self._run("reply", call_id, self._worker_id, message, file_size_in(message)))

    async def _run(self, operation: str, call_id: UUID | str = "", *arguments: str | bytes | int) -> Any:
        return await self._script([], [operation, str(call_id), *arguments])

    def _listen(self) -> None:
        if self._listening is None:
            # With an empty context, as its log lines don't belong to the request that happens to start it.
            self._listening = asyncio.create_task(listen(self._redis, self._wake), context=Context())

    async def _wake(self, notice: bytes | None) -> None:
        """Wakes whoever waits for this channel message. None follows a new subscription, which may have missed any."""
        if notice is None:
            self._call_added.set()
            for replied in self._reply_events.values():
                replied.set()
        elif notice == b"call":
            self._call_added.set()
        elif notice in self._reply_events:
            self._reply_events[notice].set()


def _reply_notice(call_id: UUID) -> bytes:
    return f"reply {call_id}".encode()
