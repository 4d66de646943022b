"""Claims jobs when the worker needs them, and not before, so that idle workers can have them meanwhile.

A message only wakes the worker. The database's scheduler says which job is next, whichever the message names.
"""

import asyncio
import math
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from datetime import timedelta
from typing import TYPE_CHECKING

from common.domain.jobs.job import Job
from common.domain.jobs.message import JobMessage
from common.observability.telemetry import PROCESSED, log
from common.observability.tracing import span
from worker.jobs.claim import Claim, now
from worker.jobs.fitness import Fitness
from worker.jobs.forecast import MAX_BATCH_SECONDS
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.next_claim import NextClaim, WorkerState, next_claim

if TYPE_CHECKING:
    from common.adapters.sql.jobs.store import JobStore

# A worker needs an unacknowledged message for each process, and this many for its next claims.
FOR_NEXT_CLAIMS = 2
# How often a busy worker asks for a job for its spare process. That job's message may be behind a whole backlog.
# The pause grows while it finds none.
POLL_SECONDS = 0.1
MAX_POLL_SECONDS = 0.36
_POLL_GROWTH = 1.2


class NotClaiming(Exception):
    """The worker takes no more work, because it is stopping, or is unfit while another worker is fit."""


@dataclass(frozen=True, slots=True)
class _Batch:
    """The jobs that one statement has claimed."""

    jobs: list[Job] = field(default_factory=list)
    is_for_spare: bool = False


class Claimer:
    """Turns messages into claims.

    Attributes:
        prefetch: How many unacknowledged messages the worker needs.
        lock: Lets only one message claim at a time.
    """

    def __init__(self, held: HeldJobs, fitness: Fitness) -> None:
        self.held = held
        self.fitness = fitness
        self.prefetch = held.processes + FOR_NEXT_CLAIMS
        self.lock = asyncio.Lock()

        self._entrance = asyncio.Lock()
        self._admitted_messages = 0
        self._poll_seconds = POLL_SECONDS
        self._next_poll_at = -math.inf
        self._jobless_messages = 0

    @asynccontextmanager
    async def claiming(
        self, store: JobStore, message: JobMessage | None, lease: timedelta
    ) -> AsyncIterator[list[Claim]]:
        """Waits until the worker needs a job, claims a batch, and holds it during the block.

        The batch is empty if no job waits, or if the message needs no claim. The message is None while the broker is
        unavailable.

        Raises:
            NotClaiming: The worker takes no more work.
        """
        admission = self._alone() if message and message.is_quarantined else self._beside_others()
        async with admission:
            async with self.lock:
                batch = await self._batch_for(store, message, lease)

            with ExitStack() as holdings:
                claims = []
                for number, job in enumerate(batch.jobs):
                    # This message stands for the first job. The others' messages are still on their way.
                    holding = self.held.holding(job, is_for_spare=batch.is_for_spare, expects_message=number > 0)
                    claims.append(holdings.enter_context(holding))
                yield claims

    @property
    def is_idle(self) -> bool:
        """Whether a render process has nothing to do, and no message is waiting to claim a job for it."""
        has_free_process = len(self.held.unrendered) < self.held.processes
        return has_free_process and not self.lock.locked() and not self.fitness.defers_to_peers

    def record_jobless_messages(self, count: int) -> None:
        """Notes how many more messages the queues have than there are unfinished jobs."""
        self._jobless_messages = count

    async def _batch_for(self, store: JobStore, message: JobMessage | None, lease: timedelta) -> _Batch:
        if message and self._match_with_claimed_job(message):
            return _Batch()

        batch = await self._claim_when_needed(store, message, lease)
        if message and not batch.jobs:
            PROCESSED.labels("not-claimed").inc()
            log.info(
                "job not claimed: the image is gone, final, claimed by another worker, or has enough other messages"
            )
        return batch

    async def _claim_when_needed(self, store: JobStore, message: JobMessage | None, lease: timedelta) -> _Batch:
        while True:
            match next_claim(message, self._state()):
                case NextClaim.REFUSE:
                    raise NotClaiming
                case NextClaim.NAMED_JOB if message:
                    job = await store.claim(message.job_id, lease)
                    return _Batch([job] if job else [])
                case NextClaim.NEXT_JOBS:
                    return _Batch(await self._claim_next_jobs(store, message, lease))
                case NextClaim.DROP_MESSAGE:
                    self._jobless_messages -= 1
                    return _Batch()
                case NextClaim.JOB_FOR_SPARE:
                    jobs = await self._claim_for_spare(store, lease)
                    if jobs:
                        return _Batch(jobs, is_for_spare=True)
                    await self._wait_for_change()
                case _:
                    await self._wait_for_change()

    def _state(self) -> WorkerState:
        # Each job's progress leads to a new decision, which is no reason to poll much earlier.
        is_time_to_poll = self._next_poll_at - now() < POLL_SECONDS
        return WorkerState(
            takes_work=not (self.held.is_stopping or self.fitness.defers_to_peers),
            needs_job=self._needs_job,
            may_fill_spare=is_time_to_poll and self.held.offers_spare,
            jobless_messages=self._jobless_messages,
        )

    @property
    def _needs_job(self) -> bool:
        return not self.fitness.is_paused and self.held.needs_job

    async def _claim_next_jobs(self, store: JobStore, message: JobMessage | None, lease: timedelta) -> list[Job]:
        # The scheduler may not offer the named job yet, for example while its sender still has the row locked.
        named_id = message.job_id if message else None
        with span("claim"):
            max_seconds = 0 if self.fitness.is_unfit else self.held.batch_seconds
            return await store.claim_batch(lease, otherwise=named_id, max_seconds=max_seconds)

    async def _claim_for_spare(self, store: JobStore, lease: timedelta) -> list[Job]:
        """Claims a job of an owner who has none on this worker. If there is none, the next poll comes later."""
        self._poll_seconds = min(_POLL_GROWTH * self._poll_seconds, MAX_POLL_SECONDS)
        waiting_lanes = await store.next_lanes()
        other_lanes = [lane for lane in waiting_lanes if lane.owner not in self.held.owners]
        jobs = await store.claim_batch(lease, other_lanes[0]) if other_lanes else []

        if jobs:
            self._poll_seconds = POLL_SECONDS
        else:
            self._next_poll_at = now() + self._poll_seconds
        return jobs

    async def _wait_for_change(self) -> None:
        """Waits until a held job makes progress, or until it is time for the next poll."""
        if self._needs_job:
            return  # a job has ended during the poll
        with suppress(TimeoutError):
            async with asyncio.timeout(max(self._next_poll_at - now(), POLL_SECONDS)):
                await self.held.changed.wait()

    def _match_with_claimed_job(self, message: JobMessage) -> bool:
        """Counts the message as that of a job which is already claimed, and returns whether there is such a job.

        One message may claim four jobs. The next three messages then need no claim. That holds only for a moment,
        because other workers may have received those three, and later messages are for new jobs.
        """
        if message.queue is None or message.is_quarantined:
            return False
        for claim in self.held.unrendered:
            if claim.expects_message and now() - claim.claimed_at < MAX_BATCH_SECONDS:
                claim.match_message()
                return True
        return False

    @asynccontextmanager
    async def _beside_others(self) -> AsyncIterator[None]:
        """Admits a usual message, as soon as no quarantined job runs or waits."""
        async with self._entrance:
            self._admitted_messages += 1
        try:
            yield
        finally:
            self._admitted_messages -= 1
            if not self._admitted_messages:
                self.held.notify()

    @asynccontextmanager
    async def _alone(self) -> AsyncIterator[None]:
        """Admits the message of a quarantined job, which has crashed workers before.

        It waits for all earlier messages to end, and keeps all later ones out until it has ended itself.
        """
        async with self._entrance:
            while self._admitted_messages:
                await self.held.changed.wait()
            yield
