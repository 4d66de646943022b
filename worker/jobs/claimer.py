"""Claim jobs for a message.

The store decides which job is next, whichever the message names: see docs/architecture.md.
"""

import asyncio
import math
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from datetime import timedelta
from uuid import UUID

from common.domain.image import Priority
from common.domain.job import Job
from common.domain.message import JobMessage
from common.observability.telemetry import PROCESSED, log
from common.observability.tracing import span
from common.ports.job_store import JobStore
from worker.jobs.claim import Claim, NotBegun, now
from worker.jobs.fitness import Fitness
from worker.jobs.forecast import MAX_BATCH_SECONDS
from worker.jobs.held_jobs import HeldJobs

# Deleted images leave their messages behind. A busy worker drops those beyond this number, which take 10 MB in the
# broker.
MAX_JOBLESS_MESSAGES = 10_000
# Takes a message's place while the worker can't receive any. It names no job.
NO_MESSAGE = JobMessage(job_id=UUID(int=0), request_id="", queue=Priority.NORMAL)
# A worker needs an unacknowledged message for each process, and this many for its next claims.
FOR_NEXT_CLAIMS = 2
# How often a busy worker asks for a job for its spare process. That job's message may be behind a whole backlog.
# The pause grows while it finds none.
POLL_SECONDS = 0.1
MAX_POLL_SECONDS = 0.36


class Claimer:
    """Decides when a message leads to a claim, and when it needs none.

    Messages wait for `lock`, so only one claims at a time.
    """

    def __init__(self, held: HeldJobs, fitness: Fitness) -> None:
        self.held = held
        self.fitness = fitness
        self.prefetch = held.processes + FOR_NEXT_CLAIMS
        self.lock = asyncio.Lock()
        self._entrance = asyncio.Lock()
        self._handling = 0
        self._poll_seconds = POLL_SECONDS
        self._poll_at = -math.inf
        self._jobless_messages = 0

    @asynccontextmanager
    async def claiming(self, store: JobStore, message: JobMessage, lease: timedelta) -> AsyncIterator[list[Claim]]:
        """Waits until the worker needs a job, claims a batch, and holds it during the block.

        Raises NotBegun.

        The batch is empty if no job waits, or if the message needs no claim.
        """
        async with self._admitted(is_quarantined=message.is_quarantined):
            async with self.lock:
                if self._match_with_batched_job(message):
                    jobs = list[Job]()
                    is_for_spare = False
                else:
                    jobs, is_for_spare = await self._claim(store, message, lease)
                    if not jobs and message is not NO_MESSAGE:
                        PROCESSED.labels("not-claimed").inc()
                        log.info(
                            "job not claimed: the image is gone, final, claimed by another worker, "
                            "or has enough other messages"
                        )
            with ExitStack() as stack:
                yield [
                    stack.enter_context(self.held.holding(job, is_for_spare=is_for_spare, lacks_message=number > 0))
                    for number, job in enumerate(jobs)
                ]

    @property
    def lacks_messages(self) -> bool:
        """Whether a process is idle, and no message waits for it."""
        return (
            len(self.held.unrendered) < self.held.processes
            and not self.lock.locked()
            and not self.fitness.defers_to_peers
        )

    def record_jobless_messages(self, count: int) -> None:
        """Records how many messages have no job.

        `count`: how many more messages the queues have than there are unfinished jobs.
        """
        self._jobless_messages = count

    @property
    def _needs_job(self) -> bool:
        return not self.fitness.is_paused and self.held.needs_job

    async def _claim(self, store: JobStore, message: JobMessage, lease: timedelta) -> tuple[list[Job], bool]:
        """Returns the jobs, and whether they are for the spare process."""
        while not (self.held.is_stopping or self.fitness.defers_to_peers):
            # Claim the named job itself if it may crash workers, or if its message didn't come from a priority's queue.
            if message.is_quarantined or message.queue is None:
                job = await store.claim(message.job_id, lease)
                return [job] if job else [], False
            if self._needs_job:
                with span("claim"):
                    max_seconds = 0 if self.fitness.is_unfit else self.held.batch_seconds
                    # The named job may be locked by its sender, or have no turn yet.
                    return await store.claim_batch(lease, otherwise=message.job_id, max_seconds=max_seconds), False
            if self._jobless_messages > MAX_JOBLESS_MESSAGES and message is not NO_MESSAGE:
                self._jobless_messages -= 1
                return [], False
            # Each job's progress wakes this loop too, which is no reason to poll much earlier.
            if self.held.offers_spare and self._poll_at - now() < POLL_SECONDS:
                self._poll_seconds = min(1.2 * self._poll_seconds, MAX_POLL_SECONDS)
                others = [each for each in await store.next_accounts() if each.owner not in self.held.owners]
                if others and (jobs := await store.claim_batch(lease, others[0])):
                    self._poll_seconds = POLL_SECONDS
                    return jobs, True
                self._poll_at = now() + self._poll_seconds
            if not self._needs_job:
                with suppress(TimeoutError):
                    async with asyncio.timeout(max(self._poll_at - now(), POLL_SECONDS)):
                        await self.held.changed.wait()
        raise NotBegun

    def _match_with_batched_job(self, message: JobMessage) -> bool:
        """Returns whether the message counts as that of a job which is already claimed.

        One message may claim four jobs. The next three messages then need no claim. That holds only for a moment,
        because other workers may have received those three, and later messages are for new jobs.
        """
        if not message.queue or message.is_quarantined or message is NO_MESSAGE:
            return False
        for claim in self.held.unrendered:
            if claim.lacks_message and now() - claim.claimed_at < MAX_BATCH_SECONDS:
                claim.match_message()
                return True
        return False

    @asynccontextmanager
    async def _admitted(self, *, is_quarantined: bool) -> AsyncIterator[None]:
        """Waits until a message may be handled.

        A quarantined job's waits for all before it, and all after it wait for its end.
        """
        async with self._entrance:
            if is_quarantined:
                while self._handling:
                    await self.held.changed.wait()
                yield
                return
        self._handling += 1
        try:
            yield
        finally:
            self._handling -= 1
            if not self._handling:
                self.held.notify()
