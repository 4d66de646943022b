"""Callers' request rates, counted by the library `limits`.

`redis/rate_limiter.py` describes the method.
"""

import asyncio
import time
from typing import cast

from limits import RateLimitItemPerSecond
from limits.aio.storage import MemoryStorage, Storage
from limits.aio.storage.base import SlidingWindowCounterSupport
from limits.aio.strategies import SlidingWindowCounterRateLimiter

from common.errors import RateLimited


class WindowRateLimiter:
    """Counts in `storage`, or else in this process, where windows begin with the clock's second, minute or hour."""

    def __init__(self, count: int, window_seconds: int, storage: Storage | None = None) -> None:
        self._rate = RateLimitItemPerSecond(count, window_seconds)
        self._strategy = SlidingWindowCounterRateLimiter(storage or MemoryStorage())

    async def admit(self, caller: str, cost: int = 1) -> None:
        if not await self._strategy.hit(self._rate, caller, cost=cost):
            raise await self._refusal(caller)

    async def check(self, caller: str, cost: int = 1) -> None:
        if not await self._strategy.test(self._rate, caller, cost=cost):
            raise await self._refusal(caller)

    async def charge(self, caller: str, cost: int) -> None:
        rate = self._rate
        storage = cast(SlidingWindowCounterSupport, self._strategy.storage)
        part = cost
        # The library counts all of an amount or nothing, so ever smaller parts fill what room is left.
        while (part := min(part, cost)) > 0:
            if await storage.acquire_sliding_window_entry(
                rate.key_for(caller), 2 * rate.amount, rate.get_expiry(), part
            ):
                cost -= part
            else:
                part //= 2

    async def _refusal(self, caller: str) -> RateLimited:
        window = await self._strategy.get_window_stats(self._rate, caller)
        if window.reset_time <= time.time():
            # In a window's first millisecond, the library returns 0 instead of the window's length.
            await asyncio.sleep(0.002)
            window = await self._strategy.get_window_stats(self._rate, caller)
        seconds = max(0.0, window.reset_time - time.time())
        return RateLimited(self._rate.amount, self._rate.get_expiry(), int(seconds) + 1)
