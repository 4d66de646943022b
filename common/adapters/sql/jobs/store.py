"""Lets workers claim jobs, and stores how each attempt ended.

A write for an attempt names the fence, the number of its claim, so it has no effect once the job is claimed again.
docs/architecture.md has the state diagram.
"""

from collections.abc import Collection, Sequence
from datetime import timedelta
from functools import cache, partial
from uuid import UUID

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.keys.image_keys import IS_PLAIN, end_replacement_job
from common.adapters.sql.images.pictures.placeholders import PlaceholderLender
from common.adapters.sql.jobs import scheduler
from common.adapters.sql.jobs.cancel import cancel
from common.adapters.sql.jobs.claim import (
    claiming,
    claiming_others,
)
from common.adapters.sql.jobs.complete import batch_parameters, completing_batch
from common.adapters.sql.jobs.job_change import JobChange, change_job, change_jobs
from common.adapters.sql.jobs.next_claim import NextClaim
from common.adapters.sql.jobs.requeue import releasing, requeueing
from common.adapters.sql.jobs.retry import retry_failed
from common.adapters.sql.jobs.states import (
    completing,
    failing,
    fenced,
    finishing,
)
from common.domain.images.rendition import Cause, Failure, Result
from common.domain.jobs.completion import Completion, EndedJob
from common.domain.jobs.job import PAGES_PER_CLAIM, Job, Lane
from common.ports.store_slots import SlottedStore, changes, reads


class JobStore(SlottedStore):
    """Each method is one transaction, except `claim_batch` and `cancel`.

    A job *waits* from `add`, `add_rendition` or `mark_queued` until it is claimed, unless it is quarantined. It then
    has a *turn*: the larger of the lowest waiting turn and its lane's last one, plus its cost (see
    common/domain/jobs/turn_cost.py). Of a new image's jobs, only the first waits; `claim_others` claims the rest.

    A job that is being remade stays completed, and its `remake` takes the statuses. `RemakeStore.edit` ends it.
    """

    def __init__(self, db: Database) -> None:
        self._db = db
        self._placeholders = PlaceholderLender(db)

        # These run for every image. They are built once, because building them takes longer than executing them.
        self._claiming = JobChange(db, claiming(db))
        self._claiming_others = JobChange(db, claiming_others(db))
        self._claiming_pages = JobChange(db, claiming_others(db, at_most=PAGES_PER_CLAIM - 1))
        self._next_lanes = db.prepared(scheduler.next_lanes())
        self._next_claim = cache(partial(NextClaim, db))
        self._completing = cache(lambda size: JobChange(db, completing_batch(db, size)))

    @changes
    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        """Claims a job for a worker: sets the status to `processing`, and the next fence.

        The job is due when the lease ends.

        Returns None if the job is gone or final, if its lease still runs, or if its next attempt isn't due. Of
        concurrent calls, at most one succeeds.
        """
        claimed = await self._claiming.jobs({"job_id": job_id, "due_in": self._db.due_in(lease)})
        return claimed[0] if claimed else None

    @changes
    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        """Claims the upload's other renditions that wait, for the worker that has claimed `job`.

        Leaves out quarantined ones. Of a document, the worker then has at most PAGES_PER_CLAIM, and must call
        `DispatchStore.offer_next_page` for the rest.
        """
        parameters = {"job_id": job.id, "of_image": job.image_id, "due_in": self._db.due_in(lease)}
        change = self._claiming_pages if job.is_of_document else self._claiming_others
        return await change.jobs(parameters)

    @changes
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
        parameters: dict[str, object] = {"job_id": otherwise, "due_in": self._db.due_in(lease)}
        if lane:
            parameters["of_lane"] = scheduler.lane_name(lane)
        if max_seconds:
            parameters["max_cost"] = round(1000 * max_seconds)

        claim = self._next_claim(of_lane=bool(lane), with_followers=bool(max_seconds))
        return await claim.run(parameters)

    @reads
    async def next_lanes(self) -> list[Lane]:
        """Returns the lanes that have one of the lowest NEXT_TURNS turns, in the order of their first."""
        rows = await self._db.rows(self._next_lanes, {})
        return [scheduler.lane_named(row["account"]) for row in rows]

    @changes
    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        """Extends the lease to `lease` from now."""
        renewed = await self._db.execute(fenced(job_id, fence).values(due_at=self._db.after(lease)))
        return renewed.rowcount > 0

    @changes
    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        """Stores the result, and sets the status to `completed`.

        The job is never due again.

        If that completes a replacement, the key passes to it, unless the holder was accepted later (see
        domain/images/image_keys.py). The loser gets a new version, and is then `Superseded`. A copy that loses
        is marked as deleted instead, due now, unless it `stays_without_key`. The job is returned as it is after that.

        An image without renditions takes the result's placeholder, unless it has one that is as good (see
        common/domain/sources/variant.py). It gets a new version and no event, and is among the `affected`.
        """
        ended = await self.complete_batch([Completion(job_id, fence, result)])
        if ended:
            return ended[job_id]

        # Either the claim is out of date, or the job belongs to a replacement, whose end may move an image key.
        parameters = {"job_id": job_id, "of_fence": fence}
        return await end_replacement_job(self._db, job_id, completing(self._db), parameters, result)

    @changes
    async def complete_batch(self, batch: Sequence[Completion]) -> dict[UUID, EndedJob]:
        """Completes up to MAX_BATCH jobs as `complete` does, and returns them by their ids.

        It may leave out jobs that could hold up the others, such as locked ones and replacements. Give those to
        `complete`.
        """
        completed = await self._completing(len(batch)).run(batch_parameters(batch))
        ended = {}
        for job, _, image_row in completed:
            affected = await self._placeholders.lend(job, image_row)
            ended[job.id] = EndedJob(job, affected)
        return ended

    @changes
    async def fail(
        self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None
    ) -> EndedJob | None:
        """Sets the status to `failed`.

        `error`: how the last attempt ended, if there was one. The job stays due until `finish`, so that its message
        reaches the dead-letter queue. A replacement that is a copy is marked as deleted once it has failed.
        """
        statement = failing(self._db, job_id, fence, failure, due_in, error)
        failed = await change_job(self._db, statement.where(IS_PLAIN))
        if failed:
            return EndedJob(failed, affected=[])

        # As in `complete`, the job may belong to a replacement.
        return await end_replacement_job(self._db, job_id, statement, parameters={})

    @changes
    async def release(
        self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None
    ) -> list[Job]:
        """Undoes claims of one image's jobs whose worker hasn't begun: the attempts don't count.

        Sets the status to `queued`, due after `due_in`.
        `error`: why the worker can't do them, if that is so. Returns the rows that it changed.
        """
        return await change_jobs(self._db, releasing(self._db, claimed, due_in, error))

    @changes
    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        """Ends an attempt that had no result: stores the error, and sets the status to `queued`.

        The job is due after `due_in`. With `outage`, the attempt doesn't count against the picture.
        """
        return await change_job(self._db, requeueing(self._db, job_id, fence, due_in, error, outage=outage))

    @changes
    async def finish(self, job_id: UUID, fence: int) -> None:
        """Records that a final job needs nothing more: it is never due again.

        Does nothing if the job was retried meanwhile.
        """
        await self._db.execute(finishing(job_id, fence))

    @changes
    async def cancel(self, *job_ids: UUID) -> list[Job]:
        """Fails waiting and delayed jobs with CANCELLATION, and returns them.

        They are never due, so they get no dead letter. Leaves out links' jobs, remakes and sources' copies. Give it a
        hundred ids at most.
        """
        return await cancel(self._db, job_ids)

    @changes
    async def retry_failed(self, *job_ids: UUID) -> list[Job]:
        """Sets failed jobs back to `queued`, due now, with 0 attempts, the next fence and `is_retried`.

        Returns them in any order, and leaves out those that haven't failed. Give it a few hundred ids at most.
        """
        return await retry_failed(self._db, job_ids)
