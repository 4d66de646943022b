"""What the trash does to the unfinished jobs and the idempotency keys of images that are locked."""

from collections.abc import Sequence
from uuid import UUID

from sqlalchemy import ColumnElement, Update, delete, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.rows import in_batches, locked_renditions
from common.adapters.sql.images.tables import IS_LISTED, KEYS, RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.scheduler import URGENCY_IN_TRASH, USUAL_URGENCY
from common.adapters.sql.jobs.states import HAS_JOB

_R = RENDITIONS.c


async def set_aside_work(db: Database, connection: AsyncConnection, image_ids: Sequence[UUID]) -> None:
    """Frees the images' idempotency keys, and gives their jobs a low priority."""
    for batch in in_batches(image_ids):
        await connection.execute(delete(KEYS).where(KEYS.c.image_id.in_(batch)))
        await connection.execute(setting_urgency(db, _R.image_id.in_(batch), URGENCY_IN_TRASH))


async def resume_work(db: Database, connection: AsyncConnection, image_ids: Sequence[UUID]) -> None:
    """Gives the images' jobs their own priority back."""
    for batch in in_batches(image_ids):
        await connection.execute(setting_urgency(db, _R.image_id.in_(batch), USUAL_URGENCY))


def setting_urgency(db: Database, is_of_image: ColumnElement[bool], urgency: int | ColumnElement[int]) -> Update:
    """Leaves out remakes, whose priority is stored nowhere else."""
    # This locks all jobs, as `telling_jobs` will. Locking some now and others later would break the order of locks.
    jobs = locked_renditions(db, is_of_image, unindexed(HAS_JOB))
    return update(RENDITIONS).where(jobs, IS_LISTED, _R.outcome.is_(None)).values(urgency=urgency)
