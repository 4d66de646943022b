"""Finds the jobs of a JobSelection, a page at a time."""

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Select, and_, func, select, tuple_

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.joins import of_image
from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.listing.tag_variants import stored_variants
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, TAGS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.states import HAS_FAILED, is_cancellable, is_in, is_pausing
from common.domain.images.rendition import FailureCode
from common.domain.jobs.job import JobState
from common.domain.jobs.job_selection import JobSelection

# A page looks at this many jobs of each state at most, however few of them match.
MAX_READ = 20_000

_C = RENDITIONS.c
# The ranges of `jobs_state` to read, in the order in which jobs pass them, so that none is missed while it moves on.
# None stands for `renditions_failed`.
_STATES: dict[str, list[JobState | None]] = {
    "failed": [None],
    "delayed": [JobState.DELAYED],
    "cancellable": [JobState.NEW, JobState.RUNNING, JobState.DELAYED, JobState.OFFERED, JobState.QUEUED],
}


async def select_ids(
    db: Database, selection: JobSelection, before: UUID | None, limit: int
) -> tuple[list[UUID], UUID | None]:
    ranges = {state: _newest_first(state, before) for state in _STATES[selection.state]}
    if selection.job_id:
        ranges = {state: jobs.where(_C.id == selection.job_id) for state, jobs in ranges.items()}
    async with db.scanning() as connection:
        last_read = (each.offset(written_out(MAX_READ - 1)).limit(written_out(1)) for each in ranges.values())
        end = max(filter(None, [await connection.scalar(each) for each in last_read]), default=None)
        tags = await stored_variants(connection, selection.tag, selection.owner) if selection.tag else []
        matches = unindexed(and_(*_conditions(db, selection, tags)))
        found: set[UUID] = set()
        for state, jobs in ranges.items():
            near = jobs if end is None else jobs.where(_is_from(db, state, end))
            found.update(await connection.scalars(near.where(matches).limit(written_out(limit + 1))))
    ids = sorted(found, reverse=True)
    return ids[:limit], ids[limit - 1] if len(ids) > limit else end


def _newest_first(state: JobState | None, before: UUID | None) -> Select[Any]:
    ids = select(_C.id).where(_C.id < before) if before else select(_C.id)
    if state is None:
        return ids.where(HAS_FAILED).order_by(_C.id.desc())
    # The state stands twice, because for a single value PostgreSQL may walk the primary key, past all ended jobs.
    return ids.where(is_in(state, state)).order_by(_C.state.desc(), _C.id.desc())


def _is_from(db: Database, state: JobState | None, end: UUID) -> ColumnElement[bool]:
    # PostgreSQL takes a range of ids to be short, and would read it from the primary key.
    return tuple_(_C.state, _C.id) >= (state.value, end) if state and db.is_postgres else _C.id >= end


def _has_code(selection: JobSelection) -> ColumnElement[bool]:
    if selection.code:
        return _C.failure_code == selection.code
    # A cancelled job is retried only on purpose.
    return HAS_FAILED if selection.job_id else _C.failure_code != FailureCode.CANCELLED


def _conditions(db: Database, selection: JobSelection, tags: list[str]) -> Iterator[ColumnElement[bool]]:
    uploaded_at = of_image(IMAGES.c.created_at)
    # A delayed job has not failed, so its last change counts.
    failed_at = func.coalesce(_C.failed_at, _C.updated_at)
    if selection.owner is not None:
        yield _C.owner == selection.owner
    yield {"failed": _has_code(selection), "delayed": is_pausing(db), "cancellable": is_cancellable(db)}[
        selection.state
    ]
    yield from (
        at >= time for at, time in ((failed_at, selection.failed_since), (uploaded_at, selection.since)) if time
    )
    yield from (
        at < time for at, time in ((_C.created_at, selection.existing_at), (uploaded_at, selection.until)) if time
    )
    if selection.failed_until:
        yield selection.failed_until >= failed_at
    if tags:
        # Not EXISTS, for which PostgreSQL may read all images of the tag.
        yield select(func.count()).where(TAGS.c.tag.in_(tags), TAGS.c.image_id == _C.image_id).scalar_subquery() > 0
