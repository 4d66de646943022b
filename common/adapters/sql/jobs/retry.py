"""Retries a batch of failed jobs. images/locks.py says why it waits for only one image at a time."""

from collections.abc import Sequence
from uuid import UUID

from sqlalchemy import ColumnElement, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.joins import of_image
from common.adapters.sql.images.locks import locking, locking_free
from common.adapters.sql.images.rows import locked_renditions
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.job_change import change_jobs_in
from common.adapters.sql.jobs.states import HAS_FAILED, retrying
from common.domain.jobs.job import Job

_C = RENDITIONS.c
_I = IMAGES.c


async def retry_failed(db: Database, job_ids: Sequence[UUID]) -> list[Job]:
    has_failed = _C.id.in_(job_ids) & unindexed(HAS_FAILED)
    async with db.transaction() as connection:
        image_ids = set(await connection.scalars(select(_C.image_id).where(has_failed)))
        free_ids = (await connection.scalars(locking_free(select(_I.id).where(_I.id.in_(image_ids))))).all()
        jobs = await _retry_of_locked(db, connection, has_failed, free_ids)
    for image_id in sorted(image_ids.difference(free_ids)):
        async with db.transaction() as connection:
            await connection.execute(locking(select(_I.id).where(_I.id == image_id)))
            jobs += await _retry_of_locked(db, connection, has_failed, [image_id])
    return jobs


async def _retry_of_locked(
    db: Database, connection: AsyncConnection, has_failed: ColumnElement[bool], image_ids: Sequence[UUID]
) -> list[Job]:
    has_original = of_image(_I.original_deleted_at).is_(None)
    chosen = locked_renditions(db, has_failed, has_original, unindexed(_C.image_id.in_(image_ids)))
    return await change_jobs_in(db, connection, retrying(db, chosen))
