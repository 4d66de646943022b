"""The JobStore: workers claim jobs, and store how each attempt ended.

A write for an attempt names the fence, the number of its claim, so it has no effect once the job is claimed again.
`common.ports.job_store` states what each method guarantees.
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
from common.domain.jobs.job import Job, Lane
from common.ports.job_store import Completion, EndedJob


class SqlJobStore:
    def __init__(self, db: Database) -> None:
        self._db = db
        self._placeholders = PlaceholderLender(db)

        # These run for every image. They are built once, because building them takes longer than executing them.
        self._claiming = JobChange(db, claiming(db))
        self._claiming_others = JobChange(db, claiming_others(db))
        self._next_lanes = db.prepared(scheduler.next_lanes())
        self._next_claim = cache(partial(NextClaim, db))
        self._completing = cache(lambda size: JobChange(db, completing_batch(db, size)))

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        claimed = await self._claiming.jobs({"job_id": job_id, "due_in": self._db.due_in(lease)})
        return claimed[0] if claimed else None

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        parameters = {"job_id": job.id, "of_image": job.image_id, "due_in": self._db.due_in(lease)}
        return await self._claiming_others.jobs(parameters)

    async def claim_batch(
        self, lease: timedelta, lane: Lane | None = None, *, otherwise: UUID | None = None, max_seconds: float = 0
    ) -> list[Job]:
        parameters: dict[str, object] = {"job_id": otherwise, "due_in": self._db.due_in(lease)}
        if lane:
            parameters["of_lane"] = scheduler.lane_name(lane)
        if max_seconds:
            parameters["max_cost"] = round(1000 * max_seconds)

        claim = self._next_claim(of_lane=bool(lane), with_followers=bool(max_seconds))
        return await claim.run(parameters)

    async def next_lanes(self) -> list[Lane]:
        rows = await self._db.rows(self._next_lanes, {})
        return [scheduler.lane_named(row["account"]) for row in rows]

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        renewed = await self._db.execute(fenced(job_id, fence).values(due_at=self._db.after(lease)))
        return renewed.rowcount > 0

    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        ended = await self.complete_batch([Completion(job_id, fence, result)])
        if ended:
            return ended[job_id]

        # Either the claim is out of date, or the job belongs to a replacement, whose end may move an image key.
        parameters = {"job_id": job_id, "of_fence": fence}
        return await end_replacement_job(self._db, job_id, completing(self._db), parameters, result)

    async def complete_batch(self, batch: Sequence[Completion]) -> dict[UUID, EndedJob]:
        completed = await self._completing(len(batch)).run(batch_parameters(batch))
        ended = {}
        for job, _, image_row in completed:
            affected = await self._placeholders.lend(job, image_row)
            ended[job.id] = EndedJob(job, affected)
        return ended

    async def fail(
        self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None
    ) -> EndedJob | None:
        statement = failing(self._db, job_id, fence, failure, due_in, error)
        failed = await change_job(self._db, statement.where(IS_PLAIN))
        if failed:
            return EndedJob(failed, affected=[])

        # As in `complete`, the job may belong to a replacement.
        return await end_replacement_job(self._db, job_id, statement, parameters={})

    async def release(
        self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None
    ) -> list[Job]:
        return await change_jobs(self._db, releasing(self._db, claimed, due_in, error))

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        return await change_job(self._db, requeueing(self._db, job_id, fence, due_in, error, outage=outage))

    async def finish(self, job_id: UUID, fence: int) -> None:
        await self._db.execute(finishing(job_id, fence))

    async def cancel(self, *job_ids: UUID) -> list[Job]:
        return await cancel(self._db, job_ids)

    async def retry_failed(self, *job_ids: UUID) -> list[Job]:
        return await retry_failed(self._db, job_ids)
