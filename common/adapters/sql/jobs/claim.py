"""The statements that claim jobs.

A claim gives a job to one worker until its lease ends. It also raises the job's fence, a number that every write of the
worker must name, so a worker with an older claim can no longer change the job.

Each waiting job has a turn, its number in the scheduler, and the lowest turn goes first. A lane's more urgent job
may use that turn instead. The usual claim is `claiming_next`. In outline:

    WITH lowest AS (the waiting job with the lowest turn    FOR UPDATE SKIP LOCKED),
         urgent AS (a more urgent job of the same lane      FOR UPDATE SKIP LOCKED)
    UPDATE renditions SET state = 'running', turn = NULL, fence = fence + 1, due_at = the lease's end
    WHERE id = coalesce(urgent, lowest, JOB_ID) AND it is new, queued, offered or due

JOB_ID is a parameter: the job that the caller names. In a backlog, the same statement also claims the followers, which
are the quick jobs that come after `lowest`.

A claim clears the turn, and SQLite can only return a row as it is afterwards. So there, `choosing_next` finds the jobs,
and `claiming_chosen` claims each. job_change.py makes the statements return their jobs.
"""

from typing import Any, NamedTuple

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
    null,
    select,
    tuple_,
    union_all,
    update,
)

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import IS_FIRST, RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.scheduler import OF_LANE, ONE, by_turn, waiting
from common.adapters.sql.jobs.states import (
    JOB_ID,
    NOT_QUARANTINED,
    crash_columns,
    is_one_of,
    lock_claimable,
    may_be_claimed,
    new_version,
)
from common.domain.jobs.completion import MAX_BATCH
from common.domain.jobs.job import JobState

_C = RENDITIONS.c
# A job's cost is its estimated time in milliseconds. This cost is more than any batch allows.
_TOO_COSTLY = literal_column("1000000000", Integer)
# Two kinds of job stay out of batches. An image's later renditions are claimed together.
# A job that was running during a crash may cause another.
_MAY_BE_BATCHED = IS_FIRST & (_C.crashes == literal_column("0"))
_BATCH_COST = case((_MAY_BE_BATCHED, _C.cost), else_=_TOO_COSTLY)


class Choice(NamedTuple):
    """The jobs that the scheduler picks: a leader, and perhaps followers with their turns.

    `turn_to_trade` is the leader's turn if it has overtaken another job. Then `trading_turns` must follow.
    """

    leader_id: ColumnElement[Any]
    turn_to_trade: ColumnElement[int]
    followers: CTE | None


def choose_next(db: Database, *, of_lane: bool, with_followers: bool) -> Choice:
    """Picks the next waiting job, or JOB_ID if none waits.

    Args:
        of_lane: Considers only the waiting jobs of the lane in the parameter `of_lane`.
        with_followers: Also picks the following jobs, while the total cost is within the parameter `max_cost`.
    """
    candidates = _waiting_by_turn(of_lane=of_lane)
    lowest = _lock_first("lowest", candidates)
    urgent = _lock_first("urgent", _more_urgent(_value(lowest, "account"), _value(lowest, "urgency")))
    none_is_urgent = _value(urgent, "id").is_(None)
    return Choice(
        leader_id=func.coalesce(_value(urgent, "id"), _value(lowest, "id"), JOB_ID),
        turn_to_trade=_value(urgent, "turn"),
        followers=_lock_followers(db, candidates.where(none_is_urgent), lowest) if with_followers else None,
    )


def claiming_next(db: Database, choice: Choice) -> Update:
    """For PostgreSQL. Each returned row also has `turn_to_trade`, and `follower_turn`, which is null for the leader."""
    is_chosen = _C.id == choice.leader_id
    follower_turn: ColumnElement[Any] = null()
    if choice.followers is not None:
        followers = choice.followers.c
        is_chosen = is_one_of(db, union_all(select(choice.leader_id), select(followers.id)))
        follower_turn = select(followers.turn).where(followers.id == _C.id).correlate(RENDITIONS).scalar_subquery()
    turns = choice.turn_to_trade.label("turn_to_trade"), follower_turn.label("follower_turn")
    return claiming_chosen(db, is_chosen).returning(*turns)


def choosing_next(choice: Choice) -> Select[*tuple[Any, ...]]:
    """For SQLite. Selects each job's `id`, and the two turns that `claiming_next` returns."""
    leader = select(
        choice.leader_id.label("id"), choice.turn_to_trade.label("turn_to_trade"), null().label("follower_turn")
    )
    if choice.followers is None:
        return leader
    followers = select(choice.followers.c.id, null(), choice.followers.c.turn)
    return select(union_all(leader, followers).subquery("chosen"))


def claiming_chosen(db: Database, is_chosen: ColumnElement[bool] = _C.id == JOB_ID) -> Update:
    # A job is quarantined after repeated crashes. It has a message of its own, which makes the worker run it alone.
    return claiming(db, is_chosen).where(NOT_QUARANTINED)


def _waiting_by_turn(*, of_lane: bool) -> Select[Any]:
    jobs = waiting(_C.id, _C.turn, _C.account, _C.urgency, _BATCH_COST.label("cost"))
    if of_lane:
        return by_turn(jobs, OF_LANE)
    return jobs.order_by(_C.turn, _C.id)


def _lock_followers(db: Database, candidates: Select[Any], lowest: CTE) -> CTE:
    """Locks the jobs that single claims would take after `lowest`, as many as `max_cost` allows."""
    is_later = tuple_(_C.turn, _C.id) > tuple_(_value(lowest, "turn"), _value(lowest, "id"))
    max_followers = literal_column(str(MAX_BATCH - 1), Integer)
    later = candidates.where(is_later).limit(max_followers).subquery("later")

    # The batch ends before a job whose lane has a more urgent one, because that one must go first.
    overtaker = _more_urgent(later.c.account, later.c.urgency).with_only_columns(_C.id).correlate(later).limit(ONE)
    cost = case((overtaker.scalar_subquery().is_(None), later.c.cost), else_=_TOO_COSTLY)
    running_total = func.sum(cost).over(order_by=(later.c.turn, later.c.id))
    summed = select(later.c.id, running_total.label("cost")).subquery("summed")

    remaining_cost = bindparam("max_cost", type_=_C.cost.type) - _value(lowest, "cost")
    fitting = select(summed.c.id).where(summed.c.cost <= remaining_cost)
    return select(_C.id, _C.turn).where(is_one_of(db, fitting)).with_for_update(skip_locked=True).cte("followers")


def _more_urgent(lane: ColumnElement[str], urgency: ColumnElement[int]) -> Select[Any]:
    """Selects the lane's waiting jobs that exceed `urgency`, the most urgent first."""
    jobs = waiting(_C.id, _C.turn).where(_C.account == lane, _C.urgency > urgency)
    return jobs.order_by(_C.urgency.desc(), _C.id)


def _value(row: CTE, column: str) -> ColumnElement[Any]:
    """Reads a column from a CTE of at most one row. Without a row, the value is NULL."""
    return select(row.c[column]).scalar_subquery()


def _lock_first(name: str, rows: Select[Any]) -> CTE:
    """Locks the first of the rows that no other transaction has locked."""
    # A CTE, because PostgreSQL may execute a subquery more than once, and lock another row each time.
    return rows.limit(ONE).with_for_update(skip_locked=True).cte(name)


def claiming(db: Database, is_chosen: ColumnElement[bool] = _C.id == JOB_ID) -> Update:
    """Claims the chosen jobs, unless they have ended, are leased, or pause before a retry."""
    claimable = update(RENDITIONS).where(is_chosen, unindexed(may_be_claimed(db)))
    return claimable.values(_claimed_columns(db))


def _claimed_columns(db: Database) -> dict[str, Any]:
    return {
        **new_version(db),
        **crash_columns(db),
        "state": JobState.RUNNING,
        "turn": None,
        "fence": _C.fence + 1,
        "attempts": _C.attempts + 1,
        "due_at": db.due(),
        "queued_at": None,
    }


def claiming_others(db: Database, at_most: int | None = None) -> Update:
    """Claims the jobs of OF_IMAGE, except JOB_ID. With `at_most`, it claims the oldest."""
    others = lock_claimable(db, _C.id != JOB_ID, at_most=at_most)
    return update(RENDITIONS).where(is_one_of(db, select(others.c.id))).values(_claimed_columns(db))


def trading_turns() -> Update:
    """Gives an urgent job's unused turn, `of_turn`, to the job that it has overtaken.

    The urgent job has used that job's earlier turn. Without the trade, the lane could use the same turn twice.
    """
    turn = bindparam("of_turn", type_=_C.turn.type)
    overtaken = _lock_first("passed", by_turn(waiting(_C.id), OF_LANE).where(_C.turn < turn))
    return update(RENDITIONS).where(_C.id == _value(overtaken, "id")).values(turn=turn)
