"""Chooses which connections to close when there are too many, or when they take too much memory."""

from collections import Counter
from collections.abc import Callable, Iterable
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
    def worth(self) -> tuple[bool, float]:
        """Within a group, the lowest is closed first."""

    @property
    def memory_bytes(self) -> int: ...

    def abort(self) -> None: ...


def make_room(connections: Iterable[Connection], size_of: Callable[[Connection], int], limit: int, what: str) -> int:
    """Closes connections until their sizes are well below the limit, always one of the group that has most.

    Returns the size of those that stay. `what`: the name of the limit, for the log."""
    sizes = {each: size_of(each) for each in connections}
    total = sum(sizes.values())
    if total <= limit * KEPT:
        return total
    held: Counter[str | None] = Counter()
    # What its group still has when the connection is the next of them to go.
    ranks = {}
    for each in sorted(sizes, key=lambda each: each.worth, reverse=True):
        group = each.group
        held[group] += sizes[each] * (1 if group else STRANGERS_FACTOR)
        ranks[each] = held[group]
    staying = sorted(ranks, key=ranks.__getitem__)
    while total > limit * KEPT:
        closed = staying.pop()
        total -= sizes[closed]
        closed.abort()
    log.warning("connections closed to make room", limit=what, closed=len(sizes) - len(staying))
    return total
