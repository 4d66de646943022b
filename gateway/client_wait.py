"""Lets a request wait for tasks that it shares with other requests."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from common.errors import RateLimited, Unavailable
from common.ports.work_limits import Client
from common.runtime.coalescer import Coalescer

LONGEST_WAIT_SECONDS = 20.0
# Watching the client and the gateway's stop costs two tasks. Most requests have their picture within this time, and
# need none.
UNWATCHED_SECONDS = 0.3


class WaitingClient:
    def __init__(self, client: Client, stopping: asyncio.Event, seconds: float) -> None:
        self._client = client
        self._stopping = stopping
        self._now = asyncio.get_running_loop().time
        self._deadline, self._watch_at = self._now() + seconds, self._now() + min(seconds, UNWATCHED_SECONDS)
        self._watchers: tuple[asyncio.Task[Exception], asyncio.Task[bool]] | None = None

    async def wait_for[Key, Value](self, coalescer: Coalescer[Key, Value], key: Key) -> Value:
        """Returns a shared task's result.

        A task that was refused for another client's address doesn't count.

        Raises the client's error if it disconnects, and Unavailable at the deadline or when the gateway stops.
        """
        while True:
            try:
                return await self._join(coalescer, key)
            except RateLimited as error:
                if not error.address or error.address == self._client.address:
                    raise

    async def _join[Key, Value](self, coalescer: Coalescer[Key, Value], key: Key) -> Value:
        with coalescer.join(key) as task:
            if (seconds := self._watch_at - self._now()) > 0:
                await asyncio.wait([task], timeout=seconds)
            if task.done():
                return task.result()
            if self._watchers is None:
                self._watchers = (
                    asyncio.create_task(self._client.disconnection()),
                    asyncio.create_task(self._stopping.wait()),
                )
            gone, stopping = self._watchers
            awaited: list[asyncio.Task[Any]] = [task, gone, stopping]
            await asyncio.wait(awaited, timeout=self._deadline - self._now(), return_when=asyncio.FIRST_COMPLETED)
            if task.done():
                return task.result()
        if gone.done():
            raise gone.result()
        advice = "The picture is still being made; try again in a few seconds."
        raise Unavailable("workers", "a linked picture isn't ready", advice)

    async def close(self) -> None:
        if self._watchers:
            for watcher in self._watchers:
                watcher.cancel()
            await asyncio.wait(self._watchers)


@asynccontextmanager
async def waiting_client(client: Client, stopping: asyncio.Event, seconds: float) -> AsyncIterator[WaitingClient]:
    """The client's waits within the block may take `seconds` together."""
    waiting = WaitingClient(client, stopping, seconds)
    try:
        yield waiting
    finally:
        await waiting.close()
