"""Wakes waiting tasks in batches, so that many waiters for one key don't delay the waiters for another."""

import asyncio
from collections import defaultdict, deque
from collections.abc import Iterator
from contextlib import contextmanager

# How many waiters for one key are woken in each iteration of the event loop. Without a limit, they would delay all
# other requests.
AT_ONCE = 8


class Waiters[Key]:
    """A key says what a task waits for."""

    def __init__(self) -> None:
        self._by_key: defaultdict[Key, set[asyncio.Event]] = defaultdict(set)
        self._to_wake: dict[Key, deque[asyncio.Event]] = {}

    @property
    def keys(self) -> set[Key]:
        """The keys that have waiters."""
        return set(self._by_key)

    def __bool__(self) -> bool:
        return bool(self._by_key)

    @contextmanager
    def waiting_for(self, key: Key) -> Iterator[asyncio.Event]:
        """Yields an event that `wake` sets."""
        woken = asyncio.Event()
        self._by_key[key].add(woken)
        try:
            yield woken
        finally:
            self._by_key[key].remove(woken)
            if not self._by_key[key]:
                del self._by_key[key]

    def wake(self, key: Key) -> None:
        """Wakes the first few at once, and the others in the next turns of the event loop."""
        waiting = self._by_key.get(key, set())
        if key in self._to_wake:
            self._to_wake[key].extend(waiting.difference(self._to_wake[key]))
        else:
            self._to_wake[key] = deque(waiting)
            self._wake_some(key)

    def _wake_some(self, key: Key) -> None:
        left = self._to_wake[key]
        for _ in range(min(AT_ONCE, len(left))):
            left.popleft().set()
        if left:
            asyncio.get_running_loop().call_soon(self._wake_some, key)
        else:
            del self._to_wake[key]
