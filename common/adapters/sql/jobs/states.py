"""The conditions and column values that move a job between its states.

A rendition has a job while its `state` is set, and an `outcome` once it has completed or failed. With both, it is being
remade, or its dead letter is still to be sent. docs/architecture.md has the state diagram.
"""

from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any
from uuid import UUID

from sqlalchemy import (
    CTE,
    BindParameter,
    ColumnElement,
    FromClause,
    SelectBase,
    Text,
    Update,
    any_,
    bindparam,
    case,
    func,
    literal,
    literal_column,
    select,
    true,
    update,
)

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.joins import of_image
from common.adapters.sql.images.tables import IMAGES, IS_COPY, IS_FIRST, IS_LISTED, RENDITIONS, UPLOAD_FIRST
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.scheduler import URGENCY_IN_TRASH, USUAL_LANE, USUAL_URGENCY
from common.domain.images.rendition import AskedBy, Cause, DelayCode, Failure, ImageStatus
from common.domain.jobs.job import CRASHES_BEFORE_QUARANTINE, LEASE_ENDED, JobState

# What clients see of each state.
STATUSES = {
    JobState.NEW: ImageStatus.UPLOADED,
    JobState.QUEUED: ImageStatus.QUEUED,
    JobState.OFFERED: ImageStatus.QUEUED,
    JobState.RUNNING: ImageStatus.PROCESSING,
    JobState.DELAYED: ImageStatus.QUEUED,
    JobState.FAILING: ImageStatus.FAILED,
}

_C = RENDITIONS.c
_I = IMAGES.c
# Parameters of statements that are built once.
JOB_ID = bindparam("job_id", type_=_C.id.type)
FENCE = bindparam("of_fence", type_=_C.fence.type)
OF_IMAGE = bindparam("of_image", type_=_C.id.type)


def _quoted(value: StrEnum) -> ColumnElement[str]:
    """Writes a value into the statement's text. A plan that serves all parameters can't rely on a partial index."""
    return literal_column(f"'{value}'", Text)


def is_in(*states: JobState) -> ColumnElement[bool]:
    return _C.state.in_([_quoted(state) for state in states])


# The conditions of the partial indexes, which a query must repeat to use one.
HAS_JOB = _C.state.is_not(None)  # jobs_state
HAS_LANE = _C.account.is_not(None)  # jobs_owner and jobs_owner_due. The same rows, but only this leads there.
NEEDS_DISPATCH = _C.state != _quoted(JobState.QUEUED)  # jobs_dispatch and jobs_owner_dispatch
HAS_FAILED = _C.failure_code.is_not(None)  # renditions_failed

NEEDS_WORKER = _C.state != _quoted(JobState.FAILING)
IS_READY = is_in(JobState.NEW, JobState.QUEUED, JobState.OFFERED)
IS_RUNNING = is_in(JobState.RUNNING)
NOT_QUARANTINED = _C.crashes < literal_column(str(CRASHES_BEFORE_QUARANTINE))
MET_OUTAGE = _C.cause_code == DelayCode.OUTAGE

# The column values of a rendition for which nothing is left to do.
# `image_version` stays, because the statement that ends a job has to return it.
NO_JOB = dict.fromkeys(
    ("state", "account", "urgency", "turn", "due_at", "queued_at", "remake_processing", "remake_name")
)
# The column values of a job that starts afresh.
NO_ERRORS = dict.fromkeys(
    ("first_error", "first_error_at", "last_error", "last_error_at", "cause_code", "tried_by", "failed_at")
)


def job_status_in(table: FromClause) -> ColumnElement[str]:
    """Returns how far a rendition's job is. During a remake, that isn't the rendition's status."""
    return case(*((_quoted(state), _quoted(status)) for state, status in STATUSES.items()), value=table.c.state)


def status_in(table: FromClause) -> ColumnElement[str]:
    """Returns a rendition's status."""
    return func.coalesce(table.c.outcome, job_status_in(table))


def may_be_claimed(db: Database) -> ColumnElement[bool]:
    return NEEDS_WORKER & (IS_READY | (_C.due_at <= db.current_time()))


def is_pausing(db: Database) -> ColumnElement[bool]:
    return is_in(JobState.DELAYED) & (_C.due_at > db.current_time())


def is_cancellable(db: Database) -> ColumnElement[bool]:
    is_of_copy = _C.by_source | (IS_FIRST & of_image(IS_COPY))
    is_owners = (_C.asked_by == AskedBy.NAME) | ((_C.asked_by == AskedBy.UPLOAD) & ~is_of_copy)
    has_no_worker = is_in(JobState.DELAYED) | may_be_claimed(db)
    return is_owners & _C.outcome.is_(None) & has_no_worker


def listed_state(db: Database) -> ColumnElement[str]:
    """Returns the state in which the overview counts and lists a job."""
    return case((may_be_claimed(db), "waiting"), else_=_C.state)


def is_one_of(db: Database, ids: SelectBase) -> ColumnElement[bool]:
    """Selects a few rows by their ids.

    An array keeps PostgreSQL from a join, for which it might read a whole index.
    """
    return _C.id == any_(func.array(ids.scalar_subquery())) if db.is_postgres else _C.id.in_(ids.scalar_subquery())


def fenced(job_id: UUID | BindParameter[UUID], fence: int | BindParameter[int]) -> Update:
    """Changes a job that hasn't ended, unless it was claimed again."""
    return update(RENDITIONS).where(_C.id == job_id, _C.fence == fence, unindexed(NEEDS_WORKER))


def lock_claimable(db: Database, *conditions: ColumnElement[bool], at_most: int | None = None) -> CTE:
    """Locks those renditions of OF_IMAGE that a worker may claim together.

    Waits for whoever else has locked them. A worker is often as fast as the gateway that marks them as queued, and to
    skip them would leave them without a worker and without a message.
    """
    is_claimable = unindexed(may_be_claimed(db) & NOT_QUARANTINED)
    rows = select(_C.id, _C.state).where(_C.image_id == OF_IMAGE, is_claimable, *conditions)
    if db.is_postgres:
        # SQLite locks the whole database.
        rows = rows.order_by(*UPLOAD_FIRST).with_for_update()
    if at_most is not None:
        rows = rows.order_by(None).order_by(*UPLOAD_FIRST).limit(literal_column(str(at_most)))
    return rows.cte("waiting")


def new_version(db: Database) -> dict[str, Any]:
    """Returns the column values of a change that clients see."""
    return {"version": _C.version + 1, "updated_at": db.current_time()}


def new_version_where(db: Database, is_visible: ColumnElement[bool]) -> dict[str, Any]:
    return {name: case((is_visible, value), else_=_C[name]) for name, value in new_version(db).items()}


def queued_columns(db: Database, due_at: ColumnElement[datetime]) -> dict[str, Any]:
    """Returns the column values of a job whose message has just been sent, and is stale from `due_at` on."""
    message_is_enough = NOT_QUARANTINED & (db.current_time() < due_at)
    return {
        **new_version_where(db, is_in(JobState.NEW)),
        "state": case((message_is_enough, _quoted(JobState.QUEUED)), else_=_quoted(JobState.OFFERED)),
        "queued_at": db.current_time(),
        "due_at": due_at,
    }


def delayed_columns(due_at: ColumnElement[datetime]) -> dict[str, Any]:
    return {"state": JobState.DELAYED, "turn": None, "queued_at": None, "due_at": due_at}


def completing(db: Database) -> Update:
    """Completes JOB_ID. The caller adds the columns of the result."""
    return fenced(JOB_ID, FENCE).where(_C.outcome.is_(None)).values(completed_columns(db))


def completed_columns(db: Database) -> dict[str, Any]:
    changed = new_version(db)
    return {
        **changed,
        **NO_JOB,
        "outcome": ImageStatus.COMPLETED,
        "completed_at": changed["updated_at"],
        "reserved_bytes": 0,
    }


def failing(db: Database, job_id: UUID, fence: int, failure: Failure, due_in: timedelta, error: str | None) -> Update:
    columns = failed_columns(db, failure)
    columns |= {"state": JobState.FAILING, "turn": None, "queued_at": None, "due_at": db.after(due_in)}
    if error is not None:
        columns |= error_where(db, true(), Cause(DelayCode.ATTEMPT_FAILED, error))
    return fenced(job_id, fence).where(_C.outcome.is_(None)).values(columns)


def finishing(job_id: UUID, fence: int) -> Update:
    """Ends a failed job whose dead letter is confirmed."""
    is_failing = unindexed(is_in(JobState.FAILING))
    return update(RENDITIONS).where(_C.id == job_id, _C.fence == fence, is_failing).values(NO_JOB)


def failed_columns(db: Database, failure: Failure) -> dict[str, Any]:
    changed = new_version(db)
    return {
        **changed,
        "outcome": ImageStatus.FAILED,
        "failure_code": failure.code,
        "failure_detail": failure.detail,
        "failed_at": changed["updated_at"],
        "is_retried": False,
        "reserved_bytes": 0,
    }


def retrying(db: Database, chosen: ColumnElement[bool]) -> Update:
    """Gives those of the chosen renditions that have failed a job that is due now.

    Lock their images first, in an earlier statement. Whoever changes an image tells only the jobs that it has by then.
    """
    is_trashed = of_image(_I.trashed_at).is_not(None)
    columns = {
        **new_version(db),
        **delayed_columns(db.current_time()),
        **NO_ERRORS,
        "account": USUAL_LANE,
        "urgency": case((IS_LISTED & is_trashed, URGENCY_IN_TRASH), else_=USUAL_URGENCY),
        "image_version": of_image(_I.version),
        "outcome": None,
        "failure_code": None,
        "failure_detail": None,
        "is_retried": True,
        "fence": _C.fence + 1,  # the worker that had the last attempt may still be writing
        "attempts": 0,
        "outages": 0,
        "crashes": 0,
    }
    return update(RENDITIONS).where(chosen, unindexed(HAS_FAILED)).values(columns)


def crash_columns(db: Database) -> dict[str, Any]:
    """For jobs that are due: counts a crash for each that is still running, because it has lost its worker."""
    once = case((IS_RUNNING, 1), else_=0)
    return {**error_where(db, IS_RUNNING, LEASE_ENDED), "outages": _C.outages + once, "crashes": _C.crashes + once}


def error_where(db: Database, ended: ColumnElement[bool], cause: Cause) -> dict[str, Any]:
    """Stores the cause in those rows whose attempt has `ended`."""
    is_first = ended & _C.first_error.is_(None)
    sentence = cause.detail
    at = literal(cause.since, _C.last_error_at.type) if cause.since else db.current_time()
    last = {
        "last_error": sentence,
        "last_error_at": at,
        "cause_code": cause.code.value,
        "tried_by": cause.tried_by,
    }
    return {
        "first_error": case((is_first, sentence), else_=_C.first_error),
        "first_error_at": case((is_first, at), else_=_C.first_error_at),
        **{name: case((ended, value), else_=_C[name]) for name, value in last.items()},
    }
