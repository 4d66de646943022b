"""The statements by which workers share the pages of a document.

A worker claims only a few of a document's jobs, and then gives the next one a turn. Whoever claims that does the same.
So a document has one place in the scheduler at a time, however long it is, and every idle worker gets pages.
"""

from typing import Any

from sqlalchemy import Integer, Select, Update, bindparam, func, literal_column, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import RENDITIONS, UPLOAD_FIRST
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.scheduler import OF_LANE, ONE, new_turn
from common.adapters.sql.jobs.states import (
    IS_RUNNING,
    JOB_ID,
    NOT_QUARANTINED,
    OF_IMAGE,
    is_one_of,
    may_be_claimed,
    queued_columns,
)

_C = RENDITIONS.c


def _claimable(db: Database) -> Select[Any]:
    is_claimable = unindexed(may_be_claimed(db) & NOT_QUARANTINED & ~IS_RUNNING)
    return select(_C.id).where(_C.image_id == OF_IMAGE, is_claimable).correlate(None)


def selecting_next_page(db: Database) -> Select[Any]:
    """Selects the waiting job of OF_IMAGE that should bring the next worker. One that has a turn comes first."""
    jobs = _claimable(db).add_columns(_C.account, _C.turn)
    return jobs.order_by(_C.turn.is_(None), *UPLOAD_FIRST).limit(ONE)


def giving_turn(db: Database) -> Update:
    """Gives JOB_ID a turn in OF_LANE, unless it was claimed meanwhile."""
    chosen = _claimable(db).where(_C.id == JOB_ID).with_for_update().cte("chosen")
    turn = func.coalesce(_C.turn, new_turn(OF_LANE, _C.cost, is_postgres=db.is_postgres))
    return update(RENDITIONS).where(is_one_of(db, select(chosen))).values(**queued_columns(db, db.due()), turn=turn)


def selecting_unfinished(at_most: int) -> Select[Any]:
    """Selects a few renditions of OF_IMAGE that `of_requester` has asked for, and that have no outcome yet."""
    is_unfinished = unindexed((_C.asked_by == bindparam("of_requester", type_=_C.asked_by.type)) & _C.outcome.is_(None))
    return select(_C.id).where(_C.image_id == OF_IMAGE, is_unfinished).limit(literal_column(str(at_most), Integer))
