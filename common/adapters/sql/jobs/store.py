"""The JobStore: workers claim jobs, and store how each attempt ended.

The statements that run for every image are built once, because building them takes longer than executing them.
"""

from collections.abc import Collection
from contextlib import suppress
from datetime import timedelta
from functools import cached_property
from uuid import UUID

from sqlalchemy import Update, case, select, true, tuple_, update

from common.adapters.sql.columns import first_as, first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.images.conversions import OF_RESULT, to_job
from common.adapters.sql.images.image_keys import IS_PLAIN, end_replacement_job
from common.adapters.sql.images.placeholders import PLACEHOLDER_STATE, PlaceholderLender
from common.adapters.sql.images.tables import IMAGES, UPLOAD_FIRST
from common.adapters.sql.jobs import scheduler
from common.adapters.sql.jobs.cancel import cancel
from common.adapters.sql.jobs.claim import claiming, claiming_next, claiming_others, trading_turns
from common.adapters.sql.jobs.states import (
    HAS_FAILED,
    JOB_STATUS,
    completing,
    error_where,
    failing,
    fenced,
    moved_to,
    queued_where,
    retrying,
)
from common.domain.job import Account, Job
from common.domain.rendition import FINAL, Cause, Failure, ImageStatus, Result
from common.errors import Unavailable
from common.ports.job_store import EndedJob

_C = IMAGES.c


class SqlJobStore:
    def __init__(self, database: Database) -> None:
        self._db = database
        self._placeholders = PlaceholderLender(database)

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        return first_as(to_job, await self._db.rows(self._claiming, {"job_id": job_id, "due_in": self._db.due_in(lease)}))

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        ids = {"job_id": job.id, "image_id": job.image_id}
        rows = await self._db.rows(self._claiming_others, ids | {"due_in": self._db.due_in(lease)})
        return sorted((to_job(row) for row in rows), key=lambda each: each.id)

    async def claim_next(self, lease: timedelta, account: Account | None = None, *, otherwise: UUID | None = None) -> Job | None:
        of_account = {"of_account": scheduler.account_name(account)} if account else {}
        claim = {"job_id": otherwise, "due_in": self._db.due_in(lease)}
        row = first_or_none(await self._db.rows(self._claiming_next[bool(account)], claim | of_account))
        if row is None:
            return None
        job = to_job(row)
        if None not in (row["lowest_turn"], row["turn"]) and row["lowest_turn"] < row["turn"]:
            with suppress(Unavailable):  # the claim counts for more than one turn's fairness
                trade = {"of_account": row["account"], "of_turn": row["turn"]}
                await self._db.rows(self._trading_turns, trade)
        return job

    async def next_accounts(self) -> list[Account]:
        rows = await self._db.rows(self._next_accounts, {})
        return [Account(row["owner"], bool(row["is_linked"]), bool(row["is_unsigned"])) for row in rows]

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        return await self._update(fenced(job_id, fence).values(due_at=self._db.after(lease))) is not None

    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        parameters = {"job_id": job_id, "of_fence": fence} | {column: getattr(result, name) for name, column in OF_RESULT}
        if (row := first_or_none(await self._db.rows(self._completing_plain, parameters))) is None:
            return await end_replacement_job(self._db, job_id, completing(self._db), parameters)
        completed = to_job(row)
        return EndedJob(completed, await self._placeholders.lend(completed, row["placeholder_state"]))

    async def fail(
        self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None
    ) -> EndedJob | None:
        statement = failing(self._db, job_id, fence, failure, due_in, error)
        if failed := await self._update(statement.where(IS_PLAIN)):
            return EndedJob(failed, [])
        return await end_replacement_job(self._db, job_id, statement, {})

    async def release(self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None) -> list[Job]:
        is_claimed = tuple_(_C.id, _C.fence).in_([(each.id, each.fence) for each in claimed])
        # SQLite uses no index for pairs.
        rows = select(_C.id).where(_C.id.in_([each.id for each in claimed]), is_claimed)
        # Locked in the same order as in lock_claimable.
        begun = rows.where(JOB_STATUS == ImageStatus.PROCESSING, ~_C.deleted).order_by(*UPLOAD_FIRST).with_for_update().cte("begun")
        queued = moved_to(self._db, ImageStatus.QUEUED) | {
            "attempts": _C.attempts - 1,
            "due_at": self._db.after(due_in),
            "queued_at": None,
            **(error_where(self._db, true(), error) | {"deaths": 0} if error else {}),
        }
        changed = await self._db.execute(update(IMAGES).where(_C.id.in_(select(begun.c.id))).values(queued).returning(IMAGES))
        return [to_job(row) for row in changed.mappings()]

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        return await self._update(
            fenced(job_id, fence).values(
                **queued_where(self._db, JOB_STATUS != ImageStatus.QUEUED),
                **error_where(self._db, true(), error),
                # If the worker was presumed dead, this attempt has been counted already.
                outages=_C.outages + case((JOB_STATUS == ImageStatus.PROCESSING, int(outage)), else_=0),
                deaths=0,
                due_at=self._db.after(due_in),
                queued_at=None,
            )
        )

    async def finish(self, job_id: UUID, fence: int) -> None:
        final = (_C.id == job_id) & (_C.fence == fence) & JOB_STATUS.in_(FINAL) & ~_C.deleted
        await self._db.execute(update(IMAGES).where(final).values(due_at=None))

    async def cancel(self, *job_ids: UUID) -> list[Job]:
        return await cancel(self._db, job_ids)

    async def retry_failed(self, *job_ids: UUID) -> list[Job]:
        # Locked in the same order as in lock_claimable.
        locked = select(_C.id).where(_C.id.in_(job_ids), HAS_FAILED).order_by(*UPLOAD_FIRST).with_for_update().cte("chosen")
        changed = await self._db.execute(retrying(self._db, _C.id.in_(select(locked.c.id))).returning(IMAGES))
        return [to_job(row) for row in changed.mappings()]

    async def _update(self, statement: Update) -> Job | None:
        return first_as(to_job, (await self._db.execute(statement.returning(IMAGES))).mappings())

    @cached_property
    def _claiming(self) -> PreparedStatement:
        return self._db.prepared(claiming(self._db))

    @cached_property
    def _claiming_others(self) -> PreparedStatement:
        return self._db.prepared(claiming_others(self._db))

    @cached_property
    def _claiming_next(self) -> dict[bool, PreparedStatement]:
        """By whether an account is given."""
        return {of_account: self._db.prepared(claiming_next(self._db, of_account=of_account)) for of_account in (False, True)}

    @cached_property
    def _next_accounts(self) -> PreparedStatement:
        return self._db.prepared(scheduler.next_accounts())

    @cached_property
    def _trading_turns(self) -> PreparedStatement:
        return self._db.prepared(trading_turns())

    @cached_property
    def _completing_plain(self) -> PreparedStatement:
        statement = completing(self._db).where(IS_PLAIN).returning(IMAGES, PLACEHOLDER_STATE)
        return self._db.prepared(statement)
