"""Tells a slow transfer from a silent one, and runs fewer at once on a full line."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

MIN_TRANSFERS = 8
# A body that still moves after this time shows that the line is full.
SLOW_SECONDS = 0.4
# How long a line remembers a slow body, or the end of a transfer.
RECENT_SECONDS = 1.5
POLL_SECONDS = 0.25


@asynccontextmanager
async def silence_timeout(seconds: float, progress: Callable[[], object]) -> AsyncIterator[None]:
    """Limits how long a block may go without progress.

    Raises TimeoutError when `progress` has returned the same value for so many seconds.
    """
    loop = asyncio.get_running_loop()
    step = min(seconds / 8, POLL_SECONDS)
    timer: asyncio.TimerHandle

    def poll(before: object, since: float) -> None:
        nonlocal timer
        if (current := progress()) != before:
            since = loop.time()
        if loop.time() - since < seconds:
            # deleted only after the timer is cancelled
            timer = loop.call_later(step, poll, current, since)  # noqa: F821
        else:
            deadline.reschedule(0)

    async with asyncio.timeout(None) as deadline:
        timer = loop.call_later(step, poll, progress(), loop.time())
        try:
            yield
        finally:
            timer.cancel()
            # `poll` refers to itself. That cycle would keep `progress`, and so a whole upload, until a garbage
            # collection.
            del poll


class Line:
    """One direction of the network to a server.

    Too many transfers at once lose so many packets that some go silent.

    MIN_TRANSFERS may run, and one more for each quick one that has just ended. So on a fast line, each round doubles
    the number. The others wait only while slow bodies are moving. Otherwise the server is slow or stalled, and waiting
    wouldn't help.
    """

    def __init__(self, timeout_seconds: float) -> None:
        """Starts with room for MIN_TRANSFERS transfers.

        `timeout_seconds`: the limit of a transfer.
        Waiting for a stalled server adds at most a quarter to it.
        """
        self.slow_moves = 0
        self._wait_seconds = min(RECENT_SECONDS, timeout_seconds / 4)
        self._free = MIN_TRANSFERS
        self._waiting: deque[asyncio.Event] = deque()

    @asynccontextmanager
    async def slot(self) -> AsyncIterator[None]:
        await self._acquire()
        loop = asyncio.get_running_loop()
        began = loop.time()
        slow_moves = self.slow_moves
        try:
            yield
        finally:
            self._add_slots(1)
            if loop.time() - began < RECENT_SECONDS or slow_moves == self.slow_moves:
                self._add_slots(1)
                loop.call_later(RECENT_SECONDS, self._add_slots, -1)

    def meter(self) -> Callable[[], None]:
        """Returns the function to call whenever bytes have moved, for a body that begins now."""
        now = asyncio.get_running_loop().time
        slow_at = now() + SLOW_SECONDS

        def note_move() -> None:
            self.slow_moves += now() > slow_at

        return note_move

    async def _acquire(self) -> None:
        if self._free > 0:
            self._free -= 1
            return
        self._waiting.append(granted := asyncio.Event())
        try:
            async with silence_timeout(self._wait_seconds, lambda: self.slow_moves):
                await granted.wait()
        except (TimeoutError, asyncio.CancelledError) as error:
            if not granted.is_set():
                self._grant(granted)
            if isinstance(error, asyncio.CancelledError):
                self._add_slots(1)
                raise

    def _add_slots(self, count: int) -> None:
        self._free += count
        while self._free > 0 and self._waiting:
            self._grant(self._waiting[0])

    def _grant(self, waiter: asyncio.Event) -> None:
        self._waiting.remove(waiter)
        self._free -= 1
        waiter.set()
