"""Runs blocking calls in threads."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from typing import TypeVar

T = TypeVar("T")

# An object store's threads: more than the gateway lets one caller use. A thread starts when it is first needed.
THREADS = 64


async def run_to_end(threads: Executor | None, call: Callable[[], T]) -> T:
    """Runs the call in one of the `threads` (None: the event loop's own), and returns its result.

    A thread can't be stopped. So a caller that is cancelled first waits for the end of the call. Then nothing runs on
    behind its back, and whatever the call has opened can be closed.
    """
    return await wait_to_end(asyncio.get_running_loop().run_in_executor(threads, call))


async def wait_to_end(running: asyncio.Future[T]) -> T:
    """Returns the result.

    A caller that is cancelled doesn't cancel `running`, but first waits for its end.
    """
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait([running])
        # Otherwise the event loop would log the exception as never retrieved.
        running.exception()
        raise
