"""Completes the jobs that were claimed together in one database statement.

A finished job waits briefly for the others. If none comes in time, it completes alone.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING
from uuid import UUID

from common.domain.images.rendition import Remake, Result
from common.domain.jobs.completion import Completion, EndedJob
from common.domain.jobs.job import Job

if TYPE_CHECKING:
    from common.adapters.sql.jobs.store import JobStore

# A finished job waits for the others for this share of its age, and at most for MAX_WAIT_SECONDS.
WAIT_SHARE = 0.1
MAX_WAIT_SECONDS = 0.1


@dataclass(slots=True)
class _Batch:
    """The finished jobs that wait to share one statement."""

    completions: list[Completion] = field(default_factory=list)
    is_ready: asyncio.Event = field(default_factory=asyncio.Event)
    storing: asyncio.Task[dict[UUID, EndedJob]] | None = None


class Completions:
    """Completes the jobs that were claimed together.

    A job that was claimed alone waits for nothing.
    """

    def __init__(self, store: JobStore, jobs: Iterable[Job]) -> None:
        self._store = store
        self._batch = _Batch()
        self._expected = {job.id for job in jobs if _may_share_statement(job)}

    async def complete(self, job: Job, result: Result) -> EndedJob | None:
        """Records the job's result, with those of other jobs if it can.

        Returns None if the image is gone, or another worker has claimed the job.
        """
        if job.id in self._expected:
            ended = await self._complete_with_others(job, result)
            if ended:
                return ended

        return await self._store.complete(job.id, job.fence, result)

    def leave(self, job: Job) -> None:
        """Tells the other jobs not to wait for this one."""
        self._expected.discard(job.id)
        if not self._expected:
            self._batch.is_ready.set()

    async def _complete_with_others(self, job: Job, result: Result) -> EndedJob | None:
        """Returns None if no other job came in time, or if the store left this one out."""
        batch = self._batch
        batch.completions.append(Completion(job.id, job.fence, result))
        self.leave(job)

        await _wait_for_others(batch, job)
        is_first_to_stop_waiting = batch is self._batch
        if is_first_to_stop_waiting:
            self._close_batch()

        if batch.storing is None:
            return None
        # Cancelling this job cancels the shared statement. That is safe: jobs of one claim are only cancelled together.
        ended_by_id = await batch.storing
        return ended_by_id.get(job.id)

    def _close_batch(self) -> None:
        """Wakes the batch's other jobs, and starts their shared statement.

        Later jobs join a new batch.
        """
        batch = self._batch
        self._batch = _Batch()
        batch.is_ready.set()
        if len(batch.completions) > 1:
            batch.storing = asyncio.create_task(self._store.complete_batch(batch.completions))


def _may_share_statement(job: Job) -> bool:
    """Whether completing the job affects no other rendition or image, and replaces no older result."""
    return job.stands_alone and not isinstance(job.task, Remake)


async def _wait_for_others(batch: _Batch, job: Job) -> None:
    if batch.is_ready.is_set():
        return
    with suppress(TimeoutError):
        async with asyncio.timeout(min(WAIT_SHARE * job.age_seconds, MAX_WAIT_SECONDS)):
            await batch.is_ready.wait()
