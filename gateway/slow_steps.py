"""Makes callers wait whose requests keep the event loop to themselves.

Turns count requests, and one caller may send a hundred a second. If each takes ten milliseconds in one piece, that is all the time
there is. So whatever makes a request slow, its caller's next ones make up for that time by waiting.
"""

import asyncio
import time
import types
from collections.abc import Awaitable, Callable, Generator
from typing import Any

from starlette.types import ASGIApp, Receive, Scope, Send

from common.images import Principal

# A step here is what a request does between two waits, not a step of a processing. So much CPU time of each is free.
QUICK_SECONDS = 0.003
PAUSE_FACTOR = 3
# No step counts for more. A longer one has probably collected the garbage or imported a module.
LONGEST_STEP_SECONDS = 0.05


class Pauses:
    """Until when each caller has to wait. `count` takes the CPU seconds of one step."""

    def __init__(self, quick_seconds: float = QUICK_SECONDS) -> None:
        self._quick_seconds = quick_seconds
        self._until: dict[str, float] = {}

    def count(self, caller: Principal | None, step_seconds: float) -> None:
        if caller and step_seconds > self._quick_seconds:
            now = time.monotonic()
            self._until = {subject: until for subject, until in self._until.items() if until > now}
            pause = PAUSE_FACTOR * (min(step_seconds, LONGEST_STEP_SECONDS) - self._quick_seconds)
            self._until[caller.subject] = self._until.get(caller.subject, now) + pause

    async def wait(self, caller: Principal) -> None:
        if (left := self._until.get(caller.subject, 0) - time.monotonic()) > 0:
            await asyncio.sleep(left)


class SlowSteps:
    """A middleware that counts each step of a request in the gateway's `pauses`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        pauses, state = scope["app"].state.gateway.pauses, scope.get("state", {})
        await _timed(self._app(scope, receive, send), lambda seconds: pauses.count(state.get("caller"), seconds))


@types.coroutine
def _timed(work: Awaitable[None], count: Callable[[float], None]) -> Generator[Any, None, None]:
    """Awaits `work`, and tells `count` the CPU seconds of each step."""
    steps = work.__await__()
    error: BaseException | None = None
    while True:
        began = time.thread_time()
        try:
            awaited = steps.send(None) if error is None else steps.throw(error)
        except StopIteration:
            return
        finally:
            error = None
            count(time.thread_time() - began)
        try:
            yield awaited
        except BaseException as thrown:  # noqa: BLE001 - it is meant for `work`
            error = thrown
