"""The part of the ImageStore that workers use: claiming jobs, and storing how each attempt ended.

The statements that run for every image are made once, because making them takes longer than executing them.
"""

from collections.abc import Collection
from contextlib import suppress
from datetime import timedelta
from functools import cached_property
from itertools import product
from typing import Any
from uuid import UUID

from sqlalchemy import (
    CTE,
    BindParameter,
    Boolean,
    ColumnElement,
    Executable,
    Integer,
    Select,
    Text,
    Update,
    bindparam,
    case,
    func,
    literal,
    or_,
    select,
    true,
    tuple_,
    update,
)

from common.adapters.sql import turns
from common.adapters.sql.database import Database
from common.adapters.sql.prepared import PreparedStatement
from common.adapters.sql.rows import IMAGES, UPLOAD_FIRST, to_job
from common.domain.job import DEATHS_BEFORE_ALONE, LEASE_ENDED, Account, Job
from common.domain.rendition import FINAL, AskedBy, Failure, ImageStatus
from common.errors import Unavailable

_C = IMAGES.c
# Parameters of statements that are made once.
_ID, _FENCE = bindparam("of_image", type_=_C.id.type), bindparam("of_fence", type_=_C.fence.type)
_UPLOAD = bindparam("of_upload", type_=_C.id.type)


class SqlClaims(Database):
    async def mark_queued(self, job_id: UUID, fence: int, due_in: timedelta) -> Job | None:
        queued = await self.one_job(self._marking_queued, {"of_image": job_id, "of_fence": fence, "due_in": self.due_in(due_in)})
        if queued is not None and queued.has_others and not queued.is_tried_alone:
            place = {"of_image": queued.id, "of_upload": queued.image_id, "is_linked": queued.asked_by is AskedBy.LINK}
            await self.execute(self._marking_others, place | {"due_in": self.due_in(due_in)})
        return queued

    async def claim(self, job_id: UUID, lease: timedelta) -> Job | None:
        return await self.one_job(self._claiming, {"of_image": job_id, "due_in": self.due_in(lease)})

    async def claim_others(self, job: Job, lease: timedelta) -> list[Job]:
        place = {"of_image": job.id, "of_upload": job.image_id}
        rows = (await self.execute(self._claiming_others, place | {"due_in": self.due_in(lease)})).mappings().all()
        return sorted((to_job(row) for row in rows), key=lambda each: each.id)

    async def claim_next(
        self, lease: timedelta, account: Account | None = None, *, newest_link: bool = False, otherwise: UUID | None = None
    ) -> Job | None:
        of_account = {"of_account": turns.account_name(account)} if account else {}
        claim = {"of_image": otherwise, "due_in": self.due_in(lease)}
        row = await self.one_row(self._claiming_next[bool(account), newest_link], claim | of_account)
        if row is None:
            return None
        job = to_job(row)
        if row["lowest_turn"] is not None and row["lowest_turn"] < row["turn"]:
            with suppress(Unavailable):  # the claim counts for more than one turn's fairness
                await self.one_row(self._trading_turns, {"of_account": turns.account_name(job.account), "of_turn": row["turn"]})
        return job

    async def next_accounts(self) -> list[Account]:
        return [Account(row.owner, bool(row.is_linked)) for row in await self.execute(turns.next_accounts())]

    async def renew(self, job_id: UUID, fence: int, lease: timedelta) -> bool:
        return await self.changed(_fenced(job_id, fence).values(due_at=self.after(lease))) is not None

    async def give_back(self, claimed: Collection[Job]) -> list[Job]:
        is_claimed = tuple_(_C.id, _C.fence).in_([(each.id, each.fence) for each in claimed])
        # SQLite uses no index for pairs.
        rows = select(_C.id).where(_C.id.in_([each.id for each in claimed]), is_claimed)
        # Locked in the same order as in _renditions_waiting.
        begun = rows.where(_C.status == ImageStatus.PROCESSING, ~_C.deleted).order_by(*UPLOAD_FIRST).with_for_update().cte("begun")
        queued = self.now_in(ImageStatus.QUEUED) | {"attempts": _C.attempts - 1, "due_at": self.current_time(), "queued_at": None}
        changed = await self.execute(update(IMAGES).where(_C.id.in_(select(begun.c.id))).values(queued).returning(IMAGES))
        return [to_job(row) for row in changed.mappings()]

    async def requeue(self, job_id: UUID, fence: int, due_in: timedelta, error: str, *, outage: bool) -> Job | None:
        return await self.changed(
            _fenced(job_id, fence).values(
                **self._queued_where(_C.status != ImageStatus.QUEUED),
                **self._error_where(true(), error),
                # If the worker was presumed dead, this attempt has been counted already.
                outages=_C.outages + case((_C.status == ImageStatus.PROCESSING, int(outage)), else_=0),
                deaths=0,
                due_at=self.after(due_in),
                queued_at=None,
            )
        )

    def _failing(self, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None) -> Update:
        return _fenced(job_id, fence).values(
            **self.now_in(ImageStatus.FAILED),
            **(self._error_where(true(), error) if error is not None else {}),
            due_at=self.after(due_in),
            # What was expected when it was uploaded.
            result_size_bytes=None,
            failure_code=failure.code,
            failure_detail=failure.detail,
        )

    async def finish(self, job_id: UUID, fence: int) -> None:
        final = (_C.id == job_id) & (_C.fence == fence) & _C.status.in_(FINAL) & ~_C.deleted
        await self.execute(update(IMAGES).where(final).values(due_at=None))

    async def take_due(self, limit: int, hold: timedelta, *, deleted: bool = False, after_owner: str | None = None) -> list[Job]:
        wanted = {"of_deleted": deleted, "at_most": limit, "due_in": self.due_in(hold)}
        if after_owner is None:
            taken = await self.execute(self._taking_oldest, wanted)
        else:
            taken = await self.execute(self._taking_of_next_owner, wanted | {"after_owner": after_owner})
        return sorted((to_job(row) for row in taken.mappings()), key=lambda job: job.id)

    async def make_waiting_due(self, waited: timedelta, due_in: timedelta, limit: int) -> None:
        is_late = (_C.queued_at < self.after(-waited)) & (_C.due_at > self.after(due_in))
        first = turns.waiting(_C.id).order_by(_C.turn, _C.id).limit(limit)
        # A CTE, as in _taking_due.
        late = select(_C.id).where(_C.id.in_(first), is_late).with_for_update(skip_locked=True).cte("late")
        await self.execute(update(IMAGES).where(_C.id.in_(select(late.c.id))).values(due_at=self.after(due_in)))

    async def make_all_due(self) -> int:
        unfinished = update(IMAGES).where(_C.due_at.is_not(None))
        return (await self.execute(unfinished.values(due_at=self.current_time(), queued_at=None))).rowcount

    @cached_property
    def _marking_queued(self) -> PreparedStatement:
        account = select(turns.ACCOUNT).select_from(IMAGES).where(_C.id == _ID).correlate(None).scalar_subquery()
        return self.prepared(
            _fenced(_ID, _FENCE)
            .where(or_(_C.status == ImageStatus.UPLOADED, _C.status == ImageStatus.QUEUED))
            .values(**self._queued(), turn=_turn_or(turns.new_turn(account, _C.cost, is_postgres=self._is_postgres)))
            .returning(IMAGES)
        )

    @cached_property
    def _marking_others(self) -> Executable:
        waiting = self._renditions_waiting()
        # A worker may have claimed the job meanwhile. Then its message leads to nothing.
        is_unclaimed = select(waiting.c.id).where(waiting.c.id == _ID, waiting.c.queued_at.is_not(None)).exists()
        others = _C.id.in_(select(waiting.c.id)) & (_C.id != _ID) & (_C.status != ImageStatus.PROCESSING)
        of_the_group = (_C.asked_by == AskedBy.LINK) == bindparam("is_linked", type_=Boolean)
        return update(IMAGES).where(others, of_the_group, is_unclaimed).values(**self._queued(), turn=_turn_or(None))

    @cached_property
    def _claiming_others(self) -> Executable:
        waiting = self._renditions_waiting(_C.id != _ID)
        return update(IMAGES).where(_C.id.in_(select(waiting.c.id))).values(self._claimed()).returning(IMAGES)

    @cached_property
    def _taking_oldest(self) -> Executable:
        return self._taking_due(select(_C.id).where(self._is_due()).order_by(_C.due_at, _C.id))

    @cached_property
    def _taking_of_next_owner(self) -> Executable:
        order = _C.owner, _C.due_at, _C.id
        later = select(_C.owner).where(self._is_due(), _C.owner > bindparam("after_owner", type_=Text))
        owner = select(later.order_by(*order).limit(1).cte("next_owner")).scalar_subquery()
        # With `=`, PostgreSQL may go through all that is due, if nearly all of it has the same owner.
        return self._taking_due(select(_C.id).where(self._is_due(), _C.owner.between(owner, owner)).order_by(*order))

    def _is_due(self) -> ColumnElement[bool]:
        return (_C.due_at <= self.current_time()) & (_C.deleted == bindparam("of_deleted", type_=Boolean))

    def _taking_due(self, ids: Select[Any]) -> Executable:
        # A CTE, because PostgreSQL may execute a subquery more than once, and lock other rows each time.
        due = ids.limit(bindparam("at_most", type_=Integer)).with_for_update(skip_locked=True).cte("due")
        return (
            update(IMAGES)
            .where(_C.id.in_(select(due.c.id)))
            .values(
                **self._queued_where(_C.status == ImageStatus.PROCESSING),
                **self._died(),
                queued_at=func.coalesce(_C.queued_at, self.current_time()),
                # The broker may refuse the message. So a turn comes only with `mark_queued`.
                turn=_turn_or(None),
                due_at=self.due(),
            )
            .returning(IMAGES)
        )

    @cached_property
    def _claiming(self) -> PreparedStatement:
        return self.prepared(self._claiming_job(_ID).returning(IMAGES))

    @cached_property
    def _claiming_next(self) -> dict[tuple[bool, bool], PreparedStatement]:
        """By whether an account is given, and by `newest_link`."""
        statements = {}
        for of_account, newest_link in product((False, True), repeat=2):
            job_id = func.coalesce(turns.next_job_id(of_account=of_account, newest_link=newest_link), _ID)
            claiming = self._claiming_job(job_id).returning(IMAGES, turns.lowest_turn().label("lowest_turn"))
            statements[of_account, newest_link] = self.prepared(claiming)
        return statements

    @cached_property
    def _trading_turns(self) -> PreparedStatement:
        return self.prepared(turns.trading_turns())

    def _claiming_job(self, job_id: ColumnElement[UUID]) -> Update:
        return update(IMAGES).where(_C.id == job_id, ~_C.deleted, ~_is_final(), self._may_be_claimed()).values(self._claimed())

    def _may_be_claimed(self) -> ColumnElement[bool]:
        return or_(_C.status == ImageStatus.UPLOADED, _C.queued_at.is_not(None), _C.due_at <= self.current_time())

    def _queued(self) -> dict[str, Any]:
        newly = self._queued_where(_C.status == ImageStatus.UPLOADED)
        return newly | {"due_at": self.due(), "queued_at": self.current_time()}

    def _renditions_waiting(self, *conditions: ColumnElement[bool]) -> CTE:
        """Locks the upload's renditions that a worker may claim together.

        Waits for whoever else has locked them. A worker is often as fast as the gateway that marks them as queued, and to skip them
        would leave them without a worker and without a message."""
        of_upload = or_(_C.id == _UPLOAD, _C.upload_id == _UPLOAD) & ~_C.deleted
        rows = select(_C.id, _C.queued_at).where(
            of_upload, ~_is_final(), self._may_be_claimed(), _C.deaths < DEATHS_BEFORE_ALONE, *conditions
        )
        if self._is_postgres:
            # All lock them in the same order, so nobody waits for ever. SQLite locks the whole database.
            rows = rows.order_by(*UPLOAD_FIRST).with_for_update()
        return rows.cte("waiting")

    def _claimed(self) -> dict[str, Any]:
        return {
            **self.now_in(ImageStatus.PROCESSING),
            **self._died(),
            "fence": _C.fence + 1,
            "attempts": _C.attempts + 1,
            "due_at": self.due(),
            "queued_at": None,
        }

    def _completing(self) -> Update:
        """The statement's other parameters set the columns of the result."""
        completed = self.now_in(ImageStatus.COMPLETED)
        return _fenced(_ID, _FENCE).values(**completed, completed_at=completed["updated_at"], due_at=None)

    def _died(self) -> dict[str, Any]:
        """Counts the death of a worker in those rows that are in `processing`. A deleted image's worker has only lost its fence."""
        died = (_C.status == ImageStatus.PROCESSING) & ~_C.deleted
        once = case((died, 1), else_=0)
        return {**self._error_where(died, LEASE_ENDED), "outages": _C.outages + once, "deaths": _C.deaths + once}

    def _error_where(self, ended: ColumnElement[bool], error: str) -> dict[str, Any]:
        """Stores the error in those rows whose attempt has `ended`."""
        is_first = ended & _C.first_error.is_(None)
        now = self.current_time()
        return {
            "first_error": case((is_first, error), else_=_C.first_error),
            "first_error_at": case((is_first, now), else_=_C.first_error_at),
            "last_error": case((ended, error), else_=_C.last_error),
            "last_error_at": case((ended, now), else_=_C.last_error_at),
        }

    def _queued_where(self, visible: ColumnElement[bool]) -> dict[str, Any]:
        """Sets the status to `queued` in the rows where that is a `visible` change. The others stay as they are."""
        return {
            "status": case((visible, literal(ImageStatus.QUEUED, _C.status.type)), else_=_C.status),
            "version": _C.version + case((visible, 1), else_=0),
            "updated_at": case((visible, self.current_time()), else_=_C.updated_at),
        }

    def now_in(self, status: ImageStatus) -> dict[str, Any]:
        return {"status": status, "version": _C.version + 1, "updated_at": self.current_time()}


def _turn_or(other: ColumnElement[int] | None) -> ColumnElement[int]:
    """Returns the turn of a job that waits, and `other` for the rest."""
    return case((turns.WAITING, _C.turn), else_=other)


def _is_final() -> ColumnElement[bool]:
    # `lower` only keeps PostgreSQL from `images_status`. With old statistics, it would read all of that for one image.
    return or_(*(func.lower(_C.status, type_=_C.status.type) == status for status in FINAL))


def _fenced(job_id: UUID | BindParameter[UUID], fence: int | BindParameter[int]) -> Update:
    return update(IMAGES).where(_C.id == job_id, _C.fence == fence, ~_is_final(), ~_C.deleted)
