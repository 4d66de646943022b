"""Adds up the CPU time that render processes spend for one call, whether it succeeds, fails or is repeated."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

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
    """Source: `utime` and `stime` in proc(5)."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    except (OSError, IndexError):
        return None
