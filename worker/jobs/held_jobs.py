"""A worker's capacity: when it claims another job, and when each may render.

A render process should never wait for the store. So a worker claims ahead as much rendering as one fetch takes, and a job that is
storing its result needs no process. More would only keep jobs from idle workers, and make urgent ones wait.
Only in a backlog, it claims a few quick jobs at once, which saves statements.

A render can't be interrupted, and may take a minute. So a worker has a spare process. While slow pictures occupy the others, it
renders for an owner who has none of them.
"""

import asyncio
import math
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from string import digits

from common.domain import forecast
from common.domain.cost import estimated_seconds
from common.domain.job import Job
from common.ports.job_store import MAX_BATCH
from common.runtime.cache import Cache
from worker.renders.render_slots import RenderSlots

# A job is slow if it is expected to take longer than this, or has done so already.
SLOW_SECONDS = 0.5
# Fetches vary, so the rendering that is claimed ahead covers this multiple of an average fetch, up to the limit.
FETCH_MARGIN, MAX_AHEAD_SECONDS = 1.5, 0.18
# An urgent job may have to wait behind a whole batch.
MAX_BATCH_SECONDS = 0.1
# A job that was claimed ahead is released if it then waits this long for a process. The forecast was wrong, so it isn't used for
# a while.
MAX_WAIT_SECONDS, DISTRUST_SECONDS = 0.25, 2.0
# For each process: the files and results that may wait, and their bytes. Each process can always have one, however large.
MAX_FILES, MAX_BYTES = 32, 32 << 20
UNFIT_PAUSE_SECONDS, MAX_PAUSE_SECONDS = 1.0, 5.0
# A worker needs an unacknowledged message for each process, and this many for its next claims.
FOR_NEXT_CLAIMS = 2
# How often a busy worker asks for a job for its spare process. That job's message may be behind a whole backlog.
# The pause grows while it finds none.
POLL_SECONDS, MAX_POLL_SECONDS = 0.1, 0.36
_WITHOUT_NUMBERS = str.maketrans("", "", digits)


class NotBegun(Exception):
    """The worker leaves a job or a message to others, because it is stopping, stands aside, or has claimed too much."""


@dataclass(eq=False, slots=True)
class Claim:
    """A claimed job, which stands for its image's other renditions too. Times are by the event loop's clock.

    `lacks_message`: it came with another job's claim, and no message has been acknowledged for it yet."""

    job: Job
    claimed_at: float
    expected_seconds: float
    is_for_spare: bool
    fetched_at: float = math.inf
    has_begun: bool = False
    render_seconds: float = 0.0
    others: tuple[Job, ...] = ()
    lacks_message: bool = False

    @property
    def is_slow(self) -> bool:
        return self.expected_seconds > SLOW_SECONDS or _now() - self.fetched_at >= SLOW_SECONDS


class Capacity:
    """Follows each job from its claim until it has ended. `unrendered` are the claims that still need a process."""

    def __init__(self, processes: int) -> None:
        self.renders, self._processes = RenderSlots(processes), processes
        self.prefetch = processes + FOR_NEXT_CLAIMS
        self.surplus_messages = 0  # how many more messages the queues have than there are unfinished jobs
        self.claiming, self.poll_seconds, self.poll_at = asyncio.Lock(), POLL_SECONDS, -math.inf
        self._entrance, self._admitted = asyncio.Lock(), 0
        self.unrendered: list[Claim] = []
        self.is_stopping = self.is_unfit = self.stands_aside = False
        self.changed, self.standing_changed, self.met_outage = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self._claims: set[Claim] = set()
        self._result_sizes: list[int] = []
        self._waits: set[asyncio.Timeout] = set()
        self._fetch_seconds, self._distrust_until, self._paused_until = 0.0, -math.inf, -math.inf
        # For each kind of job, the time that it takes on this machine divided by its estimate.
        self._factors: Cache[tuple[str, str, bool], float] = Cache(256, math.inf)

    @property
    def needs_job(self) -> bool:
        if self._is_full() or _now() < self._paused_until:
            return False
        quick = [each.expected_seconds for each in self.unrendered if not each.is_slow]
        fetch_seconds = min(FETCH_MARGIN * self._fetch_seconds, MAX_AHEAD_SECONDS) if _now() >= self._distrust_until else 0
        return forecast.needs_job(self._processes, len(self.unrendered) - len(quick), quick, fetch_seconds)

    @property
    def batch_seconds(self) -> float:
        """The estimated seconds that the next claim may take in all. It is 0 unless the jobs that this worker holds have waited."""
        last = max(self._claims, key=lambda each: each.claimed_at, default=None)
        # An idle worker would have taken that job sooner.
        if last is None or last.job.age_seconds < MAX_AHEAD_SECONDS or self.is_unfit or _now() < self._distrust_until:
            return 0
        factor = self._factors.get(_kind_of(last.job))
        if (
            not factor
            or any(each.is_slow for each in self.unrendered)
            or len(self._claims) + MAX_BATCH > MAX_FILES * self._processes
        ):
            return 0
        ahead_seconds = sum(each.expected_seconds for each in self.unrendered[self._processes :])
        return max(0, min(MAX_BATCH_SECONDS, MAX_AHEAD_SECONDS - ahead_seconds / self._processes)) / max(1, factor)

    def spend_message(self) -> bool:
        """Counts a message for a job that lacks one, if there is such a job. Otherwise each would cause a needless claim.

        That ends soon after the claim, because another worker may have got the message, and later ones are for new jobs."""
        recent = (each for each in self.unrendered if _now() - each.claimed_at < MAX_BATCH_SECONDS)
        if claim := next((each for each in recent if each.lacks_message), None):
            claim.lacks_message = False
        return claim is not None

    def claim_ids(self) -> list[str]:
        return [job.claim_id for each in self._claims for job in (each.job, *each.others)]

    @property
    def owners(self) -> set[str]:
        return {each.job.owner for each in self.unrendered}

    @property
    def offers_spare(self) -> bool:
        """Whether another owner's job would get the spare process. One owner's jobs never use it, however many they are."""
        is_free = len(self.unrendered) <= self._processes or len(self.owners) == 1
        return is_free and any(each.is_slow for each in self.unrendered) and not self._is_full(spare=1)

    @property
    def lacks_messages(self) -> bool:
        """Whether a process is idle, and no message waits for it."""
        return len(self.unrendered) < self._processes and not self.claiming.locked() and not self.stands_aside

    @asynccontextmanager
    async def admitted(self, *, is_quarantined: bool) -> AsyncIterator[None]:
        """Waits until a message may be handled. A quarantined job's waits for all before it, and all after it wait for its end."""
        async with self._entrance:
            if is_quarantined:
                while self._admitted:
                    await self.changed.wait()
                yield
                return
        self._admitted += 1
        try:
            yield
        finally:
            self._admitted -= 1
            if not self._admitted:
                self._notify()

    def _is_full(self, spare: int = 0) -> bool:
        """Whether the files and results that wait have reached a limit. `spare`: 1 for a job of the spare process."""
        size_bytes = sum(each.job.upload.size_bytes for each in self.unrendered) + sum(self._result_sizes)
        return len(self._claims) > self._processes + spare and self._exceeds_limits(len(self._claims), size_bytes)

    @contextmanager
    def holding(self, job: Job, *, is_for_spare: bool) -> Iterator[Claim]:
        """Counts the job until it has ended."""
        claim = Claim(job, _now(), estimated_seconds(job) * (self._factors.get(_kind_of(job)) or 1), is_for_spare)
        self.unrendered.append(claim)
        self._claims.add(claim)
        if job.crashes:  # it may kill this worker too, so it gets few neighbours
            self._distrust_until = _now() + DISTRUST_SECONDS
        try:
            yield claim
        finally:
            self._claims.remove(claim)
            self.end_rendering(claim)

    @asynccontextmanager
    async def process(self, claim: Claim, job: Job) -> AsyncIterator[None]:
        """Waits for a render process, and holds it for one of the claim's jobs. Raises NotBegun instead."""
        if claim.fetched_at == math.inf:
            claim.fetched_at = _now()
            self._fetch_seconds += (min(_now() - claim.claimed_at, MAX_AHEAD_SECONDS) - self._fetch_seconds) / 4
        async with AsyncExitStack() as slot:
            async with self._waiting(claim):
                await slot.enter_async_context(self.renders.slot(job.account))
                while len(sizes := self._result_sizes) > self._processes and self._exceeds_limits(len(sizes), sum(sizes)):
                    await slot.aclose()  # gateways' requests may not need the store
                    await self.changed.wait()
                    await slot.enter_async_context(self.renders.slot(job.account))
            claim.has_begun, began = True, _now()
            yield
            claim.render_seconds += _now() - began

    @contextmanager
    def storing(self, size_bytes: int) -> Iterator[None]:
        """Counts a result until it is stored."""
        self._result_sizes.append(size_bytes)
        try:
            yield
        finally:
            self._result_sizes.remove(size_bytes)
            self._notify()

    def end_rendering(self, claim: Claim) -> None:
        """Frees the claim's process for the next job, and learns how long such jobs take."""
        if claim in self.unrendered:
            self.unrendered.remove(claim)
            if factor := claim.render_seconds / estimated_seconds(claim.job):
                kind = _kind_of(claim.job)
                self._factors.put(kind, (3 * (self._factors.get(kind) or factor) + factor) / 4)
        self._notify()

    def pause_after_outage(self, claim: Claim) -> None:
        """Delays the next claim. Failing is quicker than rendering, so a backlog would flood a service that is recovering."""
        seconds = UNFIT_PAUSE_SECONDS if self.is_unfit else min(claim.expected_seconds / self._processes, MAX_PAUSE_SECONDS)
        self._paused_until = max(self._paused_until, _now() + seconds)
        self.met_outage.set()

    def stand_aside(self, stands_aside: bool) -> None:
        """While a worker stands aside, it receives no messages and claims no jobs. It finishes those that it has."""
        if stands_aside != self.stands_aside:
            self.stands_aside = stands_aside
            self.standing_changed.set()

    def stop(self) -> None:
        """Releases the jobs that wait for a process, now or later."""
        self.is_stopping = True
        for wait in self._waits:
            _expire(wait)
        self._notify()

    @asynccontextmanager
    async def _waiting(self, claim: Claim) -> AsyncIterator[None]:
        def release_if_surplus() -> None:
            kept = sorted(self.unrendered, key=lambda each: not each.has_begun)[: self._processes + 1]
            if not (claim.has_begun or claim.is_for_spare or claim in kept):
                self._distrust_until = _now() + DISTRUST_SECONDS
                _expire(wait)

        wait = asyncio.timeout(0 if self.is_stopping else None)
        timer = asyncio.get_running_loop().call_later(MAX_WAIT_SECONDS, release_if_surplus)
        self._waits.add(wait)
        try:
            async with wait:
                yield
        except TimeoutError:
            raise NotBegun from None
        finally:
            timer.cancel()
            self._waits.remove(wait)

    def _exceeds_limits(self, count: int, size_bytes: int) -> bool:
        return count >= MAX_FILES * self._processes or size_bytes >= MAX_BYTES * self._processes

    def _notify(self) -> None:
        self.changed.set()
        self.changed.clear()


def _kind_of(job: Job) -> tuple[str, str, bool]:
    return job.upload.content_type, job.work.translate(_WITHOUT_NUMBERS), job.has_others


def _expire(wait: asyncio.Timeout) -> None:
    if not wait.expired():
        wait.reschedule(_now())


def _now() -> float:
    return asyncio.get_running_loop().time()
