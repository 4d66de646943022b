"""The statements that claim jobs. A worker's usual claim is `claiming_next`, which reads from top to bottom. In outline:

    WITH lowest AS (the waiting job with the lowest turn    FOR UPDATE SKIP LOCKED),
         urgent AS (a more urgent job of the same account   FOR UPDATE SKIP LOCKED)
    UPDATE images SET status = 'processing', fence = fence + 1, attempts = attempts + 1, due_at = the lease's end
    WHERE id = coalesce(urgent, lowest, JOB_ID) AND it isn't deleted or final AND it is new, published or due

The imported conditions are those that other statements share.
"""

from typing import Any
from uuid import UUID

from sqlalchemy import CTE, ColumnElement, Select, Update, bindparam, func, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.jobs.scheduler import ACCOUNT, OF_ACCOUNT, ONE, URGENCY, by_turn, lowest_turn, waiting
from common.adapters.sql.jobs.states import (
    JOB_ID,
    NOT_QUARANTINED,
    crash_columns,
    is_final,
    lock_claimable,
    may_be_claimed,
    moved_to,
)
from common.domain.rendition import ImageStatus

_C = IMAGES.c


def claiming_next(db: Database, *, of_account: bool) -> Update:
    """Claims the next waiting job, or else JOB_ID. The two extra columns tell whether `trading_turns` must follow."""
    job_id = func.coalesce(_next_job_id(of_account=of_account), JOB_ID)
    # A quarantined job has a message of its own, which makes the worker run it alone.
    return claiming(db, job_id).where(NOT_QUARANTINED).returning(ACCOUNT.label("account"), lowest_turn().label("lowest_turn"))


def _next_job_id(*, of_account: bool) -> ColumnElement[UUID]:
    """Returns the id of the job with the lowest turn, or of a more urgent job of its account. Locks the row."""
    described = waiting(_C.id, ACCOUNT.label("account"), URGENCY.label("urgency"))
    lowest = _first("lowest", by_turn(described, OF_ACCOUNT) if of_account else described.order_by(_C.turn, _C.id))

    def of_lowest(name: str) -> ColumnElement[Any]:
        return select(lowest.c[name]).scalar_subquery()

    of_its_account = waiting(_C.id).where(of_lowest("account") == ACCOUNT)
    urgent = _first("urgent", of_its_account.where(of_lowest("urgency") < URGENCY).order_by(URGENCY.desc(), _C.id))
    return func.coalesce(*(select(each.c.id).scalar_subquery() for each in (urgent, lowest)))


def _first(name: str, rows: Select[Any]) -> CTE:
    # A CTE, because PostgreSQL may execute a subquery more than once, and lock another row each time.
    return rows.limit(ONE).with_for_update(skip_locked=True).cte(name)


def claiming(db: Database, job_id: ColumnElement[UUID] = JOB_ID) -> Update:
    """Claims one job, unless it has ended, is leased, or pauses before a retry."""
    claimable = update(IMAGES).where(_C.id == job_id, ~_C.deleted, ~is_final(), may_be_claimed(db))
    return claimable.values(_claimed_columns(db)).returning(IMAGES)


def _claimed_columns(db: Database) -> dict[str, Any]:
    return {
        **moved_to(db, ImageStatus.PROCESSING),
        **crash_columns(db),
        "fence": _C.fence + 1,
        "attempts": _C.attempts + 1,
        "due_at": db.due(),
        "queued_at": None,
    }


def claiming_others(db: Database) -> Update:
    """Claims the other jobs of JOB_ID's image."""
    others = lock_claimable(db, _C.id != JOB_ID)
    return update(IMAGES).where(_C.id.in_(select(others.c.id))).values(_claimed_columns(db)).returning(IMAGES)


def trading_turns() -> Update:
    """Gives the turn of a job that went first to the job whose turn it has used."""
    turn = bindparam("of_turn", type_=_C.turn.type)
    passed = _first("passed", by_turn(waiting(_C.id), OF_ACCOUNT).where(_C.turn < turn))
    return update(IMAGES).where(_C.id == select(passed.c.id).scalar_subquery()).values(turn=turn)
