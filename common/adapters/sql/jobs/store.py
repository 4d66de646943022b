"""The JobStore: workers claim jobs, and store how each attempt ended.

A write for an attempt names the fence, the number of its claim, so it has no effect once the job is claimed again.
`common.ports.job_store` states what each method guarantees.

The statements that run for every image are built once, because building them takes longer than executing them.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import cache, cached_property
from uuid import UUID

from sqlalchemy import ColumnElement, Update, case, true, tuple_, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement, Steps
from common.adapters.sql.images.image_keys import IS_PLAIN, end_replacement_job
from common.adapters.sql.images.placeholders import PlaceholderLender
from common.adapters.sql.images.rows import locked_renditions
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs import scheduler
from common.adapters.sql.jobs.cancel import cancel
from common.adapters.sql.jobs.claim import (
    choose_next,
    choosing_next,
    claiming,
    claiming_chosen,
    claiming_next,
    claiming_others,
    trading_turns,
)
from common.adapters.sql.jobs.complete import batch_parameters, completing_batch
from common.adapters.sql.jobs.job_change import ChangedJob, JobChange, change_jobs
from common.adapters.sql.jobs.retry import retry_failed
from common.adapters.sql.jobs.states import (
    IS_RUNNING,
    NO_JOB,
    completing,
    delayed_columns,
    error_where,
    failing,
    fenced,
    is_in,
    new_version,
    new_version_where,
)
from common.domain.images.rendition import Cause, Failure, Result
from common.domain.jobs.job import Account, Job, JobState
from common.errors import Unavailable
from common.ports.job_store import Completion, EndedJob

_C = RENDITIONS.c


class SqlJobStore:
    def __init__(self, database: Database) -> None:
        self._db = database
        self._placeholders = PlaceholderLender(database)
        self._claiming_next = cache(
            lambda **form: JobChange(database, claiming_next(database, choose_next(database, **form)))
        )
        self._choosing_next = cache(lambda **form: database.prepared(choosing_next(choose_next(database, **form))))
        self._completing = cache(lambda size: JobChange(database, completing_batch(database, size)))

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        claimed = await self._claiming.jobs({"job_id": job_id, "due_in": self._db.due_in(lease)})
        return claimed[0] if claimed else None

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        parameters = {"job_id": job.id, "of_image": job.image_id, "due_in": self._db.due_in(lease)}
        return await self._claiming_others.jobs(parameters)

    async def claim_batch(
        self, lease: timedelta, account: Account | None = None, *, otherwise: UUID | None = None, max_seconds: float = 0
    ) -> list[Job]:
        parameters: dict[str, object] = {"job_id": otherwise, "due_in": self._db.due_in(lease)}
        if account:
            parameters["of_account"] = scheduler.account_name(account)
        if max_seconds:
            parameters["max_cost"] = round(1000 * max_seconds)

        claimed = await self._claim_next(parameters, of_account=bool(account), with_followers=bool(max_seconds))
        claimed.sort(key=lambda each: (each.row["follower_turn"] or 0, each.job.id))

        if claimed and claimed[0].row["turn_to_trade"] is not None:
            await self._trade_turns(claimed[0])
        return [each.job for each in claimed]

    async def _claim_next(self, parameters: dict[str, object], **form: bool) -> list[ChangedJob]:
        if self._db.is_postgres:
            return await self._claiming_next(**form).run(parameters)
        choosing = self._choosing_next(**form)
        claiming_one = self._claiming_chosen

        def script() -> Steps[list[ChangedJob]]:
            claimed: list[ChangedJob] = []
            for chosen in (yield choosing, parameters):
                for each in (yield from claiming_one.steps({"job_id": chosen["id"], "due_in": parameters["due_in"]})):
                    claimed.append(each._replace(row={**each.row, **chosen}))
            return claimed

        return await self._db.run(script)

    async def _trade_turns(self, claimed: ChangedJob) -> None:
        # The job is claimed already and must reach the worker. A failed trade only gives its account one extra turn.
        trade = {"of_account": claimed.row["account"], "of_turn": claimed.row["turn_to_trade"]}
        with suppress(Unavailable):
            await self._db.rows(self._trading_turns, trade)

    async def next_accounts(self) -> list[Account]:
        rows = await self._db.rows(self._next_accounts, {})
        return [scheduler.account_named(row["account"]) for row in rows]

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        renewed = await self._db.execute(fenced(job_id, fence).values(due_at=self._db.after(lease)))
        return renewed.rowcount > 0

    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        ended = await self.complete_batch([Completion(job_id, fence, result)])
        if ended:
            return ended[job_id]

        # A batch leaves out a job that replaces an earlier result, so this may be such a job.
        parameters = {"job_id": job_id, "of_fence": fence}
        return await end_replacement_job(self._db, job_id, completing(self._db), parameters, result)

    async def complete_batch(self, batch: Sequence[Completion]) -> dict[UUID, EndedJob]:
        ended = {}
        for job, _, image_row in await self._completing(len(batch)).run(batch_parameters(batch)):
            ended[job.id] = EndedJob(job, await self._placeholders.lend(job, image_row))
        return ended

    async def fail(
        self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None
    ) -> EndedJob | None:
        statement = failing(self._db, job_id, fence, failure, due_in, error)
        failed = await self._update(statement.where(IS_PLAIN))
        if failed:
            return EndedJob(failed, [])

        # IS_PLAIN leaves out a job that replaces an earlier result, so this may be such a job.
        return await end_replacement_job(self._db, job_id, statement, {})

    async def release(
        self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None
    ) -> list[Job]:
        queued = new_version(self._db) | delayed_columns(self._db.after(due_in))
        queued["attempts"] = _C.attempts - 1  # A released claim doesn't count as an attempt.
        if error:
            queued |= error_where(self._db, true(), error)
            queued["crashes"] = 0

        releasing = update(RENDITIONS).where(locked_renditions(self._db, _is_still_running(claimed)))
        return await change_jobs(self._db, releasing.values(queued))

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        return await self._update(
            fenced(job_id, fence).values(
                **new_version_where(self._db, is_in(JobState.NEW, JobState.RUNNING)),
                **delayed_columns(self._db.after(due_in)),
                **error_where(self._db, true(), error),
                # If the worker was presumed dead, this attempt has been counted already.
                outages=_C.outages + case((IS_RUNNING, int(outage)), else_=0),
                crashes=0,
            )
        )

    async def finish(self, job_id: UUID, fence: int) -> None:
        finishing = update(RENDITIONS).where(_C.id == job_id, _C.fence == fence, unindexed(is_in(JobState.FAILING)))
        await self._db.execute(finishing.values(NO_JOB))

    async def cancel(self, *job_ids: UUID) -> list[Job]:
        return await cancel(self._db, job_ids)

    async def retry_failed(self, *job_ids: UUID) -> list[Job]:
        return await retry_failed(self._db, job_ids)

    async def _update(self, statement: Update) -> Job | None:
        changed = await change_jobs(self._db, statement)
        return changed[0] if changed else None

    @cached_property
    def _claiming(self) -> JobChange:
        return JobChange(self._db, claiming(self._db))

    @cached_property
    def _claiming_chosen(self) -> JobChange:
        return JobChange(self._db, claiming_chosen(self._db))

    @cached_property
    def _claiming_others(self) -> JobChange:
        return JobChange(self._db, claiming_others(self._db))

    @cached_property
    def _next_accounts(self) -> PreparedStatement:
        return self._db.prepared(scheduler.next_accounts())

    @cached_property
    def _trading_turns(self) -> PreparedStatement:
        return self._db.prepared(trading_turns())


def _is_still_running(claimed: Collection[Job]) -> ColumnElement[bool]:
    """Finds the jobs that are still running under these claims."""
    has_same_fence = tuple_(_C.id, _C.fence).in_([(job.id, job.fence) for job in claimed])
    # SQLite uses no index for pairs, so the ids are also given alone.
    has_id = _C.id.in_([job.id for job in claimed])
    return has_id & has_same_fence & unindexed(IS_RUNNING)
