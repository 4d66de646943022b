"""Waiting for something to become true: polled, with a limit that names what was waited for."""

import asyncio
import time
from collections.abc import Awaitable, Callable


def wait_until[T](condition: Callable[[], T | None], what: str, seconds: float = 30) -> T:
    """Returns the first truthy result."""
    deadline = time.monotonic() + seconds
    while not (response := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {seconds} s for {what}")
        time.sleep(0.05)
    return response


async def eventually[T](condition: Callable[[], Awaitable[T]], what: str, seconds: float = 30) -> T:
    """Like `wait_until`, without blocking the event loop."""
    deadline = time.monotonic() + seconds
    while not (response := await condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {seconds} s for {what}")
        await asyncio.sleep(0.05)
    return response
