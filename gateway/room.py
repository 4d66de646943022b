"""Chooses which connections to close when there are too many, or when they take too much memory."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable
from typing import Protocol

from common.telemetry import log

# Of the limit, how much stays in use. Several connections are closed at once, because finding them takes time.
KEPT = 0.9
# Clients without a token or link lose their connections as if they had so many times as much.
STRANGERS_FACTOR = 10


class Connection(Protocol):
    @property
    def group(self) -> str | None:
        """Whose it is: a caller's, or that of the visitors of one owner's links. None stands for all other clients."""

    @property
    def path(self) -> str | None:
        """What it asks for, if it has a group. Empty before a first request of usual size, so that large ones don't push it out."""

    @property
    def is_at_work(self) -> bool:
        """Within a group, those that aren't are closed first."""

    used_at: float
    is_new: bool
    """Whether its request has a usual size, and was read in this turn of the event loop. Nobody knows yet whose it is."""

    @property
    def memory_bytes(self) -> int: ...

    def abort(self) -> None: ...


def make_room(connections: Iterable[Connection], size_of: Callable[[Connection], int], limit: int, what: str) -> int:
    """Closes connections until their sizes are well below the limit, always one of the group that has most. Within the group, it is
    the oldest for the path that has most. So a crowd for one link doesn't end the downloads of another.

    Returns the size of those that stay. `what`: the name of the limit, for the log."""
    sizes = {each: size_of(each) for each in connections}
    total = sum(sizes.values())
    if total <= limit * KEPT:
        return total
    groups = {each: "new requests" if each.is_new else each.group for each in sizes}
    weights = {each: size * (1 if groups[each] else STRANGERS_FACTOR) for each, size in sizes.items()}
    # In each order, the last one is the first to go.
    of_path = _sums(sorted(sizes, key=lambda each: each.used_at, reverse=True), weights, lambda each: (groups[each], each.path))
    ranks = _sums(sorted(sizes, key=lambda each: (not each.is_at_work, of_path[each])), weights, groups.__getitem__)
    staying = sorted(ranks, key=ranks.__getitem__)
    while total > limit * KEPT:
        closed = staying.pop()
        total -= sizes[closed]
        closed.abort()
    log.warning("connections closed to make room", limit=what, closed=len(sizes) - len(staying))
    return total


def _sums(order: list[Connection], sizes: dict[Connection, int], key: Callable[[Connection], Hashable]) -> dict[Connection, int]:
    """Returns for each connection the size of itself and of all before it with the same key."""
    held: Counter[Hashable] = Counter()
    sums = {}
    for each in order:
        held[kind := key(each)] += sizes[each]
        sums[each] = held[kind]
    return sums
