"""The JobStore: workers claim jobs, and store how each attempt ended.

The statements that run for every image are built once, because building them takes longer than executing them.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import cache, cached_property
from operator import itemgetter
from uuid import UUID

from sqlalchemy import Update, case, select, true, tuple_, update

from common.adapters.sql.columns import first_as, first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.images.conversions import OF_RESULT, to_job
from common.adapters.sql.images.image_keys import IS_PLAIN, end_replacement_job
from common.adapters.sql.images.meanings import UPLOAD_FIRST, crashes_column
from common.adapters.sql.images.placeholders import PlaceholderLender
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.jobs import scheduler
from common.adapters.sql.jobs.cancel import cancel
from common.adapters.sql.jobs.claim import claiming, claiming_next, claiming_others, trading_turns
from common.adapters.sql.jobs.complete import batch_parameters, completing_batch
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
from common.ports.job_store import Completion, EndedJob

_C = IMAGES.c


class SqlJobStore:
    def __init__(self, database: Database) -> None:
        self._db = database
        self._placeholders = PlaceholderLender(database)
        self._claiming_next = cache(lambda **form: database.prepared(claiming_next(database, **form)))
        self._completing = cache(lambda size: database.prepared(completing_batch(database, size)))

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        return first_as(
            to_job, await self._db.rows(self._claiming, {"job_id": job_id, "due_in": self._db.due_in(lease)})
        )

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        ids = {"job_id": job.id, "image_id": job.image_id}
        rows = await self._db.rows(self._claiming_others, ids | {"due_in": self._db.due_in(lease)})
        return sorted((to_job(row) for row in rows), key=lambda each: each.id)

    async def claim_batch(
        self, lease: timedelta, account: Account | None = None, *, otherwise: UUID | None = None, max_seconds: float = 0
    ) -> list[Job]:
        of_account = {"of_account": scheduler.account_name(account)} if account else {}
        max_cost = {"max_cost": round(1000 * max_seconds)} if max_seconds else {}
        claim = {"job_id": otherwise, "due_in": self._db.due_in(lease)}
        statement = self._claiming_next(of_account=bool(account), with_followers=bool(max_cost))
        rows = sorted(await self._db.rows(statement, claim | of_account | max_cost), key=itemgetter("turn", "id"))
        first = first_or_none(rows)
        if first and None not in (first["lowest_turn"], first["turn"]) and first["lowest_turn"] < first["turn"]:
            with suppress(Unavailable):  # the claim counts for more than one turn's fairness
                trade = {"of_account": first["account"], "of_turn": first["turn"]}
                await self._db.rows(self._trading_turns, trade)
        return [to_job(row) for row in rows]

    async def next_accounts(self) -> list[Account]:
        rows = await self._db.rows(self._next_accounts, {})
        return [Account(row["owner"], bool(row["is_linked"]), bool(row["is_unsigned"])) for row in rows]

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        return await self._update(fenced(job_id, fence).values(due_at=self._db.after(lease))) is not None

    async def complete(self, job_id: UUID, fence: int, result: Result) -> EndedJob | None:
        if ended := await self.complete_batch([Completion(job_id, fence, result)]):
            return ended[job_id]
        parameters = {"job_id": job_id, "of_fence": fence} | {
            column: getattr(result, name) for name, column in OF_RESULT
        }
        return await end_replacement_job(self._db, job_id, completing(self._db), parameters)

    async def complete_batch(self, batch: Sequence[Completion]) -> dict[UUID, EndedJob]:
        ended = {}
        for row in await self._db.rows(self._completing(len(batch)), batch_parameters(batch)):
            job = to_job(row)
            ended[job.id] = EndedJob(job, await self._placeholders.lend(job, row["placeholder_state"]))
        return ended

    async def fail(
        self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None = None
    ) -> EndedJob | None:
        statement = failing(self._db, job_id, fence, failure, due_in, error)
        if failed := await self._update(statement.where(IS_PLAIN)):
            return EndedJob(failed, [])
        return await end_replacement_job(self._db, job_id, statement, {})

    async def release(
        self, claimed: Collection[Job], due_in: timedelta = timedelta(0), error: Cause | None = None
    ) -> list[Job]:
        is_claimed = tuple_(_C.id, _C.fence).in_([(each.id, each.fence) for each in claimed])
        # SQLite uses no index for pairs.
        rows = select(_C.id).where(_C.id.in_([each.id for each in claimed]), is_claimed)
        # Locked in the same order as in lock_claimable.
        begun = (
            rows.where(JOB_STATUS == ImageStatus.PROCESSING, ~_C.deleted)
            .order_by(*UPLOAD_FIRST)
            .with_for_update()
            .cte("begun")
        )
        queued = moved_to(self._db, ImageStatus.QUEUED) | {
            "attempts": _C.attempts - 1,
            "due_at": self._db.after(due_in),
            "queued_at": None,
            **(error_where(self._db, true(), error) | crashes_column(0) if error else {}),
        }
        changed = await self._db.execute(
            update(IMAGES).where(_C.id.in_(select(begun.c.id))).values(queued).returning(IMAGES)
        )
        return [to_job(row) for row in changed.mappings()]

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Job | None:
        return await self._update(
            fenced(job_id, fence).values(
                **queued_where(self._db, JOB_STATUS != ImageStatus.QUEUED),
                **error_where(self._db, true(), error),
                # If the worker was presumed dead, this attempt has been counted already.
                outages=_C.outages + case((JOB_STATUS == ImageStatus.PROCESSING, int(outage)), else_=0),
                **crashes_column(0),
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
        locked = (
            select(_C.id).where(_C.id.in_(job_ids), HAS_FAILED).order_by(*UPLOAD_FIRST).with_for_update().cte("chosen")
        )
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
    def _next_accounts(self) -> PreparedStatement:
        return self._db.prepared(scheduler.next_accounts())

    @cached_property
    def _trading_turns(self) -> PreparedStatement:
        return self._db.prepared(trading_turns())
