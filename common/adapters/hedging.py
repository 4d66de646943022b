"""Sends a read twice if it takes long.

A silent connection looks like a slow server, so the first request goes on.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

MAX_DELAY_SECONDS = 3.0


async def hedge[T](
    send: Callable[[], Coroutine[Any, Any, T]],
    time_limit_seconds: float,
    may_repeat: Callable[[], bool] = lambda: True,
    is_good: Callable[[T], bool] = lambda _: True,
    discard: Callable[[T], object] = lambda _: None,
) -> T:
    """Returns the first call's result, or the second's if it is good and the first has none.

    The caller limits the time.
    """
    calls, winner = [first := asyncio.create_task(send())], None
    try:
        await asyncio.wait(calls, timeout=min(time_limit_seconds / 4, MAX_DELAY_SECONDS))
        if not first.done() and may_repeat():
            calls.append(asyncio.create_task(send()))
        pending = set(calls)
        while pending and not (first.done() and first.exception() is None):
            ended, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            for call in ended:
                if not call.exception() and is_good(call.result()):
                    return (winner := call).result()
        return (winner := first).result()
    finally:
        for call in calls:
            if call is not winner:
                call.cancel()
                call.add_done_callback(lambda ended: ended.cancelled() or ended.exception() or discard(ended.result()))
