"""Decides how much of a limit each payer may have."""

from collections import Counter

from common.domain.accounts.payer import Payer


class Tally:
    """Counts things by payer, and keeps no entry for a payer that has none."""

    def __init__(self) -> None:
        self.of: Counter[Payer] = Counter()
        self.total = 0

    def add(self, payer: Payer, count: int) -> None:
        self.total += count
        self.of[payer] += count
        if not self.of[payer]:
            del self.of[payer]


class Shares:
    """Has `size` slots, and room for `queue` waiting requests.

    One payer may use nine tenths of both, or only `size_each` and `queue_each`.
    """

    def __init__(self, size: int, queue: int, *, size_each: int | None = None, queue_each: int | None = None) -> None:
        self._size = size
        self._size_each = size_each or size
        self._queue = queue
        self._queue_each = queue_each or queue
        self.running = Tally()
        self.waiting = Tally()
        self._widened: dict[Payer, int] = {}

    def widen(self, payer: Payer, max_size: int) -> None:
        self._widened[payer] = min(max_size, self._size_of(payer) + 1)

    def narrow(self, payer: Payer) -> None:
        self._widened.pop(payer, None)

    def may_run(self, payer: Payer) -> bool:
        own = self.running.of[payer]
        return own < self._size_of(payer) and _has_room(self._size, self.running.total, own)

    def may_wait(self, payer: Payer) -> bool:
        own = self.waiting.of[payer]
        if self.may_run(payer):
            # Slots that a bound on work leaves empty lengthen the queue, so the limit takes as large a burst.
            return _has_room(
                self._size + self._queue, self.running.total + self.waiting.total, self.running.of[payer] + own
            )
        return own < self._queue_each and _has_room(self._queue, self.waiting.total, own)

    def _size_of(self, payer: Payer) -> int:
        return self._widened.get(payer, self._size_each)


def _has_room(size: int, used: int, own: int) -> bool:
    """The last tenth is a reserve.

    A payer gets a place there only while it has fewer than are free.
    """
    reserve = max(1, size // 10)
    return size - used > min(reserve, own)
