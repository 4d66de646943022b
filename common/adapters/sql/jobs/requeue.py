"""The statements that take a job from its worker, so that it waits for another attempt."""

from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from sqlalchemy import ColumnElement, Update, case, true, tuple_, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.rows import locked_renditions
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.states import (
    IS_RUNNING,
    delayed_columns,
    error_where,
    fenced,
    is_in,
    new_version,
    new_version_where,
)
from common.domain.images.rendition import Cause
from common.domain.jobs.job import Job, JobState

_C = RENDITIONS.c


def requeueing(db: Database, job_id: UUID, fence: int, due_in: timedelta, error: Cause, *, outage: bool) -> Update:
    """Ends an attempt that had no result."""
    return fenced(job_id, fence).values(
        **new_version_where(db, is_in(JobState.NEW, JobState.RUNNING)),
        **delayed_columns(db.after(due_in)),
        **error_where(db, true(), error),
        # If the worker was presumed dead, this attempt has been counted already.
        outages=_C.outages + case((IS_RUNNING, int(outage)), else_=0),
        crashes=0,
    )


def releasing(db: Database, claimed: Collection[Job], due_in: timedelta, error: Cause | None) -> Update:
    """Undoes claims, so that they don't count as attempts."""
    columns = new_version(db) | delayed_columns(db.after(due_in))
    columns["attempts"] = _C.attempts - 1
    if error:
        columns |= error_where(db, true(), error)
        columns["crashes"] = 0
    return update(RENDITIONS).where(locked_renditions(db, _is_still_running(claimed))).values(columns)


def _is_still_running(claimed: Collection[Job]) -> ColumnElement[bool]:
    """Finds the jobs that are still running under these claims."""
    has_same_fence = tuple_(_C.id, _C.fence).in_([(job.id, job.fence) for job in claimed])
    # SQLite uses no index for pairs, so the ids are also given alone.
    has_id = _C.id.in_([job.id for job in claimed])
    return has_id & has_same_fence & unindexed(IS_RUNNING)
