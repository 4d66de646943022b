"""Adds up the CPU time that render processes spend for one call, whether it succeeds, fails or is repeated."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_SCHEDULER_CLOCK = 2
_SPENT: ContextVar[list[float] | None] = ContextVar("CPU seconds", default=None)


@contextmanager
def cpu_meter() -> Iterator[list[float]]:
    """Yields a list that gets the seconds of each `metered` block within this one."""
    spent: list[float] = []
    token = _SPENT.set(spent)
    try:
        yield spent
    finally:
        _SPENT.reset(token)


@contextmanager
def metered(pid: int, max_seconds: float) -> Iterator[None]:
    """Measures a process from outside, because it could lie.

    If it has ended, or this system doesn't tell, the elapsed time counts, up to `max_seconds`.
    """
    if (spent := _SPENT.get()) is None:
        yield
        return
    before = _cpu_seconds(pid)
    began = time.monotonic()
    try:
        yield
    finally:
        after = _cpu_seconds(pid)
        spent.append(min(time.monotonic() - began, max_seconds) if before is None or after is None else after - before)


def _cpu_seconds(pid: int) -> float | None:
    """Reads a process's CPU clock. Linux derives its id from the process's, as clock_getcpuclockid(3) does."""
    if sys.platform != "linux":
        return None
    try:
        return time.clock_gettime(~pid << 3 | _SCHEDULER_CLOCK)
    except OSError:
        return None
