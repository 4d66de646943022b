"""The statement that completes a batch of jobs.

It changes a job only if the worker names the fence of the latest claim, and the job hasn't ended.
It leaves out jobs that replace an image (those that aren't IS_PLAIN) or make a rendition again.
Those end in images/image_keys.py and images/remakes.py.
"""

from collections.abc import Sequence
from typing import Any

from sqlalchemy import BindParameter, ColumnElement, Update, bindparam, case, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.conversions import OF_RESULT
from common.adapters.sql.images.joins import has_others
from common.adapters.sql.images.keys.image_keys import IS_PLAIN
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.states import HAS_JOB, completed_columns, is_one_of
from common.domain.jobs.completion import Completion

_C = RENDITIONS.c


def completing_batch(db: Database, size: int) -> Update:
    """Completes `size` jobs, each with its own fence and result. `batch_parameters` supplies the values.

    The caller completes any that it leaves out one at a time.
    """
    ids = _parameters("id", size)
    has_latest_fence = _C.fence == _value_for_row("fence", ids)
    results = {column: _value_for_row(column, ids) for _, column in OF_RESULT}
    return (
        update(RENDITIONS)
        .where(_is_chosen(db, ids), has_latest_fence, unindexed(HAS_JOB), _C.outcome.is_(None), IS_PLAIN)
        .values(completed_columns(db) | results)
    )


def batch_parameters(batch: Sequence[Completion]) -> dict[str, Any]:
    """Returns the values for `completing_batch`, named by their column and their job's position in the batch."""
    parameters: dict[str, Any] = {}
    for position, (job_id, fence, result) in enumerate(batch):
        parameters[f"id_of_{position}"] = job_id
        parameters[f"fence_of_{position}"] = fence
        for attribute, column in OF_RESULT:
            parameters[f"{column}_of_{position}"] = getattr(result, attribute)
    return parameters


def _is_chosen(db: Database, ids: Sequence[BindParameter[Any]]) -> ColumnElement[bool]:
    """Chooses the rows to complete. A single job may wait for a lock, but a batch doesn't, so it can't deadlock."""
    is_in_batch = _C.id.in_(ids)
    if len(ids) == 1:
        return is_in_batch

    unlocked = select(_C.id).where(is_in_batch).with_for_update(skip_locked=True).cte("free")
    # An image with several renditions is left out too, because recording its event takes a lock of the image.
    return is_one_of(db, select(unlocked.c.id)) & ~has_others()


def _value_for_row(column: str, ids: Sequence[BindParameter[Any]]) -> ColumnElement[Any]:
    """Picks each row's own parameter: `CASE id WHEN :id_of_0 THEN :fence_of_0 ELSE :fence_of_1 END`."""
    *others, last = _parameters(column, len(ids))
    if not others:
        return last
    return case(*zip(ids[:-1], others, strict=True), value=_C.id, else_=last)


def _parameters(column: str, size: int) -> list[BindParameter[Any]]:
    return [bindparam(f"{column}_of_{position}", type_=_C[column].type) for position in range(size)]
