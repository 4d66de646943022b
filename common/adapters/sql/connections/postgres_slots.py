"""Decides how many connections a process uses at once.

PostgreSQL has few to give, and a short wait costs less than a new one. So a burst of calls shares two connections.
"""

import asyncio
import math
import time
from collections import deque

MIN_SLOTS = 2
# Waiting is sampled, not timed, so that a process that gets no CPU for a while doesn't take that for a lack of
# connections.
SAMPLE_SECONDS = 0.025
SAMPLES_TO_GROW = 10
SAMPLES_TO_GROW_AGAIN = 3
# How many slots stay for each one that was in use, on average.
HEADROOM = 1.5


class Slots:
    """A semaphore whose `limit` grows while calls wait most of the time.

    It doesn't while somebody is `connecting`.
    """

    def __init__(self, max_slots: int) -> None:
        self._max = max_slots
        self.limit = self._min = min(MIN_SLOTS, max_slots)
        self.in_use = self.connecting = self._pressure = 0
        self._waiting: deque[asyncio.Future[None]] = deque()
        self._may_grow = True
        self._used_seconds = 0.0
        self._changed_at = time.monotonic()

    async def acquire(self) -> None:
        if self.in_use < self.limit:
            self._count(1)
            return
        self._waiting.append(admitted := asyncio.get_running_loop().create_future())
        if not self._pressure:
            self._sample()
        try:
            await admitted
        except asyncio.CancelledError:
            if not admitted.cancelled():
                self.release()
            raise

    def release(self) -> None:
        self._count(-1)
        self._admit()

    def give_up_one(self) -> None:
        """Lowers the limit until the next `shrink`, because the server has refused a connection."""
        self.limit = max(1, self.limit - 1)
        self._may_grow = False

    def shrink(self, seconds: float) -> None:
        """Fits the limit to the use since the last call, which was `seconds` ago."""
        self._count(0)
        if not self._pressure:
            self.limit = max(self._min, min(self.limit, math.ceil(HEADROOM * self._used_seconds / seconds)))
        self._used_seconds = 0.0
        self._may_grow = True
        self._admit()

    def _count(self, change: int) -> None:
        now = time.monotonic()
        self._used_seconds += self.in_use * (now - self._changed_at)
        self.in_use = self.in_use + change
        self._changed_at = now

    def _admit(self) -> None:
        while self._waiting and self.in_use < self.limit:
            if not (waiter := self._waiting.popleft()).done():
                self._count(1)
                waiter.set_result(None)

    def _sample(self) -> None:
        if all(each.done() for each in self._waiting):
            self._pressure -= 1
        elif not self.connecting or not self._pressure:
            self._pressure += 1
        if self._pressure > SAMPLES_TO_GROW:
            self._pressure -= SAMPLES_TO_GROW_AGAIN
            self.limit = min(self._max, self.limit + self._may_grow)
            self._admit()
        if self._pressure:
            asyncio.get_running_loop().call_later(SAMPLE_SECONDS, self._sample)
