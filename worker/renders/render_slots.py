"""Shares a worker's render processes between lanes, for jobs and for gateways' requests alike."""

import asyncio
import math
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from common.domain.jobs.job import Lane
from common.domain.jobs.report import AVERAGE_SECONDS


class RenderSlots:
    """Has `count` slots, and a spare one for an owner who has no other.

    Unsigned work doesn't count against its owner's other work.

    A free slot goes to the waiting lane that has fewest. Ties are served round-robin.
    """

    def __init__(self, count: int) -> None:
        self.count = count
        self._holders: list[Lane] = []
        self._waiting: dict[Lane, deque[asyncio.Event]] = {}
        self._busy_seconds = self._counted_at = 0.0
        self._load = self._grants_per_second = 0.0

    def busy_seconds(self) -> float:
        """Returns for how long slots have been held in all, including those that are held now.

        The spare one doesn't count.
        """
        self._count_time()
        return self._busy_seconds

    def averages(self) -> tuple[float, float]:
        """Returns the moving averages of the slots that are held, and of those that are granted in a second."""
        self._count_time()
        return self._load, self._grants_per_second

    @asynccontextmanager
    async def slot(self, lane: Lane) -> AsyncIterator[None]:
        """Waits for a slot, and holds it."""
        granted = asyncio.Event()
        self._waiting.setdefault(lane, deque()).append(granted)
        self._grant()
        try:
            await granted.wait()
            yield
        finally:
            if granted.is_set():
                self._count_time()
                self._holders.remove(lane)
            else:
                self._dequeue(lane, granted)
            self._grant()

    def _count_time(self) -> None:
        now = asyncio.get_running_loop().time()
        held = min(len(self._holders), self.count)
        seconds = now - self._counted_at
        self._busy_seconds += held * seconds
        decay = math.exp(-seconds / AVERAGE_SECONDS)
        self._load = held + (self._load - held) * decay
        self._grants_per_second *= decay
        self._counted_at = now

    def _grant(self) -> None:
        while lane := min(filter(self._has_slot_for, self._waiting), key=self._holders.count, default=None):
            # Moves the lane to the end, because `min` takes the first of equals.
            queue = self._waiting[lane] = self._waiting.pop(lane)
            self._count_time()
            self._holders.append(lane)
            self._grants_per_second += 1 / AVERAGE_SECONDS
            queue[0].set()
            self._dequeue(lane, queue[0])

    def _dequeue(self, lane: Lane, granted: asyncio.Event) -> None:
        self._waiting[lane].remove(granted)
        if not self._waiting[lane]:
            del self._waiting[lane]

    def _has_slot_for(self, lane: Lane) -> bool:
        spare = 0 if any(_keeps_from_spare(holder, lane) for holder in self._holders) else 1
        return len(self._holders) < self.count + spare


def _keeps_from_spare(holder: Lane, lane: Lane) -> bool:
    """Whether a lane that has a slot keeps another one from getting the spare slot."""
    return holder.owner == lane.owner and (lane.is_unsigned or not holder.is_unsigned)
