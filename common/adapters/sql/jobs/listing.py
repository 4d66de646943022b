"""Lists the jobs in one state.

Each list has the order of an index, so no page sorts the backlog.
"""

from typing import Any

from sqlalchemy import Select, literal, null, select, tuple_

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.conversions import to_joined_job
from common.adapters.sql.images.joins import select_jobs
from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import IndexColumns, InIndexOrder, LeadingKey, unindexed
from common.adapters.sql.jobs.states import HAS_FAILED, HAS_JOB, HAS_LANE, NEEDS_DISPATCH, listed_state
from common.domain.jobs.job import Job, JobState
from common.domain.jobs.job_selection import JobPosition
from common.domain.jobs.report import ListedState

_C = RENDITIONS.c
# A job whose lease or pause has ended waits too.
_MAY_WAIT = (JobState.NEW, JobState.QUEUED, JobState.OFFERED, JobState.RUNNING, JobState.DELAYED)


async def list_jobs(
    db: Database, state: ListedState, owner: str | None, start: JobPosition | None, limit: int
) -> dict[JobPosition, Job]:
    matches = HAS_FAILED if state is ListedState.FAILED else listed_state(db) == state.value
    if owner:
        matches &= _C.owner == owner

    rows: dict[JobPosition, Row] = {}
    for jobs in _ranges(db, state, owner, start):
        page = jobs.where(unindexed(matches)).limit(written_out(limit)).subquery("page")
        found = await db.scan(select_jobs(page, is_postgres=db.is_postgres))
        rows |= {JobPosition(row["position"], row["id"]): row for row in found.mappings()}
    return {each: to_joined_job(rows[each]) for each in sorted(rows, reverse=state is ListedState.FAILED)[:limit]}


def _ranges(db: Database, state: ListedState, owner: str | None, start: JobPosition | None) -> list[Select[Any]]:
    """Returns the ranges of indexes that have the list's jobs, from `start` on."""
    match state:
        case ListedState.FAILED:
            return [_failed(start)]
        case ListedState.RUNNING:
            return [_by_id(JobState.RUNNING, start)]
        case ListedState.DELAYED:
            later = _by_time(start).where(_C.due_at > db.current_time())
            return [later.where(_C.owner == owner) if owner else later]
        case ListedState.WAITING:
            if owner:
                return [_of_owner(owner, start)]
            return [_by_id(each, start) for each in _MAY_WAIT]


def _failed(start: JobPosition | None) -> Select[Any]:
    rows = select(RENDITIONS, null().label("position")).where(HAS_FAILED).order_by(_C.id.desc())
    return rows.where(_C.id <= start.id) if start else rows


def _by_time(start: JobPosition | None) -> Select[Any]:
    rows = select(RENDITIONS, _C.due_at.label("position")).where(NEEDS_DISPATCH).order_by(_C.due_at, _C.id)
    return rows.where(tuple_(_C.due_at, _C.id) >= start) if start and start.due_at else rows


def _of_owner(owner: str, start: JobPosition | None) -> Select[Any]:
    """Returns a range of `jobs_owner`. Unlike a due time, an id doesn't change between two pages."""
    rows = select(RENDITIONS, null().label("position")).select_from(InIndexOrder(RENDITIONS))
    rows = rows.where(HAS_LANE, _C.owner == LeadingKey(literal(owner))).order_by(IndexColumns(_C.owner, _C.id))
    return rows.where(_C.id >= start.id) if start else rows


def _by_id(state: JobState, start: JobPosition | None) -> Select[Any]:
    """Returns a range of `jobs_state`. With `=` for the state, PostgreSQL might walk the primary key."""
    has_begun = tuple_(_C.state, _C.id) >= (state.value, start.id) if start else _C.state >= state.value
    rows = select(RENDITIONS, null().label("position")).where(HAS_JOB, has_begun, _C.state <= state.value)
    return rows.order_by(_C.state, _C.id)
