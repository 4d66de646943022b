"""Keeps idle render processes for their owners' next pictures, because a new process costs more than a small picture.

A worker has memory for a full-sized process in each of its slots. The most recently used idle processes occupy the
slots in which nothing renders. All others share a bound on memory, and those whose owners have rendered least of late
end first.
"""

import asyncio
import time
from collections import Counter
from dataclasses import dataclass

from common.observability.telemetry import CHILDREN_KEPT
from common.runtime.cgroups import usable_bytes
from worker.pool.process_handles import RenderProcess

# Fits into the 512 MiB that Compose and Kubernetes allow for the worker itself.
_DEFAULT_BYTES = 192 << 20
_DEFAULT_SHARE_OF_MACHINE = 8
# Beside those in slots. Containers limit the number of processes, and each takes file descriptors.
MAX_PROCESSES = 64
# A process that is idle for this long releases the memory that it keeps for its next picture.
REST_SECONDS = 1.0
# Those in the first half of the bound wait longer: they are likely to render again, and would pay page faults for it.
BUSY_REST_SECONDS = 10.0
# A process in a slot keeps its last picture for this long (see last_picture.py). The others free theirs when they rest.
PICTURE_SECONDS = 10.0
# After so many renders, all earlier ones count half. This also bounds how many owners are remembered.
HALF_LIFE_RENDERS = 512


def default_idle_bytes() -> int:
    return min(_DEFAULT_BYTES, usable_bytes() // _DEFAULT_SHARE_OF_MACHINE)


@dataclass(slots=True, eq=False)
class _Idle:
    """A render process that waits for work.

    `size_bytes` is None until it is measured.
    """

    process: RenderProcess
    since: float
    size_bytes: int | None = None
    rest_seconds: float = REST_SECONDS


class IdleProcesses:
    """Each `take` occupies one of the `slots`, until `release`."""

    def __init__(self, slots: int, max_bytes: int, max_seconds: float) -> None:
        self._free_slots = slots
        self._max_bytes = max_bytes
        self._max_seconds = max_seconds
        # The most recently used one comes first.
        self._idle: list[_Idle] = []
        self._timer: asyncio.TimerHandle | None = None
        self._renders = Counter[str]()
        self._until_halving = HALF_LIFE_RENDERS

    def take(self, owner: str | None) -> RenderProcess | None:
        """Returns the owner's most recently used process.

        If there is none, or no owner, ends others for a new one if needed.
        """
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
            self._count_render(process.owner)
            self._idle.insert(0, _Idle(process, time.monotonic()))
            CHILDREN_KEPT.inc()
            self._check_later()

    def end_all(self) -> None:
        for each in list(self._idle):
            self._end(each)
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _count_render(self, owner: str) -> None:
        self._renders[owner] += 1
        self._until_halving -= 1
        if not self._until_halving:
            self._until_halving = HALF_LIFE_RENDERS
            self._renders = Counter({name: count // 2 for name, count in self._renders.items() if count > 1})

    def _outside_slots(self) -> list[_Idle]:
        """The busiest owners' come first, and among equals the most recently used.

        An owner's nth process counts an nth.
        """
        seen = dict[str, int]()
        worth = dict[_Idle, float]()
        for each in self._idle:
            owner = each.process.owner
            seen[owner] = seen.get(owner, 0) + 1
            worth[each] = self._renders[owner] / seen[owner]
        return sorted(self._idle[self._free_slots :], key=worth.__getitem__, reverse=True)

    def _keep_within_bound(self) -> None:
        free_bytes = self._max_bytes
        for number, each in enumerate(self._outside_slots()):
            if each.size_bytes is None and each.process.memory:
                each.size_bytes = each.process.memory.measure()
            # A process that is too large doesn't push out the smaller ones after it.
            if each.size_bytes is None or each.size_bytes > free_bytes or number >= MAX_PROCESSES:
                self._end(each)
            else:
                free_bytes -= each.size_bytes
                each.rest_seconds = BUSY_REST_SECONDS if free_bytes > self._max_bytes // 2 else REST_SECONDS

    def _check_later(self) -> None:
        if self._idle and not self._timer:
            self._timer = asyncio.get_running_loop().call_later(REST_SECONDS, self._check)

    def _check(self) -> None:
        self._timer, now = None, time.monotonic()
        for number, each in enumerate(list(self._idle)):
            each.size_bytes = None  # it may have shrunk or grown
            if now - each.since >= self._max_seconds:
                self._end(each)
            elif now - each.since >= each.rest_seconds:
                each.process.rest(keeps_picture=number < self._free_slots and now - each.since < PICTURE_SECONDS)
        self._keep_within_bound()
        self._check_later()

    def _end(self, idle: _Idle) -> None:
        self._remove(idle)
        idle.process.end()

    def _remove(self, idle: _Idle) -> None:
        self._idle.remove(idle)
        CHILDREN_KEPT.dec()
