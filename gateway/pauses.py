"""Makes clients wait whose requests keep the process to themselves.

Turns count requests, and one caller may send a hundred a second. If each takes ten milliseconds in one piece, that is all the time
there is. So whatever makes a request slow, the next ones of its group make up for that time by waiting.

A group is a caller, all who follow links to one owner's images, or all who send expired tokens of one account. A request's group is
in `request.state.group` as soon as it is known.
"""

import asyncio
import time
import types
from collections.abc import AsyncIterator, Awaitable, Callable, Generator
from contextlib import asynccontextmanager
from typing import Any, TypeVar

from starlette.types import ASGIApp, Receive, Scope, Send

from common.adapters.threads import Timed
from common.domain.image import Principal
from gateway.places import Turns

# A request may compute for so long in one piece.
QUICK_SECONDS = 0.003
PAUSE_FACTOR = 3
# No piece on the event loop counts for more. A longer one has probably collected the garbage or imported a module.
LONGEST_PIECE_SECONDS = 0.05

T = TypeVar("T")


class Pauses:
    """Until when each group has to wait."""

    def __init__(self) -> None:
        self.quick_seconds = QUICK_SECONDS
        self._until: dict[str, float] = {}
        self._waiting = Turns()

    def count(self, group: Principal | None, cpu_seconds: float) -> None:
        """Notes that a request has computed for so long in one piece."""
        if group and cpu_seconds > self.quick_seconds:
            now = time.monotonic()
            self._until = {subject: until for subject, until in self._until.items() if until > now}
            self._until[group.subject] = self._until.get(group.subject, now) + PAUSE_FACTOR * (cpu_seconds - self.quick_seconds)

    async def wait(self, group: Principal) -> None:
        """Returns when the group's pause is over. Requests go on one by one, because each may cause another pause."""
        if self._left_seconds(group) > 0:
            async with self._waiting.of(group):
                await asyncio.sleep(self._left_seconds(group))

    def _left_seconds(self, group: Principal) -> float:
        return self._until.get(group.subject, 0) - time.monotonic()

    async def in_thread(self, group: Principal, work: Callable[[], T]) -> T:
        """Runs `work` in a thread, and counts its time. While a thread runs Python code, other requests can't."""
        timed = Timed(work)
        try:
            return await asyncio.to_thread(timed)
        finally:
            self.count(group, timed.cpu_seconds)


class PausingTurns:
    """Like `Turns`, but each turn begins with the caller's pause. A request may get its turn long after it was admitted."""

    def __init__(self, pauses: Pauses, at_once: int = 1) -> None:
        self._pauses = pauses
        self._turns = Turns(at_once)

    @asynccontextmanager
    async def of(self, caller: Principal) -> AsyncIterator[None]:
        async with self._turns.of(caller):
            await self._pauses.wait(caller)
            yield


class CountTime:
    """A middleware that tells the gateway's `pauses` how long a request computes between its waits."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        pauses, state = scope["app"].state.gateway.pauses, scope.get("state", {})
        await _timed(self._app(scope, receive, send), lambda seconds: pauses.count(state.get("group"), seconds))


@types.coroutine
def _timed(work: Awaitable[None], count: Callable[[float], None]) -> Generator[Any, None, None]:
    """Awaits `work`, and tells `count` the CPU seconds of each piece between two waits."""
    pieces = work.__await__()
    error: BaseException | None = None
    while True:
        began = time.thread_time()
        try:
            awaited = pieces.send(None) if error is None else pieces.throw(error)
        except StopIteration:
            return
        finally:
            error = None
            count(min(time.thread_time() - began, LONGEST_PIECE_SECONDS))
        try:
            yield awaited
        except BaseException as thrown:  # noqa: BLE001 - it is meant for `work`
            error = thrown
