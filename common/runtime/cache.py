"""An in-memory cache with a limit in bytes, whose entries go stale with age or when their source changes."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class _Entry[Value]:
    value: Value
    size_bytes: int
    expires_at: float
    invalidated: asyncio.Event
    subscription: ExitStack


class Cache[Key, Value]:
    """Evicts the entries that were loaded first when it holds more than `max_bytes`.

    `size_of` returns a value's size in bytes.

    Without `size_of`, the limit counts entries.
    """

    def __init__(self, max_bytes: int, max_age_seconds: float, size_of: Callable[[Value], int] = lambda _: 1) -> None:
        self._max_bytes = max_bytes
        self._max_age_seconds = max_age_seconds
        self._size_of = size_of
        self._entries: dict[Key, _Entry[Value]] = {}
        self._size_bytes = 0

    def get(self, key: Key) -> Value | None:
        """Returns the value if it is fresh."""
        entry = self._entries.get(key)
        if entry is None or entry.invalidated.is_set() or time.monotonic() >= entry.expires_at:
            return None
        return entry.value

    def get_stale(self, key: Key) -> Value | None:
        """Returns the value even if it is stale, so that a reload can reuse the parts that haven't changed."""
        entry = self._entries.get(key)
        return None if entry is None else entry.value

    async def load(
        self, key: Key, read: Callable[[], Awaitable[Value]], changes: AbstractContextManager[asyncio.Event]
    ) -> Value:
        """Calls `read`, and caches and returns its value.

        Errors aren't cached.

        `changes` is a subscription whose event invalidates the entry. It stays open until the entry is evicted or
        replaced.
        """
        with ExitStack() as subscription:
            # Both start before the read, so a change during the read makes the value stale.
            invalidated = subscription.enter_context(changes)
            expires_at = time.monotonic() + self._max_age_seconds
            value = await read()
            entry = _Entry(value, self._size_of(value), expires_at, invalidated, subscription.pop_all())
        self._add(key, entry)
        return value

    def put(self, key: Key, value: Value, changes: AbstractContextManager[asyncio.Event] | None = None) -> None:
        """Caches a value that was read already.

        A change between that read and this call goes unnoticed until the entry expires.
        """
        subscription = ExitStack()
        invalidated = subscription.enter_context(changes) if changes else asyncio.Event()
        self._add(
            key,
            _Entry(value, self._size_of(value), time.monotonic() + self._max_age_seconds, invalidated, subscription),
        )

    def _add(self, key: Key, entry: _Entry[Value]) -> None:
        self.discard(key)
        self._entries[key] = entry
        self._size_bytes += entry.size_bytes
        while self._size_bytes > self._max_bytes:
            self.discard(next(iter(self._entries)))

    async def wait_until_stale(self, key: Key, value: Value) -> None:
        """Returns when `get` no longer returns this value: it has expired, or was invalidated, evicted or replaced."""
        while self.get(key) is value:
            entry = self._entries[key]
            with suppress(TimeoutError):
                async with asyncio.timeout(entry.expires_at - time.monotonic()):
                    await entry.invalidated.wait()

    def __iter__(self) -> Iterator[Key]:
        """Yields all keys, also those of stale entries."""
        return iter(self._entries)

    def discard(self, key: Key) -> None:
        if entry := self._entries.pop(key, None):
            self._size_bytes -= entry.size_bytes
            entry.subscription.close()
            entry.invalidated.set()
