"""Starts background work only for the jobs that take long enough to need it."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager


@asynccontextmanager
async def starting_after(seconds: float, work: Callable[[], Coroutine[None, None, None]]) -> AsyncIterator[None]:
    """Starts the work if the block lasts that long, and cancels it when the block ends."""
    task: asyncio.Task[None] | None = None

    def start() -> None:
        nonlocal task
        task = asyncio.create_task(work())

    # Most blocks end sooner, and a timer costs less than a task.
    timer = asyncio.get_running_loop().call_later(seconds, start)
    try:
        yield
    finally:
        timer.cancel()
        if task:
            task.cancel()
            await asyncio.wait([task])
