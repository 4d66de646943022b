"""Clocks for tests that must not depend on how busy the machine is."""

import asyncio
import selectors
from typing import Any


class _Skipping(selectors.DefaultSelector):
    """Doesn't wait for timers: `skipped` seconds passed that way."""

    skipped = 0.0

    def select(self, timeout: float | None = None) -> Any:
        found = super().select(0 if timeout else timeout)
        if timeout and not found:
            self.skipped += timeout
        return found


class SkippingLoop(asyncio.SelectorEventLoop):
    """For coroutines that wait for nothing but the clock while a timer is running."""

    def __init__(self) -> None:
        self._skipping = _Skipping()
        super().__init__(self._skipping)

    def time(self) -> float:
        return super().time() + self._skipping.skipped
