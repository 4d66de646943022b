"""The event loop's clock, which tests replace with a simulated one."""

import asyncio
from collections.abc import Callable
from contextvars import Context


def now() -> float:
    return asyncio.get_running_loop().time()


def call_later(seconds: float, function: Callable[..., None], *arguments: object) -> asyncio.TimerHandle:
    """Sets a timer that keeps no request's context."""
    return asyncio.get_running_loop().call_later(seconds, function, *arguments, context=Context())
