"""The gateway's one kind of limit: slots, and a queue in which accounts take turns.

A limit that *sheds* keeps its goodput under overload, by the adaptive LIFO of B. Maurer, "Fail at Scale" (2015). While an
account's queue doesn't drain, its newest request goes first, because that client is still there.
"""

import asyncio
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import Context
from dataclasses import dataclass, field

from common.domain.principal import pseudonym
from common.errors import Unavailable

DEADLINE_SECONDS = 30.0
# A queue doesn't drain if its oldest request has waited this long.
STANDING_SECONDS = 1.0
# A limit admits this much work ahead, at the rate at which work ends.
AHEAD_SECONDS, MAX_LEAD_SECONDS = 0.5, 2.0
# A request that has just got its slot counts as working for this long, because it probably will be.
STARTING_SECONDS = 0.25
# Workers have spare processes for further accounts, so this many get in beyond the bound on work.
SPARE_ACCOUNTS = 4
# A shed request counts as demand for this long, which is the usual interval of measurements.
DEMAND_SECONDS = 15.0


class _Slots:
    """Counts slots by account. The last tenth is a reserve: an account gets one of those only while it has fewer than are free."""

    def __init__(self, size: int, each: int | None = None, total: "_Slots | None" = None) -> None:
        self.held: Counter[str] = Counter()
        self.size, self.used, self._total = size, 0, total
        self._reserve = max(1, size // 10)
        self._each = each or size

    def has_one_for(self, account: str) -> bool:
        return self.held[account] < self._each and self.size - self.used > min(self._reserve, self.held[account])

    def add(self, account: str, count: int) -> None:
        if self._total:
            self._total.add(account, count)
        self.used += count
        self.held[account] += count
        if not self.held[account]:
            del self.held[account]


@dataclass(eq=False, slots=True)
class _Request:
    """A request for a slot. `works`: how many reasons there are to count it as working. `starting` ends the first one."""

    account: str
    has_slot: bool = False
    has_worked: bool = False
    has_waited: bool = False
    works: int = 0
    granted_at: float = 0
    work_seconds: float = 0
    starting: asyncio.TimerHandle | None = None
    woken: asyncio.Event = field(init=False)
    deadline: asyncio.Timeout = field(init=False)


class Limit:
    """Implements the port `Slots`. Lets `size` things run at once, and `queue` more wait for up to `deadline_seconds`.

    One account may use nine tenths of both. A slot that comes free goes to the waiting account that has fewest, and accounts with
    equally many alternate. `what` names the work in messages, in the plural. `size_each` and `queue_each` give one account less
    than the nine tenths. `on_refusal` is called for each request that gets no slot. `on_demand` gets each new number of requests
    that wait or were just refused.

    With `min_work`, the queue also waits while that many holders are `working`, plus as many as have ended in AHEAD_SECONDS."""

    def __init__(
        self,
        what: str,
        size: int,
        queue: int,
        deadline_seconds: float = DEADLINE_SECONDS,
        on_refusal: Callable[[], None] = lambda: None,
        *,
        size_each: int | None = None,
        queue_each: int | None = None,
        on_demand: Callable[[int], None] | None = None,
        sheds: bool = False,
        min_work: int = 0,
    ) -> None:
        self._what, self._deadline_seconds, self._on_refusal, self._on_demand = what, deadline_seconds, on_refusal, on_demand
        self._present, self._working = _Slots(size + queue), _Slots(size)
        self._running, self._queued = _Slots(size, size_each, self._present), _Slots(queue, queue_each, self._present)
        self._waiting: dict[str, OrderedDict[_Request, float]] = {}  # each with the time since which it waits
        self._of_task: dict[object, _Request] = {}
        self._sheds, self._min_work = sheds, min_work
        self._just_ended = self._just_refused = 0

    @property
    def running(self) -> int:
        return self._running.used

    @property
    def waiting(self) -> int:
        return self._queued.used

    def set_min_work(self, count: int) -> None:
        self._min_work = count
        self._admit()

    def is_free_for(self, account: str) -> bool:
        """Returns whether the account would get a slot without waiting."""
        if self._min_work and self._working.used >= (bound := self._min_work + self._just_ended):
            accounts = len(self._working.held)
            # An account below its even share still gets in, so that it doesn't wait for another's slow work.
            if (self._working.held[account] + 1) * accounts > max(bound, accounts) or accounts >= bound + SPARE_ACCOUNTS:
                return False
        return self._running.has_one_for(account)

    @asynccontextmanager
    async def slot(self, account: str, *, was_admitted: bool = False) -> AsyncIterator[None]:
        task, request = asyncio.current_task(), _Request(account)
        outer, self._of_task[task] = self._of_task.pop(task, None), request
        try:
            if self.is_free_for(account) or (was_admitted and self._has_room_for_admitted(account)):
                self._grant(request)
            else:
                await self._wait(request)
            yield
            if self._min_work:
                self._count_success(request)
        except Exception:
            if self._min_work and request.has_slot and not request.has_worked:
                # It was counted as working but led to no work, as with a missing file. The queue gets that time back.
                self._raise_bound(min(_now() - request.granted_at, STARTING_SECONDS))
            raise
        finally:
            self._of_task.pop(task, None)
            if outer and outer.has_slot:
                self._of_task[task] = outer
            # The slot may arrive between a cancellation and the moment when the task notices it.
            if request.has_slot:
                self._release(request)

    @contextmanager
    def working(self) -> Iterator[None]:
        began = _now()
        if request := self._of_task.get(asyncio.current_task()):
            request.has_worked = True
            self._count_work(request, 1)
        try:
            yield
        finally:
            if request:
                request.work_seconds += _now() - began
                self._count_work(request, -1)

    def has_waited(self) -> bool:
        """Returns whether this task had to wait for the slot that it holds."""
        return (request := self._of_task.get(asyncio.current_task())) is not None and request.has_waited

    def is_waiting(self, task: object) -> bool:
        return (request := self._of_task.get(task)) is not None and request in self._waiting.get(request.account, ())

    def renew(self, task: object) -> None:
        if self.is_waiting(task) and not (request := self._of_task[task]).deadline.expired():
            request.deadline.reschedule(_now() + self._deadline_seconds)
            if self._is_standing(queue := self._waiting[request.account]):
                queue.move_to_end(request)

    def _has_room_for_admitted(self, account: str) -> bool:
        """Any number of requests can share one admitted fetch, so they need a bound too."""
        return self._working.held[account] < 4 * (self._min_work + self._just_ended) and self._running.has_one_for(account)

    def _is_standing(self, queue: OrderedDict[_Request, float]) -> bool:
        return self._sheds and _now() - next(iter(queue.values())) > STANDING_SECONDS

    async def _wait(self, request: _Request) -> None:
        account, why = request.account, "the queue is full"
        # Slots that the bound on work leaves empty lengthen the queue, so it takes as large a burst.
        if not (self._present if self._min_work else self._queued).has_one_for(account):
            if not (self._sheds and account in self._waiting):
                self._count_refusal()
                raise self._refusal(account, why)
            self._dequeue(next(iter(self._waiting[account])))
        request.woken, request.has_waited = asyncio.Event(), True
        self._waiting.setdefault(account, OrderedDict())[request] = _now()
        self._queued.add(account, 1)
        self._report_demand()
        try:
            async with asyncio.timeout(self._deadline_seconds) as request.deadline:
                await request.woken.wait()
        except TimeoutError:
            why = f"no slot came free in {self._deadline_seconds:g} s"
        finally:
            if not request.woken.is_set():
                self._dequeue(request)
            if not request.has_slot:
                self._count_refusal()
        if not request.has_slot:
            raise self._refusal(account, why)

    def _admit(self) -> None:
        while self._waiting and (ready := list(filter(self.is_free_for, self._waiting))):
            account = min(ready, key=self._running.held.__getitem__)
            # Moves the account to the end, because `min` takes the first of equals.
            queue = self._waiting[account] = self._waiting.pop(account)
            self._grant(request := next(reversed(queue) if self._is_standing(queue) else iter(queue)))
            self._dequeue(request)

    def _grant(self, request: _Request) -> None:
        request.has_slot, request.granted_at = True, _now()
        self._running.add(request.account, 1)
        if self._min_work:
            self._count_work(request, 1)
            request.starting = _call_later(STARTING_SECONDS, self._count_work, request, -1)

    def _release(self, request: _Request) -> None:
        request.has_slot = False
        self._running.add(request.account, -1)
        if request.starting:
            request.starting.cancel()
        self._count_work(request, -request.works)

    def _count_work(self, request: _Request, change: int) -> None:
        if difference := bool(request.works + change) - bool(request.works):
            self._working.add(request.account, difference)
        request.works += change
        if not request.works:
            self._admit()

    def _count_success(self, request: _Request) -> None:
        """Admits more work for a while. That lasts longer after a slow body or origin, so that the next arrives in time."""
        idle_seconds = _now() - request.granted_at - request.work_seconds - STARTING_SECONDS
        self._raise_bound(AHEAD_SECONDS * request.has_worked + max(0, min(idle_seconds / 2, MAX_LEAD_SECONDS)))

    def _raise_bound(self, seconds: float) -> None:
        def expire() -> None:
            self._just_ended -= 1

        if seconds:
            self._just_ended += 1
            _call_later(seconds, expire)

    def _dequeue(self, request: _Request) -> None:
        """Wakes the request, with or without a slot."""
        request.woken.set()
        self._queued.add(request.account, -1)
        self._report_demand()
        del self._waiting[request.account][request]
        if not self._waiting[request.account]:
            del self._waiting[request.account]

    def _count_refusal(self) -> None:
        self._on_refusal()
        if self._on_demand:
            self._report_demand(refused=1)
            _call_later(DEMAND_SECONDS, self._report_demand, -1)

    def _report_demand(self, refused: int = 0) -> None:
        self._just_refused += refused
        if self._on_demand:
            self._on_demand(self.waiting + self._just_refused)

    def _refusal(self, account: str, why: str) -> Unavailable:
        own = self._running.held[account] + self._queued.held[account]
        busiest = "".join(
            f"; account {pseudonym(name)} has {count} of {self.running} slots in use"
            for name, count in self._running.held.most_common(1)
        )
        advice = f"Too many {self._what} are under way, {own} of them yours; try again soon."
        return Unavailable("gateway", f"too many {self._what}: {why}{busiest}", advice)


def _now() -> float:
    return asyncio.get_running_loop().time()


def _call_later(seconds: float, function: Callable[..., None], *arguments: object) -> asyncio.TimerHandle:
    """Sets a timer that keeps no request's context."""
    return asyncio.get_running_loop().call_later(seconds, function, *arguments, context=Context())
