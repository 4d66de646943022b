"""Runs independent calls at the same time, so that their waits for a distant service overlap."""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable

AT_ONCE = 8


async def overlap[Item, Result](
    call: Callable[[Item], Awaitable[Result]], items: Iterable[Item], at_once: int = AT_ONCE
) -> list[Result]:
    """Returns the call's result for each item, in order.

    `results_ahead` explains the limit and errors.
    """
    return [result async for result in results_ahead(call, items, at_once)]


async def results_ahead[Item, Result](
    call: Callable[[Item], Awaitable[Result]], items: Iterable[Item], at_once: int = AT_ONCE
) -> AsyncGenerator[Result]:
    """Yields the call's result for each item, in order.

    At most `at_once` calls run or hold a result that isn't taken yet.

    A call's error is raised in place of its result. An error or `aclose` first lets the running calls end, so none is
    left half done. Cancelling the caller while it waits here cancels them.
    """
    begun: deque[asyncio.Future[Result]] = deque()
    try:
        for item in items:
            begun.append(asyncio.ensure_future(call(item)))
            if len(begun) >= at_once:
                yield await begun.popleft()
        while begun:
            yield await begun.popleft()
    except asyncio.CancelledError:
        for task in begun:
            task.cancel()
        raise
    finally:
        await asyncio.gather(*begun, return_exceptions=True)
