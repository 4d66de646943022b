"""The statements that claim jobs.

A claim gives a job to one worker until its lease ends. It also raises the job's fence, a number that every write of the
worker must name, so a worker with an older claim can no longer change the job.

Each waiting job has a turn, its number in the scheduler, and the lowest turn goes first. An account's more urgent job
may use that turn instead. The usual claim is `claiming_next`. In outline:

    WITH lowest AS (the waiting job with the lowest turn    FOR UPDATE SKIP LOCKED),
         urgent AS (a more urgent job of the same account   FOR UPDATE SKIP LOCKED)
    UPDATE images SET status = 'processing', fence = fence + 1, attempts = attempts + 1, due_at = the lease's end
    WHERE id = coalesce(urgent, lowest, JOB_ID) AND it isn't deleted or final AND it is new, published or due

JOB_ID is a parameter: the job that the caller names. In a backlog, the same statement also claims the followers, which
are the quick jobs that come after `lowest`.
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
from common.domain.images.rendition import ImageStatus
from common.ports.job_store import MAX_BATCH

_C = IMAGES.c
# A job's cost is its estimated time in milliseconds. This cost is more than any batch allows.
_TOO_COSTLY = literal_column("1000000000", Integer)
# Two kinds of job stay out of batches. An image's later renditions have an `upload_id`, and are claimed together.
# A job that was running during a crash has `deaths`, and may cause another crash.
_MAY_BE_BATCHED = text("upload_id IS NULL AND deaths = 0")
_BATCH_COST = case((_MAY_BE_BATCHED, _C.cost), else_=_TOO_COSTLY)


def claiming_next(db: Database, *, of_account: bool, with_followers: bool) -> Update:
    """Claims the next waiting job, or JOB_ID if none waits.

    Each returned row also has `account` and `lowest_turn`, which tell the caller whether `trading_turns` must follow.

    Args:
        of_account: Considers only the waiting jobs of the account in the parameter `of_account`.
        with_followers: Also claims the following jobs, while the total cost is within the parameter `max_cost`.
    """
    candidates = _waiting_by_turn(of_account=of_account)
    lowest = _lock_first("lowest", candidates)
    urgent = _lock_first("urgent", _more_urgent(_value(lowest, "account"), _value(lowest, "urgency")))
    job_id = func.coalesce(_value(urgent, "id"), _value(lowest, "id"), JOB_ID)

    if with_followers:
        none_is_urgent = _value(urgent, "id").is_(None)
        followers = _lock_followers(db, candidates.where(none_is_urgent), lowest)
        is_chosen = is_one_of(db, union_all(select(job_id), select(followers.c.id)))
    else:
        is_chosen = _C.id == job_id

    # A job is quarantined after repeated crashes. It has a message of its own, which makes the worker run it alone.
    return (
        claiming(db, is_chosen)
        .where(NOT_QUARANTINED)
        .returning(ACCOUNT.label("account"), lowest_turn().label("lowest_turn"))
    )


def _waiting_by_turn(*, of_account: bool) -> Select[Any]:
    jobs = waiting(_C.id, _C.turn, ACCOUNT.label("account"), URGENCY.label("urgency"), _BATCH_COST.label("cost"))
    if of_account:
        return by_turn(jobs, OF_ACCOUNT)
    return jobs.order_by(_C.turn, _C.id)


def _lock_followers(db: Database, candidates: Select[Any], lowest: CTE) -> CTE:
    """Locks the jobs that single claims would take after `lowest`, as many as `max_cost` allows."""
    is_later = tuple_(_C.turn, _C.id) > tuple_(_value(lowest, "turn"), _value(lowest, "id"))
    max_followers = literal_column(str(MAX_BATCH - 1), Integer)
    later = candidates.where(is_later).limit(max_followers).subquery("later")

    # The batch ends before a job whose account has a more urgent one, because that one must go first.
    overtaker = _more_urgent(later.c.account, later.c.urgency).correlate(later).limit(ONE).scalar_subquery()
    cost = case((overtaker.is_(None), later.c.cost), else_=_TOO_COSTLY)
    running_total = func.sum(cost).over(order_by=(later.c.turn, later.c.id))
    summed = select(later.c.id, running_total.label("cost")).subquery("summed")

    remaining_cost = bindparam("max_cost", type_=_C.cost.type) - _value(lowest, "cost")
    fitting = select(summed.c.id).where(summed.c.cost <= remaining_cost)
    return select(_C.id).where(is_one_of(db, fitting)).with_for_update(skip_locked=True).cte("followers")


def _more_urgent(account: ColumnElement[str], urgency: ColumnElement[int]) -> Select[Any]:
    """Selects the account's waiting jobs that exceed `urgency`, the most urgent first."""
    return waiting(_C.id).where(account == ACCOUNT, urgency < URGENCY).order_by(URGENCY.desc(), _C.id)


def _value(row: CTE, column: str) -> ColumnElement[Any]:
    """Reads a column from a CTE of at most one row. Without a row, the value is NULL."""
    return select(row.c[column]).scalar_subquery()


def _lock_first(name: str, rows: Select[Any]) -> CTE:
    """Locks the first of the rows that no other transaction has locked."""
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
    """Gives an urgent job's unused turn, `of_turn`, to the job that it has overtaken.

    The urgent job has used that job's earlier turn. Without the trade, the account could use the same turn twice.
    """
    turn = bindparam("of_turn", type_=_C.turn.type)
    overtaken = _lock_first("passed", by_turn(waiting(_C.id), OF_ACCOUNT).where(_C.turn < turn))
    return update(IMAGES).where(_C.id == _value(overtaken, "id")).values(turn=turn)
