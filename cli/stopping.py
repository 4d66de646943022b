"""Ends a command's work when the user asks for it."""

import asyncio
from collections.abc import Coroutine
from typing import Any


async def finishes(work: Coroutine[Any, Any, None], stop: asyncio.Event) -> bool:
    """Runs the work and raises what it raises. If `stop` is set first, cancels it and returns False."""
    working, stopping = asyncio.create_task(work), asyncio.create_task(stop.wait())
    try:
        await asyncio.wait([working, stopping], return_when=asyncio.FIRST_COMPLETED)
        if working.done():
            working.result()
        return working.done()
    finally:
        working.cancel()
        stopping.cancel()
        await asyncio.wait([working, stopping])
