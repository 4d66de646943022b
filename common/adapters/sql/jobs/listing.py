"""Lists the jobs in one state.

Each list has the order of an index that workers need anyway, so no page sorts the backlog.
"""

from collections.abc import Iterator
from typing import Any

from sqlalchemy import ColumnElement, Select, case, false, null, select, true, tuple_

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.conversions import to_job
from common.adapters.sql.images.paging import written_out
from common.adapters.sql.images.tables import IMAGES, NOT_COMPLETED
from common.adapters.sql.jobs.dispatch import DISPATCH_AT
from common.adapters.sql.jobs.states import is_final, unfinished_state
from common.domain.jobs.job import Job
from common.domain.jobs.report import ListedState
from common.ports.report_store import JobPosition

_C = IMAGES.c
# A job whose lease has ended waits, although its status is still `processing`.
_STATUSES = {"waiting": ("uploaded", "queued", "processing"), "running": ("processing",), "failed": ("failed",)}


async def list_jobs(
    db: Database, state: ListedState, owner: str | None, start: JobPosition | None, limit: int
) -> dict[JobPosition, Job]:
    matches = ~_C.deleted if state is ListedState.FAILED else ~is_final() & (unfinished_state(db) == state.value)
    # CASE keeps the planner from other indexes.
    matches = case((matches & (_C.owner == owner) if owner else matches, true()), else_=false())
    if state is ListedState.DELAYED:
        scope = _C.owner == owner if owner else _C.deleted == false()
        ranges = [_by_time(DISPATCH_AT, start).where(scope, db.current_time() < DISPATCH_AT)]
    elif state is ListedState.WAITING and owner:
        ranges = [_by_time(_C.due_at, start).where(_C.owner == owner)]
    else:
        ranges = list(_by_id(state, start))
    pages = [await db.scan(each.where(matches).limit(written_out(limit))) for each in ranges]
    rows = {JobPosition(row["position"], row["id"]): row for page in pages for row in page.mappings()}
    return {each: to_job(rows[each]) for each in sorted(rows, reverse=state is ListedState.FAILED)[:limit]}


def _by_time(time: ColumnElement[Any], start: JobPosition | None) -> Select[Any]:
    rows = select(IMAGES, time.label("position")).where(time.is_not(None)).order_by(time, _C.id)
    # SQLite can't search an index of an expression for a pair.
    return rows.where(time >= start.due_at, tuple_(time, _C.id) >= start) if start and start.due_at else rows


def _by_id(state: ListedState, start: JobPosition | None) -> Iterator[Select[Any]]:
    """Yields ranges of `images_status` and `images_remakes`.

    With `=` for the status, PostgreSQL might walk the primary key.
    """
    for column, is_indexed in ((_C.status, NOT_COMPLETED), (_C.remake_status, _C.remake_status.is_not(None))):
        rows = select(IMAGES, null().label("position")).where(is_indexed)
        pair = tuple_(column, _C.id)
        for status in _STATUSES[state]:
            if state is ListedState.FAILED:
                begun = pair <= (status, start.id) if start else column <= status
                yield rows.where(begun, column >= status).order_by(column.desc(), _C.id.desc())
            else:
                begun = pair >= (status, start.id) if start else column >= status
                yield rows.where(begun, column <= status).order_by(column, _C.id)
