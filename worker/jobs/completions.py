"""Lets the jobs of one claim share the statement that completes them."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from uuid import UUID

from common.domain.job import Job
from common.domain.rendition import Result
from common.ports.job_store import Completion, EndedJob, JobStore

# A completion waits for the others for this share of the time that its job has waited, up to the limit.
WAIT_SHARE = 0.1
MAX_WAIT_SECONDS = 0.1


@dataclass(slots=True)
class _Batch:
    completions: list[Completion] = field(default_factory=list)
    is_due: asyncio.Event = field(default_factory=asyncio.Event)
    storing: asyncio.Task[dict[UUID, EndedJob]] | None = None


class Completions:
    """Completes the jobs that were claimed together.

    A job that was claimed alone waits for nothing.
    """

    def __init__(self, store: JobStore, jobs: Iterable[Job]) -> None:
        self._store = store
        self._batch = _Batch()
        self._expected = {job.id for job in jobs if not (job.has_others or job.upload.replaces or job.remake)}

    async def complete(self, job: Job, result: Result) -> EndedJob | None:
        """Does what `JobStore.complete` does."""
        if job.id in self._expected and (ended := await self._complete_with_others(job, result)):
            return ended
        return await self._store.complete(job.id, job.fence, result)

    def leave(self, job: Job) -> None:
        """Stops waiting for this job."""
        self._expected.discard(job.id)
        if not self._expected:
            self._batch.is_due.set()

    async def _complete_with_others(self, job: Job, result: Result) -> EndedJob | None:
        """Returns None if no other job came in time, or if the store left this one out."""
        batch = self._batch
        batch.completions.append(Completion(job.id, job.fence, result))
        self.leave(job)
        if not batch.is_due.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(min(WAIT_SHARE * job.age_seconds, MAX_WAIT_SECONDS)):
                    await batch.is_due.wait()
        is_first_to_stop_waiting = batch is self._batch
        if is_first_to_stop_waiting:
            self._close_batch()
        # The jobs of a claim are only cancelled together.
        return (await batch.storing).get(job.id) if batch.storing else None

    def _close_batch(self) -> None:
        """Wakes the batch's other jobs, and starts their shared statement.

        Later jobs join a new batch.
        """
        batch = self._batch
        self._batch = _Batch()
        batch.is_due.set()
        if len(batch.completions) > 1:
            batch.storing = asyncio.create_task(self._store.complete_batch(batch.completions))
