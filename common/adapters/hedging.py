"""Sends a read twice if it takes long. A silent connection looks like a slow server, so the first request goes on."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")

MAX_DELAY_SECONDS = 3.0


async def hedge(
    send: Callable[[], Coroutine[Any, Any, T]],
    time_limit_seconds: float,
    may_repeat: Callable[[], bool] = lambda: True,
    is_good: Callable[[T], bool] = lambda _: True,
    discard: Callable[[T], None] = lambda _: None,
) -> T:
    """Returns the first call's result, or the second's if that is earlier and good. The caller enforces the time limit."""
    calls, winner = [first := asyncio.create_task(send())], None
    try:
        await asyncio.wait(calls, timeout=min(time_limit_seconds / 4, MAX_DELAY_SECONDS))
        if not first.done() and may_repeat():
            calls.append(asyncio.create_task(send()))
        for call in (await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED))[0]:
            if not call.exception() and is_good(call.result()):
                return (winner := call).result()
        await asyncio.wait([first])
        return (winner := first).result()
    finally:
        for call in calls:
            if call is not winner:
                call.cancel()
                call.add_done_callback(lambda ended: ended.cancelled() or ended.exception() or discard(ended.result()))
