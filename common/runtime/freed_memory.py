"""Returns freed memory to the system after a burst.

glibc's allocator would keep most of it for good.
"""

import asyncio
import ctypes
import mmap
import time
from collections.abc import Callable
from pathlib import Path

INTERVAL_SECONDS = 2.0
# A process is idle if it uses less than this share of a core.
IDLE_SHARE = 0.05
# Released pages cost time when they are needed again. So what single requests use is left alone.
MIN_GROWTH_BYTES = 8 * 1024 * 1024
_STATM = Path("/proc/self/statm")


class Trimming:
    """Decides when to call `trim`: when the process is idle, and has grown since the last time."""

    def __init__(self, trim: Callable[[], object], resident_bytes: Callable[[], int]) -> None:
        self._trim = trim
        self._resident_bytes = resident_bytes
        self._least_bytes = resident_bytes()

    async def after_interval(self, cpu_share: float) -> None:
        resident = await asyncio.to_thread(self._resident_bytes)
        self._least_bytes = min(self._least_bytes, resident)
        if cpu_share < IDLE_SHARE and resident >= self._least_bytes + MIN_GROWTH_BYTES:
            await asyncio.to_thread(self._trim)  # a large heap takes many milliseconds
            self._least_bytes = await asyncio.to_thread(self._resident_bytes)


async def release_when_idle() -> None:
    """Runs until it is cancelled.

    Does nothing without glibc and /proc.
    """
    libc = ctypes.CDLL(None)
    if not hasattr(libc, "malloc_trim"):
        return
    trimming = Trimming(lambda: libc.malloc_trim(0), _resident_bytes)
    while True:
        used_seconds = time.process_time()
        await asyncio.sleep(INTERVAL_SECONDS)
        await trimming.after_interval((time.process_time() - used_seconds) / INTERVAL_SECONDS)


def _resident_bytes() -> int:
    """Returns 0 without /proc, or if no file can be opened now."""
    try:
        return int(_STATM.read_bytes().split()[1]) * mmap.PAGESIZE
    except OSError:
        return 0
