"""The port through which workers claim jobs and end their attempts.

docs/architecture.md has the state diagram.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import NamedTuple, Protocol
from uuid import UUID

from common.domain.images.image import Image
from common.domain.images.rendition import Cause, Failure, Result
from common.domain.jobs.job import Job, Lane

# See `JobStore.next_lanes`.
NEXT_TURNS = 100
# Larger batches save little more, and an urgent job would wait behind them.
MAX_BATCH = 4


class Completion(NamedTuple):
    job_id: UUID
    fence: int
    result: Result


@dataclass(frozen=True, slots=True)
class EndedJob:
    """A job that has completed or failed.

    `affected`: the images that lost their key, were deleted or got a placeholder as a result. The caller tells their
    readers.
    """

    job: Job
    affected: list[Image]


class JobStore(Protocol):
    """Each method is one transaction, except `claim_batch` and `cancel`.

    A job *waits* from `add`, `add_rendition` or `mark_queued` until it is claimed, unless it is quarantined. It then
    has a *turn*: the larger of the lowest waiting turn and its lane's last one, plus its cost (see
    common/domain/jobs/turn_cost.py). Of a new image's jobs, only the first waits; `claim_others` claims the rest.

    A job that is being remade stays completed, and its `remake` takes the statuses. `RemakeStore.edit` ends it.
    """

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        """Claims a job for a worker: sets the status to `processing`, and the next fence.

        The job is due when the lease ends.

        Returns None if the job is gone or final, if its lease still runs, or if its next attempt isn't due. Of
        concurrent calls, at most one succeeds.
        """

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        """Claims the upload's other renditions that wait, for the worker that has claimed `job`.

        Leaves out quarantined ones.
        """

    async def claim_batch(
        self, lease: timedelta, lane: Lane | None = None, *, otherwise: UUID | None = None, max_seconds: float = 0
    ) -> list[Job]:
        """Claims the waiting job with the lowest turn, of any lane or of this one.

        Concurrent calls get different jobs.

        If that job's lane has a waiting job of higher priority, this claims the oldest of the highest priority
        instead, and the two trade turns.
        If no job waits, or other statements have locked those that do, this claims `otherwise`, unless it is
        quarantined.

        It also claims the jobs that further calls would, and returns them in that order: up to MAX_BATCH, whose costs
        add up to `max_seconds` at most. A job that trades its turn, has seen a crash or isn't its image's first is
        claimed alone.
        """

    async def next_lanes(self) -> list[Lane]:
        """Returns the lanes that have one of the lowest NEXT_TURNS turns, in the order of their first."""

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        """Extends the lease to `lease` from now."""

    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        """Stores the result, and sets the status to `completed`.

        The job is never due again.

        If that completes a replacement, the key passes to it, unless the holder was accepted later (see
        domain/images/image_keys.py). The loser gets a new version, and is then `Superseded`. A copy that loses
        is marked as deleted instead, due now, unless it `stays_without_key`. The job is returned as it is after that.

        An image without renditions takes the result's placeholder, unless it has one that is as good (see
        common/domain/sources/variant.py). It gets a new version and no event, and is among the `affected`.
        """

    async def complete_batch(self, batch: Sequence[Completion]) -> dict[UUID, EndedJob]:
        """Completes up to MAX_BATCH jobs as `complete` does, and returns them by their ids.

        It may leave out jobs that could hold up the others, such as locked ones and replacements. Give those to
        `complete`.
        """

    async def fail(
        self,
        job_id: UUID,
        fence: int,
        failure: Failure,
        due_in: timedelta,
        error: str | None = None,
    ) -> EndedJob | None:
        """Sets the status to `failed`.

        `error`: how the last attempt ended, if there was one. The job stays due until `finish`, so that its message
        reaches the dead-letter queue. A replacement that is a copy is marked as deleted once it has failed.
        """

    async def release(
        self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None
    ) -> list[Job]:
        """Undoes claims of one image's jobs whose worker hasn't begun: the attempts don't count.

        Sets the status to `queued`, due after `due_in`.
        `error`: why the worker can't do them, if that is so. Returns the rows that it changed.
        """

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        """Ends an attempt that had no result: stores the error, and sets the status to `queued`.

        The job is due after `due_in`. With `outage`, the attempt doesn't count against the picture.
        """

    async def finish(self, job_id: UUID, fence: int) -> None:
        """Records that a final job needs nothing more: it is never due again.

        Does nothing if the job was retried meanwhile.
        """

    async def cancel(self, *job_ids: UUID) -> list[Job]:
        """Fails waiting and delayed jobs with CANCELLATION, and returns them.

        They are never due, so they get no dead letter. Leaves out links' jobs, remakes and sources' copies. Give it a
        hundred ids at most.
        """

    async def retry_failed(self, *job_ids: UUID) -> list[Job]:
        """Sets failed jobs back to `queued`, due now, with 0 attempts, the next fence and `is_retried`.

        Returns them in any order, and leaves out those that haven't failed. Give it a few hundred ids at most.
        """
