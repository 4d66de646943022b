"""Finds the next images that may be queued or processing, however large the backlog is.

Waiting jobs are read from an index in the list's order. The list's conditions still decide.
"""

from typing import Any
from uuid import UUID

from sqlalchemy import FromClause, Select, Text, bindparam, literal_column, select, text
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.paging import Paging, written_out
from common.adapters.sql.images.tables import PARTLY_ENDED, RENDITIONS
from common.adapters.sql.index_order import IndexColumns, InIndexOrder, LeadingKey, unindexed
from common.adapters.sql.jobs.states import HAS_JOB
from common.domain.images.rendition import ImageStatus
from common.domain.jobs.job import JobState

BACKLOG_STATUSES = (ImageStatus.QUEUED, ImageStatus.PROCESSING)

_R = RENDITIONS.c
_OF_OWNER = bindparam("of_owner", type_=Text)
# Written as in `jobs_queued` and `jobs_owner_queued`, because SQLite compares the texts.
_IS_QUEUED = text("asked_by = 'upload' AND outcome IS NULL AND state NOT IN ('new', 'running')")


async def next_candidates(
    connection: AsyncConnection, status: ImageStatus, paging: Paging
) -> tuple[list[UUID], UUID | None]:
    """Returns up to `paging.limit` ids, and the next call's `before` if more may follow."""
    if status is ImageStatus.QUEUED:
        found = []
        next_ids = _next_ids(RENDITIONS, paging).where(_IS_QUEUED)
    else:
        found = await _running_ids(connection, paging)
        next_ids = _next_ids(PARTLY_ENDED, paging)
    found += await connection.scalars(next_ids.limit(written_out(paging.limit)), paging.parameters)

    # An image may be found several times. Its repeats count, so that the cut never lies beyond the last row read.
    ids = sorted(found, reverse=not paging.oldest_first)[: paging.limit]
    return ids, ids[-1] if len(ids) == paging.limit else None


def _next_ids(table: FromClause, paging: Paging) -> Select[Any]:
    """Reads the table's index on `image_id`, or that on (owner, image_id)."""
    image_id = table.c.image_id
    ids = paging.order.applied(select(image_id).select_from(InIndexOrder(table)), image_id)
    if paging.owner is None:
        return ids
    in_order = IndexColumns(paging.order.by(table.c.owner), paging.order.by(image_id))
    return ids.where(table.c.owner == LeadingKey(_OF_OWNER)).order_by(None).order_by(in_order)


async def _running_ids(connection: AsyncConnection, paging: Paging) -> list[UUID]:
    """Reads all running jobs, which are only as many as the workers can hold. Returns their images past `before`."""
    is_running = _R.state == LeadingKey(literal_column(f"'{JobState.RUNNING}'"))
    jobs = select(_R.image_id).select_from(InIndexOrder(RENDITIONS)).where(HAS_JOB, is_running)
    if paging.owner is not None:
        jobs = jobs.where(unindexed(_R.owner == _OF_OWNER))
    if paging.before is not None:
        is_past = _R.image_id > paging.before if paging.oldest_first else _R.image_id < paging.before
        jobs = jobs.where(unindexed(is_past))
    return list(await connection.scalars(jobs.order_by(IndexColumns(_R.state, _R.id)), paging.parameters))
