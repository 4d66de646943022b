"""Keeps idle render processes for their owners' next pictures, because a new process costs more than a small picture.

A worker has memory for a full-sized process in each of its slots. The most recently used idle processes occupy the slots in which
nothing renders. All others share a bound on memory, and the least recently used ones end first.
"""

import asyncio
import time
from dataclasses import dataclass

from common.observability.telemetry import CHILDREN_KEPT
from worker.pool.memory import machine_bytes
from worker.pool.processes import RenderProcess

# Fits into the 512 MiB that Compose and Kubernetes allow for the worker itself.
_DEFAULT_BYTES = 192 << 20
_DEFAULT_SHARE_OF_MACHINE = 8
# Beside those in slots. Containers limit the number of processes, and each takes file descriptors.
MAX_PROCESSES = 64
# A process that is idle for this long releases the memory that it keeps for its next picture.
REST_SECONDS = 1.0


def default_idle_bytes() -> int:
    return min(_DEFAULT_BYTES, machine_bytes() // _DEFAULT_SHARE_OF_MACHINE)


@dataclass(slots=True, eq=False)
class _Idle:
    """`size_bytes` is None until it is measured."""

    process: RenderProcess
    since: float
    size_bytes: int | None = None


class IdleProcesses:
    """Each `take` occupies one of the `slots`, until `release`."""

    def __init__(self, slots: int, max_bytes: int, max_seconds: float) -> None:
        self._free_slots = slots
        self._max_bytes = max_bytes
        self._max_seconds = max_seconds
        # The most recently used one comes first.
        self._idle: list[_Idle] = []
        self._timer: asyncio.TimerHandle | None = None

    def take(self, owner: str | None) -> RenderProcess | None:
        """Returns the owner's most recently used process. If there is none, or no owner, makes room for a new process."""
        self._free_slots -= 1
        found = next((each for each in self._idle if each.process.owner == owner), None)
        if found:
            self._remove(found)
        self._keep_within_bound()
        return found.process if found else None

    def release(self, process: RenderProcess | None) -> None:
        """Frees a slot, and keeps its process if there is one."""
        self._free_slots += 1
        if process:
            self._idle.insert(0, _Idle(process, time.monotonic()))
            CHILDREN_KEPT.inc()
            self._check_later()

    def end_all(self) -> None:
        for each in list(self._idle):
            self._end(each)
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _keep_within_bound(self) -> None:
        room = self._max_bytes
        for number, each in enumerate(self._idle[self._free_slots :]):
            if each.size_bytes is None and each.process.memory:
                each.size_bytes = each.process.memory.measure()
            # A process that is too large doesn't push out the smaller ones after it.
            if each.size_bytes is None or each.size_bytes > room or number >= MAX_PROCESSES:
                self._end(each)
            else:
                room -= each.size_bytes

    def _check_later(self) -> None:
        if self._idle and not self._timer:
            self._timer = asyncio.get_running_loop().call_later(REST_SECONDS, self._check)

    def _check(self) -> None:
        self._timer, now = None, time.monotonic()
        for each in list(self._idle):
            each.size_bytes = None  # it may have shrunk or grown
            if now - each.since >= self._max_seconds:
                self._end(each)
            elif now - each.since >= REST_SECONDS:
                each.process.rest()
        self._keep_within_bound()
        self._check_later()

    def _end(self, idle: _Idle) -> None:
        self._remove(idle)
        idle.process.end()

    def _remove(self, idle: _Idle) -> None:
        self._idle.remove(idle)
        CHILDREN_KEPT.dec()
