"""The statement that completes a batch of jobs.

Replacements and remakes end in images/image_keys.py and images/remakes.py.
"""

from collections.abc import Sequence
from typing import Any

from sqlalchemy import ColumnElement, Update, bindparam, case, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.conversions import OF_RESULT
from common.adapters.sql.images.image_keys import IS_PLAIN
from common.adapters.sql.images.meanings import IS_FIRST
from common.adapters.sql.images.placeholders import PLACEHOLDER_STATE
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.jobs.states import completed_columns, is_final, is_one_of
from common.ports.job_store import Completion

_C = IMAGES.c


def completing_batch(db: Database, size: int) -> Update:
    """Completes `size` jobs, each with its own fence and result.

    A batch of several waits for no lock, so it can't deadlock. It leaves out locked rows, and those of images with
    several renditions, whose event takes a lock of the image.
    """
    ids = [bindparam(f"id_of_{number}", type_=_C.id.type) for number in range(size)]

    def given(column: str) -> ColumnElement[Any]:
        *others, last = (bindparam(f"{column}_of_{number}", type_=_C[column].type) for number in range(size))
        return case(*zip(ids, others, strict=False), value=_C.id, else_=last) if others else last

    is_chosen: ColumnElement[bool] = _C.id.in_(ids)
    if size > 1:
        free = select(_C.id).where(is_chosen).with_for_update(skip_locked=True).cte("free")
        is_chosen = is_one_of(db, select(free.c.id)) & IS_FIRST & _C.has_more.is_not(True)
    return (
        update(IMAGES)
        .where(is_chosen, _C.fence == given("fence"), ~is_final(), ~_C.deleted, IS_PLAIN)
        .values(completed_columns(db) | {column: given(column) for _, column in OF_RESULT})
        .returning(IMAGES, PLACEHOLDER_STATE)
    )


def batch_parameters(batch: Sequence[Completion]) -> dict[str, Any]:
    parameters: dict[str, Any] = {}
    for number, (job_id, fence, result) in enumerate(batch):
        parameters |= {f"id_of_{number}": job_id, f"fence_of_{number}": fence}
        parameters |= {f"{column}_of_{number}": getattr(result, name) for name, column in OF_RESULT}
    return parameters
