"""Limits what the servers that one owner chose may cost.

Their DNS responses and certificates can be made to take long.
"""

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import Executor

from common.adapters.threads import run_to_end

# Lookups mostly wait for DNS, so several may run at once.
LOOKUPS_AT_ONCE = 8
# A thread pauses for this many times as long as it has computed. So an owner's TLS gets a fifth of a processor at most.
REST_FACTOR = 4
# If a lookup or one step of TLS computes for longer than this, the pause grows by the excess times the factor.
QUICK_LOOKUP_SECONDS = 0.002
QUICK_TLS_SECONDS = 0.01
PAUSE_FACTOR = 20


class Share:
    """What all calls of one owner may use: a few threads, with pauses, and a moment in each turn of the event loop."""

    def __init__(self, threads: Executor) -> None:
        self._threads = threads
        self._lookups = asyncio.Semaphore(LOOKUPS_AT_ONCE)
        self._decoding = asyncio.Semaphore()
        self._reading = asyncio.Lock()

    async def give_way(self) -> None:
        """Lets only one of the owner's calls go on in each turn of the event loop."""
        async with self._reading:
            await asyncio.sleep(0)

    async def look_up[T](self, work: Callable[[], T]) -> T:
        return await self._compute(work, self._lookups, QUICK_LOOKUP_SECONDS, LOOKUPS_AT_ONCE)

    async def decode_tls[T](self, work: Callable[[], T]) -> T:
        return await self._compute(work, self._decoding, QUICK_TLS_SECONDS, 1)

    async def _compute[T](
        self, work: Callable[[], T], slots: asyncio.Semaphore, quick_seconds: float, at_once: int
    ) -> T:
        """Runs `work` in a thread.

        It holds its slot until the pause after it is over.

        `at_once`: how many slots there are. Each pauses by itself, so several need longer pauses.
        """
        timed = _Timed(work)
        await slots.acquire()
        try:
            return await run_to_end(self._threads, timed)
        finally:
            seconds = timed.cpu_seconds
            pause = at_once * (REST_FACTOR * seconds + PAUSE_FACTOR * max(0, seconds - quick_seconds))
            # The timer also keeps this object, so that the pause outlasts the owner's calls.
            asyncio.get_running_loop().call_later(pause, self._end_pause, slots)

    def _end_pause(self, slots: asyncio.Semaphore) -> None:
        slots.release()


class _Timed[T]:
    """A call that notes how much CPU time its thread took, also if it raises."""

    def __init__(self, call: Callable[[], T]) -> None:
        self._call = call
        self.cpu_seconds = 0.0

    def __call__(self) -> T:
        began = time.thread_time()
        try:
            return self._call()
        finally:
            self.cpu_seconds = time.thread_time() - began
