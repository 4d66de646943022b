"""Which jobs wait, and which turn a job gets.

A job waits exactly while it has a `turn`. claim.py picks the next one. docs/architecture.md explains the scheduler.
"""

from typing import Any

from sqlalchemy import ColumnElement, Integer, Select, Text, bindparam, case, func, literal_column, select

from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import IndexColumns, InIndexOrder, LeadingKey
from common.domain.images.rendition import AskedBy, Priority
from common.domain.jobs.job import Lane

# See `JobStore.next_lanes`.
NEXT_TURNS = 100

_C = RENDITIONS.c
_OF_IMAGES = "images of "
_OF_LINKS = "links of "
URGENCIES = {Priority.LOW: 0, Priority.NORMAL: 1, Priority.HIGH: 2}
PRIORITIES = {urgency: priority for priority, urgency in URGENCIES.items()}
URGENCY_IN_TRASH = URGENCIES[Priority.LOW]
# The lane and the urgency of the job that makes a rendition for the first time. A remake brings its own.
USUAL_LANE = case((_C.asked_by == AskedBy.LINK, _OF_LINKS), else_=_OF_IMAGES).concat(_C.owner)
USUAL_URGENCY = case(URGENCIES, value=_C.priority)

OF_LANE = bindparam("of_lane", type_=Text)
# A limit that isn't a parameter. PostgreSQL expects a parameter to let a tenth of the rows through, so with a backlog
# it would keep no plan, and plan each call again.
ONE = literal_column("1", Integer)


def lane_name(lane: Lane) -> str:
    """Returns the column `account` of the lane's jobs."""
    return (_OF_LINKS if lane.is_linked else _OF_IMAGES) + lane.owner


def lane_named(name: str) -> Lane:
    if name.startswith(_OF_LINKS):
        return Lane(name.removeprefix(_OF_LINKS), is_linked=True)
    return Lane(name.removeprefix(_OF_IMAGES))


def waiting(*columns: ColumnElement[Any]) -> Select[Any]:
    """Selects waiting jobs.

    The caller adds a limit, and an order that only one index has.
    """
    return select(*columns).select_from(InIndexOrder(RENDITIONS)).where(_C.turn.is_not(None)).correlate(None)


def by_turn(jobs: Select[Any], lane: ColumnElement[str], *, last_first: bool = False) -> Select[Any]:
    """Narrows `waiting` jobs to those of one lane, in the order of their turns."""
    is_of_lane = _C.account.bool_op("=")(LeadingKey(lane))
    order = (column.desc() if last_first else column for column in (_C.account, _C.turn, _C.id))
    return jobs.where(is_of_lane).order_by(IndexColumns(*order))


def lowest_turn() -> ColumnElement[int]:
    return waiting(_C.turn).order_by(_C.turn).limit(ONE).scalar_subquery()


def new_turn(lane: ColumnElement[str], cost: ColumnElement[int], *, is_postgres: bool) -> ColumnElement[int]:
    """Returns the turn of a job that begins to wait.

    That is the lowest waiting turn or its lane's last one, plus its cost.
    """
    last = by_turn(waiting(_C.turn), lane, last_first=True).limit(ONE).scalar_subquery()
    larger = func.greatest if is_postgres else func.max
    return larger(func.coalesce(lowest_turn(), 0), func.coalesce(last, 0)) + cost


def next_lanes() -> Select[Any]:
    jobs = waiting(_C.account, _C.owner, _C.turn).order_by(_C.turn, _C.id)
    soon = jobs.limit(literal_column(str(NEXT_TURNS), Integer)).subquery().c
    lanes = select(soon.account).group_by(soon.owner, soon.account)
    return lanes.order_by(func.min(soon.turn), soon.owner, soon.account)
