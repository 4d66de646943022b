"""Decides how much of a limit each account may have."""

from collections import Counter


class Tally:
    """Counts things by account, and keeps no entry for an account that has none."""

    def __init__(self) -> None:
        self.of: Counter[str] = Counter()
        self.total = 0

    def add(self, account: str, count: int) -> None:
        self.total += count
        self.of[account] += count
        if not self.of[account]:
            del self.of[account]


class Shares:
    """Has `size` slots, and room for `queue` waiting requests.

    One account may use nine tenths of both, or only `size_each` and `queue_each`.
    """

    def __init__(self, size: int, queue: int, *, size_each: int | None = None, queue_each: int | None = None) -> None:
        self._size = size
        self._size_each = size_each or size
        self._queue = queue
        self._queue_each = queue_each or queue
        self.running = Tally()
        self.waiting = Tally()
        self._widened: dict[str, int] = {}

    def widen(self, account: str, max_size: int) -> None:
        self._widened[account] = min(max_size, self._size_of(account) + 1)

    def narrow(self, account: str) -> None:
        self._widened.pop(account, None)

    def may_run(self, account: str) -> bool:
        own = self.running.of[account]
        return own < self._size_of(account) and _has_room(self._size, self.running.total, own)

    def may_wait(self, account: str) -> bool:
        own = self.waiting.of[account]
        if self.may_run(account):
            # Slots that a bound on work leaves empty lengthen the queue, so the limit takes as large a burst.
            return _has_room(
                self._size + self._queue, self.running.total + self.waiting.total, self.running.of[account] + own
            )
        return own < self._queue_each and _has_room(self._queue, self.waiting.total, own)

    def _size_of(self, account: str) -> int:
        return self._widened.get(account, self._size_each)


def _has_room(size: int, used: int, own: int) -> bool:
    """The last tenth is a reserve.

    An account gets a place there only while it has fewer than are free.
    """
    reserve = max(1, size // 10)
    return size - used > min(reserve, own)
