"""Limits on slow requests, shared fairly between callers."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Hashable, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext
from typing import Any, Literal, cast
from weakref import WeakSet, WeakValueDictionary

from starlette.requests import ClientDisconnect

from common.domain.image import Principal
from common.errors import Unavailable

# A download takes up to a quarter of a megabyte of memory while its client reads slowly. The few that read ahead take more.
MAX_DOWNLOADS = 1000
# Requests for lists and usage, most of which wait for another one of the same caller.
MAX_LISTS = 200
# Requests for /metrics. They count as those of one caller, who gets half of these places.
MAX_SCRAPES = 200


class Places:
    """A limited number of places for requests of one kind. A caller gets another place while they hold fewer than are free.

    So one busy caller gets half of the places, two get a third each, and there is always one left for somebody else."""

    def __init__(self, count: int, what: str, each: int | None = None) -> None:
        """`what`: what takes the places, in the plural, for messages. `each`: how many a caller gets at most."""
        self._free = count
        self._each = each or count
        self._what = what
        self._held: Counter[str] = Counter()

    def has_one_for(self, caller: Principal) -> bool:
        return self._held[caller.subject] < min(self._free, self._each)

    @asynccontextmanager
    async def taken_by(self, caller: Principal) -> AsyncIterator[None]:
        """Raises Unavailable at once if there is none, because waiting requests would only make the crowd larger."""
        held = self._held[caller.subject]
        if not self.has_one_for(caller):
            reason = f"too many {self._what} are under way, {held} of them by this caller"
            raise Unavailable("gateway", reason, f"Too many {self._what} are under way, {held} of them yours; try again soon.")
        self._free -= 1
        self._held[caller.subject] += 1
        try:
            yield
        finally:
            self._free += 1
            self._held[caller.subject] -= 1
            if not self._held[caller.subject]:
                del self._held[caller.subject]


class AlternateTurns:
    """Lets a few things be done at once. Of those that wait, the one that was wanted last is next, and after it the one that has
    waited for longest. So nobody waits for a whole crowd, whether it came before or comes after.

    If more than `most` wait, this refuses the one that has waited for longest."""

    def __init__(self, at_once: int, most: int) -> None:
        self._free, self._most = at_once, most
        self._latest_is_next = True
        self._waiting: dict[Hashable, asyncio.Future[bool]] = {}

    @asynccontextmanager
    async def turn(self, key: Hashable) -> AsyncIterator[None]:
        """Only one may wait for each key. Raises Unavailable and ClientDisconnect."""
        if self._free:
            self._free -= 1
        else:
            with _unless_abandoned():
                await self._wait(key)
        try:
            yield
        finally:
            self._pass_on()

    async def _wait(self, key: Hashable) -> None:
        if len(self._waiting) >= self._most:
            # Not an exception: with its traceback, it would keep the refused request until the garbage collector comes.
            self._waiting.pop(next(iter(self._waiting))).set_result(False)
        turn = self._waiting[key] = asyncio.get_running_loop().create_future()
        try:
            # Shielded, because it may get its turn after the task was cancelled, and before the task notices.
            if not await asyncio.shield(turn):
                raise Unavailable("gateway", "too many wait for a turn")
        except asyncio.CancelledError:
            if turn.done() and turn.result():
                self._pass_on()
            raise
        finally:
            self._waiting.pop(key, None)

    def _pass_on(self) -> None:
        if self._waiting:
            following = next(reversed(self._waiting) if self._latest_is_next else iter(self._waiting))
            self._latest_is_next = not self._latest_is_next
            self._waiting.pop(following).set_result(True)
        else:
            self._free += 1

    def want_again(self, key: Hashable) -> None:
        """Makes it the latest one, if it waits."""
        if key in self._waiting:
            self._waiting[key] = self._waiting.pop(key)


class GroupTurns(AlternateTurns):
    """Turns for which each group first waits among itself. So one that comes in the middle of another group's crowd waits for only
    a few of them."""

    def __init__(self, at_once: int, most: int) -> None:
        super().__init__(at_once, most)
        self._at_once = at_once
        self._groups: WeakValueDictionary[Hashable, AlternateTurns] = WeakValueDictionary()

    def of(self, group: Hashable) -> AlternateTurns:
        return self._groups.setdefault(group, AlternateTurns(self._at_once, self._most))

    @asynccontextmanager
    async def turn_in(self, group: Hashable, key: Hashable) -> AsyncIterator[None]:
        """Raises Unavailable."""
        async with self.of(group).turn(key), self.turn(key):
            yield


# The tasks of requests whose clients have left, and the tasks that wait for a turn.
_abandoned: WeakSet[asyncio.Task[Any]] = WeakSet()
_waiting: set[asyncio.Task[Any]] = set()


def abandon(request: asyncio.Task[Any]) -> None:
    """Ends a request if it waits for a turn, now or later. Otherwise clients that ask and leave could fill the memory.

    Nothing else is interrupted: a cancelled query would cost a connection to the database."""
    _abandoned.add(request)
    if request in _waiting:
        request.cancel()


@contextmanager
def _unless_abandoned() -> Iterator[None]:
    """Goes around a wait for a turn. Raises ClientDisconnect instead of letting an abandoned request wait."""
    request = cast(asyncio.Task[Any], asyncio.current_task())
    if request in _abandoned:
        raise ClientDisconnect
    _waiting.add(request)
    try:
        yield
    except asyncio.CancelledError:
        if request in _abandoned and not request.uncancel():
            raise ClientDisconnect from None
        raise
    finally:
        _waiting.remove(request)


class Turn(asyncio.Semaphore):
    """Raises ClientDisconnect instead of letting an abandoned request wait."""

    async def acquire(self) -> Literal[True]:
        with _unless_abandoned() if self.locked() else nullcontext():
            return await super().acquire()


class Turns:
    """Lets each caller do a few things at once, by default one. Callers don't wait for each other."""

    def __init__(self, at_once: int = 1) -> None:
        self._at_once = at_once
        self._turns: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    def of(self, caller: Principal) -> asyncio.Semaphore:
        return self._turns.setdefault(caller.subject, Turn(self._at_once))

    @asynccontextmanager
    async def within(self, seconds: float, caller: Principal) -> AsyncIterator[None]:
        """Holds one of the caller's turns. Raises Unavailable if none comes free in time."""
        turn = self.of(caller)
        try:
            async with asyncio.timeout(seconds):
                await turn.acquire()
        except TimeoutError:
            raise Unavailable("gateway", f"this caller's other transfers took more than {seconds:g} s") from None
        try:
            yield
        finally:
            turn.release()
