"""Shares a worker's render processes between accounts, for jobs and for gateways' requests alike."""

import asyncio
import math
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from common.domain.jobs.job import Account
from common.domain.jobs.report import AVERAGE_SECONDS


class RenderSlots:
    """Has `count` slots, and a spare one for an owner who has no other.

    Unsigned work doesn't count against its owner's other work.

    A free slot goes to the waiting account that has fewest. Ties are served round-robin.
    """

    def __init__(self, count: int) -> None:
        self.count = count
        self._holders: list[Account] = []
        self._waiting: dict[Account, deque[asyncio.Event]] = {}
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
    async def slot(self, account: Account) -> AsyncIterator[None]:
        """Waits for a slot, and holds it."""
        granted = asyncio.Event()
        self._waiting.setdefault(account, deque()).append(granted)
        self._grant()
        try:
            await granted.wait()
            yield
        finally:
            if granted.is_set():
                self._count_time()
                self._holders.remove(account)
            else:
                self._dequeue(account, granted)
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
        while account := min(filter(self._has_slot_for, self._waiting), key=self._holders.count, default=None):
            # Moves the account to the end, because `min` takes the first of equals.
            queue = self._waiting[account] = self._waiting.pop(account)
            self._count_time()
            self._holders.append(account)
            self._grants_per_second += 1 / AVERAGE_SECONDS
            queue[0].set()
            self._dequeue(account, queue[0])

    def _dequeue(self, account: Account, granted: asyncio.Event) -> None:
        self._waiting[account].remove(granted)
        if not self._waiting[account]:
            del self._waiting[account]

    def _has_slot_for(self, account: Account) -> bool:
        spare = 0 if any(_keeps_from_spare(holder, account) for holder in self._holders) else 1
        return len(self._holders) < self.count + spare


def _keeps_from_spare(holder: Account, account: Account) -> bool:
    """Whether an account that has a slot keeps another one from getting the spare slot."""
    return holder.owner == account.owner and (account.is_unsigned or not holder.is_unsigned)
