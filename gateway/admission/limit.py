"""Follows each request from its arrival, through the queue, until it releases its slot."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field

from common.domain.accounts.payer import Payer
from common.domain.accounts.principal import pseudonym
from common.errors import Overloaded
from gateway.admission.clock import call_later, now
from gateway.admission.fair_queue import FairQueue
from gateway.admission.losses import Losses
from gateway.admission.meters import Meter
from gateway.admission.shares import Shares, Tally
from gateway.admission.work_bound import STARTING_SECONDS, WorkBound

DEADLINE_SECONDS = 30.0
# A start is timed in steps, each of which takes at least a turn of the event loop. So a busy gateway doesn't take its
# own delay for a slow client's, and let in more.
STARTING_STEPS = 20


@dataclass(eq=False, slots=True)
class _Request:
    """A request for a slot.

    `counted_in`: where the bound on work counts it now, if at all.
    """

    payer: Payer
    arrived_at: float
    is_waiting: bool = False
    has_waited: bool = False
    has_slot: bool = False
    is_working: bool = False
    granted_at: float = 0
    idle_since: float | None = None
    work_began_at: float | None = None
    starting: asyncio.TimerHandle | None = None
    counted_in: Tally | None = None
    woken: asyncio.Event = field(init=False)
    deadline: asyncio.Timeout = field(init=False)

    def overdue_seconds(self) -> float:
        """Returns for how long after its start it has waited for its client or origin."""
        if self.idle_since is None:
            return 0
        return max(0, (now() if self.work_began_at is None else self.work_began_at) - self.idle_since)


class Limit:
    """Implements the port `Slots`.

    A request waits for up to DEADLINE_SECONDS. `what` names the work in messages, in the plural.

    With `losses`, the limit *sheds* under overload: the newest request goes first, and a full queue refuses its oldest.
    """

    def __init__(
        self,
        what: str,
        shares: Shares,
        losses: Losses | None = None,
        work: WorkBound | None = None,
        meter: Meter | None = None,
    ) -> None:
        self._what = what
        self._shares = shares
        self._losses = losses
        self._work = work
        self._meter = meter or Meter()
        self._queue: FairQueue[_Request] = FairQueue(losses)
        self._of_task: dict[object, _Request] = {}

    @property
    def running(self) -> int:
        return self._shares.running.total

    @property
    def waiting(self) -> int:
        return self._shares.waiting.total

    def set_min_work(self, count: int) -> None:
        if self._work:
            self._work.minimum = count
            self._admit()

    def widen(self, payer: Payer, max_size: int) -> None:
        self._shares.widen(payer, max_size)
        self._admit()

    def narrow(self, payer: Payer) -> None:
        self._shares.narrow(payer)

    def is_free_for(self, payer: Payer) -> bool:
        return self._shares.may_run(payer) and (self._work is None or self._work.has_room_for(payer))

    @asynccontextmanager
    async def slot(
        self, payer: Payer, *, was_admitted: bool = False, estimated_seconds: float | None = None
    ) -> AsyncIterator[None]:
        task = asyncio.current_task()
        request = _Request(payer, now())
        outer = self._of_task.get(task)
        self._of_task[task] = request
        try:
            if self._try_join_burst(request, estimated_seconds) or self.is_free_for(payer):
                self._grant(request)
            else:
                await self._wait(request, goes_ahead=was_admitted)
            yield
            if self._work:
                self._work.count_success(request.overdue_seconds(), has_worked=request.work_began_at is not None)
        except Exception:
            if self._work and request.has_slot and request.has_waited and request.work_began_at is None:
                self._work.count_false_start(now() - request.granted_at)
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
        request = self._of_task.get(asyncio.current_task())
        if request is None or request.is_working:
            yield
            return
        request.is_working, request.work_began_at = True, now()
        self._recount(request)
        try:
            yield
        finally:
            request.is_working = False
            self._recount(request)
            self._admit()

    def is_held(self) -> bool:
        return asyncio.current_task() in self._of_task

    def has_waited(self) -> bool:
        """Returns whether this task had to wait for the slot that it holds."""
        return (request := self._of_task.get(asyncio.current_task())) is not None and request.has_waited

    def is_waiting(self, task: object) -> bool:
        return (request := self._of_task.get(task)) is not None and request.is_waiting

    def renew(self, task: object) -> None:
        if self.is_waiting(task) and not (request := self._of_task[task]).deadline.expired():
            request.deadline.reschedule(now() + DEADLINE_SECONDS)
            self._queue.renew(request.payer, request)

    def note_departure(self, task: object) -> None:
        request = self._of_task.get(task)
        if self._losses and request and request.has_waited:
            self._losses.note_departure(request.payer, now() - request.arrived_at)

    def _try_join_burst(self, request: _Request, estimated_seconds: float | None) -> bool:
        """Returns whether the request gets in by its estimate.

        It never passes a waiting request that way.
        """
        if self._work is None or estimated_seconds is None or self.waiting:
            return False
        return self._shares.may_run(request.payer) and self._work.burst.try_add(request, estimated_seconds)

    async def _wait(self, request: _Request, *, goes_ahead: bool) -> None:
        """Returns when the request has a slot.

        Raises Unavailable.
        """
        why = "the queue is full"
        try:
            if self._make_room(request.payer):
                self._enqueue(request, goes_ahead=goes_ahead)
                async with asyncio.timeout(DEADLINE_SECONDS) as request.deadline:
                    await request.woken.wait()
        except TimeoutError:
            why = f"no slot came free in {DEADLINE_SECONDS:g} s"
        except asyncio.CancelledError:
            self.note_departure(asyncio.current_task())
            raise
        finally:
            if request.is_waiting:
                self._dequeue(request)
            if not request.has_slot:
                self._meter.count_shed()
        if not request.has_slot:
            if self._losses and request.has_waited:
                self._losses.note_refusal(request.payer)
            raise self._refusal(request.payer, why)

    def _make_room(self, payer: Payer) -> bool:
        """Returns whether one more request of the payer may wait.

        A limit that sheds drops the oldest for it.
        """
        if self._shares.may_wait(payer):
            return True
        oldest = self._queue.oldest(payer) if self._losses else None
        if oldest:
            self._dequeue(oldest)
        return oldest is not None

    def _enqueue(self, request: _Request, *, goes_ahead: bool) -> None:
        request.is_waiting = request.has_waited = True
        request.woken = asyncio.Event()
        self._queue.add(request.payer, request, goes_ahead=goes_ahead)
        self._shares.waiting.add(request.payer, 1)
        self._meter.count_waiting(1)

    def _dequeue(self, request: _Request) -> None:
        """Wakes the request, with or without a slot."""
        request.is_waiting = False
        request.woken.set()
        self._queue.remove(request.payer, request)
        self._shares.waiting.add(request.payer, -1)
        self._meter.count_waiting(-1)

    def _admit(self) -> None:
        """Gives slots to waiting requests while there is room."""
        while self.waiting and (request := self._queue.choose(self.is_free_for, self._load_of)):
            self._grant(request)
            self._dequeue(request)
            if self._work:
                self._continue_start(request, STARTING_STEPS)
                self._recount(request)

    def _load_of(self, payer: Payer) -> int:
        return self._work.load_of(payer) if self._work else self._shares.running.of[payer]

    def _grant(self, request: _Request) -> None:
        request.has_slot, request.granted_at = True, now()
        self._shares.running.add(request.payer, 1)
        if self._losses:
            self._losses.note_turn(request.payer)

    def _release(self, request: _Request) -> None:
        request.has_slot = False
        self._shares.running.add(request.payer, -1)
        if self._work:
            self._work.burst.discard(request)
        self._end_start(request)

    def _continue_start(self, request: _Request, steps_left: int) -> None:
        if steps_left:
            request.starting = call_later(
                STARTING_SECONDS / STARTING_STEPS, self._continue_start, request, steps_left - 1
            )
        else:
            request.idle_since = now()
            self._end_start(request)

    def _end_start(self, request: _Request) -> None:
        if request.starting:
            request.starting.cancel()
            request.starting = None
            self._recount(request)
        self._admit()

    def _recount(self, request: _Request) -> None:
        """Tells the bound on work what the request does now."""
        if request.counted_in:
            request.counted_in.add(request.payer, -1)
            request.counted_in = None
        if self._work and (request.is_working or request.starting):
            request.counted_in = self._work.working if request.is_working else self._work.starting
            request.counted_in.add(request.payer, 1)

    def _refusal(self, payer: Payer, why: str) -> Overloaded:
        running = self._shares.running.of
        waiting = self._shares.waiting.of
        busiest = "".join(
            f"; account {_log_name(other)} has {count} of {self.running} slots in use"
            for other, count in running.most_common(1)
        )
        advice = (
            f"Too many {self._what} are under way, {running[payer] + waiting[payer]} of them yours; try again soon."
        )
        return Overloaded("gateway", f"too many {self._what}: {why}{busiest}", advice)


def _log_name(payer: Payer) -> str:
    """Returns the payer with a hash in place of its name, as in `visitors of 2bd806c97f0e`."""
    return str(payer._replace(name=pseudonym(payer.name)))
