"""The jobs that a worker holds: which of them gets a process, and how many files and bytes may wait.

A render can't be interrupted, and may take a minute. So a worker has a spare process. While slow pictures occupy the
others, it renders for an owner who has none of them.
"""

import asyncio
import math
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager

from common.domain.images.rendition import AskedBy
from common.domain.jobs.completion import MAX_BATCH
from common.domain.jobs.job import Job
from worker.jobs.claim import Claim, NotBegun, now
from worker.jobs.forecast import Forecast
from worker.renders.render_slots import RenderSlots

# A job that was claimed ahead is released if it then waits this long for a process. The forecast was wrong, so it isn't
# used for a while.
MAX_WAIT_SECONDS = 0.25
# For each process: the files and results that may wait, and their bytes. Each process can always have one, however
# large.
MAX_FILES = 32
MAX_BYTES = 32 << 20


class HeldJobs:
    """Follows each job from its claim until it has ended.

    `unrendered` are the claims that still need a process.
    """

    def __init__(self, processes: int) -> None:
        self.renders = RenderSlots(processes)
        self.processes = processes
        self.unrendered: list[Claim] = []
        self.is_stopping = False
        self.changed = asyncio.Event()
        self._forecast = Forecast(processes)
        self._claims: set[Claim] = set()
        self._result_sizes: list[int] = []
        self._waits: set[asyncio.Timeout] = set()

    @property
    def needs_job(self) -> bool:
        return not self._is_full() and self._forecast.needs_job(self.unrendered)

    @property
    def batch_seconds(self) -> float:
        """The forecast's limit for the next batch, or 0 if its files wouldn't fit."""
        last = max(self._claims, key=lambda each: each.claimed_at, default=None)
        seconds = self._forecast.batch_seconds(last.job, self.unrendered) if last else 0
        return seconds if len(self._claims) + MAX_BATCH <= MAX_FILES * self.processes else 0

    def claim_ids(self) -> list[str]:
        return [job.claim_id for each in self._claims for job in (each.job, *each.others)]

    @property
    def owners(self) -> set[str]:
        return {each.job.owner for each in self.unrendered}

    @property
    def offers_spare(self) -> bool:
        """Whether another owner's job would get the spare process.

        One owner's jobs never use it, however many they are.
        """
        is_free = len(self.unrendered) <= self.processes or len(self.owners) == 1
        return is_free and any(each.is_slow for each in self.unrendered) and not self._is_full(spare=1)

    def _is_full(self, spare: int = 0) -> bool:
        """Whether the files and results that wait have reached a limit.

        `spare`: 1 for a job of the spare process.
        """
        size_bytes = sum(each.job.original.size_bytes for each in self.unrendered) + sum(self._result_sizes)
        return len(self._claims) > self.processes + spare and self._exceeds_limits(len(self._claims), size_bytes)

    @contextmanager
    def holding(self, job: Job, *, is_for_spare: bool, expects_message: bool = False) -> Iterator[Claim]:
        """Counts the job until it has ended."""
        claim = Claim(job, now(), self._forecast.expected_seconds(job), is_for_spare, expects_message=expects_message)
        self.unrendered.append(claim)
        self._claims.add(claim)
        if job.crashes:  # it may kill this worker too, so it gets few neighbours
            self._forecast.distrust()
        try:
            yield claim
        finally:
            self._claims.remove(claim)
            self.end_rendering(claim)

    @asynccontextmanager
    async def process(self, claim: Claim, job: Job) -> AsyncIterator[None]:
        """Waits for a render process, and holds it for one of the claim's jobs.

        Raises NotBegun instead.
        """
        if claim.fetched_at == math.inf:
            claim.record_fetch()
            self._forecast.learn_from_fetch(now() - claim.claimed_at)
        async with AsyncExitStack() as slot:
            async with self._waiting(claim):
                await slot.enter_async_context(self.renders.slot(job.lane))
                while len(sizes := self._result_sizes) > self.processes and self._exceeds_limits(
                    len(sizes), sum(sizes)
                ):
                    await slot.aclose()  # gateways' requests may not need the store
                    await self.changed.wait()
                    await slot.enter_async_context(self.renders.slot(job.lane))
            claim.begin(job)
            if job.rendition.asked_by is AskedBy.LINK:
                self.notify()  # after the image's last link, the worker claims ahead again
            began = now()
            yield
            claim.record_render(now() - began)

    @contextmanager
    def storing(self, size_bytes: int) -> Iterator[None]:
        """Counts a result until it is stored."""
        self._result_sizes.append(size_bytes)
        try:
            yield
        finally:
            self._result_sizes.remove(size_bytes)
            self.notify()

    def end_rendering(self, claim: Claim) -> None:
        """Frees the claim's process for the next job, and learns how long such jobs take."""
        if claim in self.unrendered:
            self.unrendered.remove(claim)
            self._forecast.learn_from_render(claim.job, claim.render_seconds)
        self.notify()

    def stop(self) -> None:
        """Releases the jobs that wait for a process, now or later."""
        self.is_stopping = True
        for wait in self._waits:
            _expire(wait)
        self.notify()

    @asynccontextmanager
    async def _waiting(self, claim: Claim) -> AsyncIterator[None]:
        def release_if_claimed_too_early() -> None:
            kept = sorted(self.unrendered, key=lambda each: not each.has_begun)[: self.processes + 1]
            if not (claim.has_begun or claim.is_for_spare or claim in kept):
                self._forecast.distrust()
                _expire(wait)

        wait = asyncio.timeout(0 if self.is_stopping else None)
        timer = asyncio.get_running_loop().call_later(MAX_WAIT_SECONDS, release_if_claimed_too_early)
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
        return count >= MAX_FILES * self.processes or size_bytes >= MAX_BYTES * self.processes

    def notify(self) -> None:
        """Wakes every task that waits for `changed`."""
        self.changed.set()
        self.changed.clear()


def _expire(wait: asyncio.Timeout) -> None:
    if not wait.expired():
        wait.reschedule(now())
