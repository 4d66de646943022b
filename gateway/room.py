"""Counts the memory of all connections, and chooses which to close when they take too much, or when there are too many."""

import asyncio
from collections import Counter
from collections.abc import Callable, Hashable
from typing import Protocol

from common.observability.telemetry import log

# Of the limit, how much stays in use. Several connections are closed at once, because finding them takes time.
KEPT = 0.9
# Clients without a token or link lose their connections as if they had so many times as much.
STRANGERS_FACTOR = 10
# How often the system's buffers of all connections are measured, and how many in one turn of the event loop.
BUFFER_SECONDS = 0.5
MEASURED_AT_ONCE = 500


class Connection(Protocol):
    @property
    def group(self) -> str | None:
        """Whose it is: a caller's, or that of the visitors of one owner's links. None stands for all other clients."""

    @property
    def subgroup(self) -> str | None:
        """Within a group, the subgroup that has most loses its connections first. For a caller or link, it is the path. New
        requests go by their size, and small ones that haven't arrived yet have their own, so that large ones push out neither."""

    @property
    def is_at_work(self) -> bool:
        """Within a group, those that aren't are closed first."""

    used_at: float
    is_new: bool
    """Whether its request has a usual size, and was read in this turn of the event loop. Nobody knows yet whose it is."""

    @property
    def memory_bytes(self) -> int: ...

    @property
    def is_alive(self) -> bool: ...

    def measure_buffers(self) -> None: ...

    def abort(self) -> None: ...


class Memory:
    """The memory of all connections. It is a running sum, because adding up thousands takes milliseconds."""

    def __init__(self, limit_bytes: int) -> None:
        self._limit_bytes = limit_bytes
        self._sizes: dict[Connection, int] = {}
        self._total_bytes = 0
        self._measuring: asyncio.Task[None] | None = None

    def count(self, connection: Connection) -> None:
        """Notes what the connection takes now, and makes room if all take too much."""
        self.forget(connection)
        if connection.is_alive:
            self._sizes[connection] = size = connection.memory_bytes
            self._total_bytes += size
            self._measuring = self._measuring or asyncio.create_task(self._measure_buffers())
        if self._total_bytes > self._limit_bytes:
            alive = {each: each.memory_bytes for each in self._sizes if each.is_alive}
            self._sizes = make_room(alive, self._limit_bytes, "MAX_CONNECTIONS_BYTES")
            self._total_bytes = sum(self._sizes.values())

    def forget(self, connection: Connection) -> None:
        self._total_bytes -= self._sizes.pop(connection, 0)

    async def _measure_buffers(self) -> None:
        try:
            while self._sizes:
                await asyncio.sleep(BUFFER_SECONDS)
                for number, each in enumerate(list(self._sizes), 1):
                    if each.is_alive:
                        each.measure_buffers()
                    self.count(each)
                    if number % MEASURED_AT_ONCE == 0:
                        await asyncio.sleep(0)
        finally:
            self._measuring = None


def make_room(sizes: dict[Connection, int], limit: int, what: str) -> dict[Connection, int]:
    """Closes connections until their sizes are well below the limit, always one of the group that has most. Within the group, it is
    the oldest of the subgroup that has most. So a crowd for one link doesn't end the downloads of another.

    Returns the sizes of those that stay. `what`: the name of the limit, for the log."""
    total = sum(sizes.values())
    if total <= limit * KEPT:
        return sizes
    groups = {each: "new requests" if each.is_new else each.group for each in sizes}
    weights = {each: size * (1 if groups[each] else STRANGERS_FACTOR) for each, size in sizes.items()}
    # In each order, the last one is the first to go.
    newest_first = sorted(sizes, key=lambda each: each.used_at, reverse=True)
    of_subgroup = _sums(newest_first, weights, lambda each: (groups[each], each.subgroup))
    ranks = _sums(sorted(sizes, key=lambda each: (not each.is_at_work, of_subgroup[each])), weights, groups.__getitem__)
    staying = sorted(ranks, key=ranks.__getitem__)
    while total > limit * KEPT:
        closed = staying.pop()
        total -= sizes[closed]
        closed.abort()
    log.warning("connections closed to make room", limit=what, closed=len(sizes) - len(staying))
    return {each: sizes[each] for each in staying}


def _sums(order: list[Connection], sizes: dict[Connection, int], key: Callable[[Connection], Hashable]) -> dict[Connection, int]:
    """Returns for each connection the size of itself and of all before it with the same key."""
    held: Counter[Hashable] = Counter()
    sums = {}
    for each in order:
        held[kind := key(each)] += sizes[each]
        sums[each] = held[kind]
    return sums
