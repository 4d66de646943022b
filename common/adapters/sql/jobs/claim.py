"""The statements that claim jobs.

A worker's usual claim is `claiming_next`, which reads from top to bottom. In outline:

    WITH lowest AS (the waiting job with the lowest turn    FOR UPDATE SKIP LOCKED),
         urgent AS (a more urgent job of the same account   FOR UPDATE SKIP LOCKED)
    UPDATE images SET status = 'processing', fence = fence + 1, attempts = attempts + 1, due_at = the lease's end
    WHERE id = coalesce(urgent, lowest, JOB_ID) AND it isn't deleted or final AND it is new, published or due

In a backlog, the same statement also claims the quick jobs that follow `lowest`.
The imported conditions are those that other statements share.
"""

from typing import Any

from sqlalchemy import (
    CTE,
    ColumnElement,
    Integer,
    Select,
    Update,
    bindparam,
    case,
    func,
    literal_column,
    select,
    text,
    tuple_,
    union_all,
    update,
)

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.jobs.scheduler import ACCOUNT, OF_ACCOUNT, ONE, URGENCY, by_turn, lowest_turn, waiting
from common.adapters.sql.jobs.states import (
    JOB_ID,
    NOT_QUARANTINED,
    crash_columns,
    is_final,
    is_one_of,
    lock_claimable,
    may_be_claimed,
    moved_to,
)
from common.domain.rendition import ImageStatus
from common.ports.job_store import MAX_BATCH

_C = IMAGES.c
_TOO_MUCH = literal_column("1000000000", Integer)
# A later rendition is claimed with its image's others, and a job that has seen a crash may cause the next.
_BATCH_COST = case((text("upload_id IS NULL AND deaths = 0"), _C.cost), else_=_TOO_MUCH)


def claiming_next(db: Database, *, of_account: bool, with_followers: bool) -> Update:
    """Claims the next waiting job, or else JOB_ID.

    The two extra columns tell whether `trading_turns` must follow.
    """
    described = waiting(_C.id, _C.turn, ACCOUNT.label("account"), URGENCY.label("urgency"), _BATCH_COST.label("cost"))
    ordered = by_turn(described, OF_ACCOUNT) if of_account else described.order_by(_C.turn, _C.id)
    lowest = _first("lowest", ordered)
    urgent = _first("urgent", _more_urgent(_of(lowest, "account"), _of(lowest, "urgency")))
    job_id = func.coalesce(_of(urgent, "id"), _of(lowest, "id"), JOB_ID)
    is_chosen = _C.id == job_id
    if with_followers:
        followers = _followers(db, ordered.where(_of(urgent, "id").is_(None)), lowest)
        is_chosen = is_one_of(db, union_all(select(job_id), select(followers.c.id)))
    # A quarantined job has a message of its own, which makes the worker run it alone.
    return (
        claiming(db, is_chosen)
        .where(NOT_QUARANTINED)
        .returning(ACCOUNT.label("account"), lowest_turn().label("lowest_turn"))
    )


def _followers(db: Database, ordered: Select[Any], lowest: CTE) -> CTE:
    """Locks the jobs that single claims would take after `lowest`.

    They end before the first that would trade its turn.
    """
    is_later = tuple_(_C.turn, _C.id) > tuple_(_of(lowest, "turn"), _of(lowest, "id"))
    later = ordered.where(is_later).limit(literal_column(str(MAX_BATCH - 1), Integer)).subquery("later")
    overtaker = _more_urgent(later.c.account, later.c.urgency).correlate(later).limit(ONE).scalar_subquery()
    cost = func.sum(case((overtaker.is_(None), later.c.cost), else_=_TOO_MUCH)).over(
        order_by=(later.c.turn, later.c.id)
    )
    summed = select(later.c.id, cost.label("cost")).subquery("summed")
    fitting = select(summed.c.id).where(
        summed.c.cost <= bindparam("max_cost", type_=_C.cost.type) - _of(lowest, "cost")
    )
    return select(_C.id).where(is_one_of(db, fitting)).with_for_update(skip_locked=True).cte("followers")


def _more_urgent(account: ColumnElement[str], urgency: ColumnElement[int]) -> Select[Any]:
    return waiting(_C.id).where(account == ACCOUNT, urgency < URGENCY).order_by(URGENCY.desc(), _C.id)


def _of(row: CTE, column: str) -> ColumnElement[Any]:
    return select(row.c[column]).scalar_subquery()


def _first(name: str, rows: Select[Any]) -> CTE:
    # A CTE, because PostgreSQL may execute a subquery more than once, and lock another row each time.
    return rows.limit(ONE).with_for_update(skip_locked=True).cte(name)


def claiming(db: Database, is_chosen: ColumnElement[bool] = _C.id == JOB_ID) -> Update:
    """Claims the chosen jobs, unless they have ended, are leased, or pause before a retry."""
    claimable = update(IMAGES).where(is_chosen, ~_C.deleted, ~is_final(), may_be_claimed(db))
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
