"""Cancels a batch of jobs."""

from collections.abc import Sequence
from itertools import zip_longest
from uuid import UUID

from sqlalchemy import func, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.job_change import change_jobs, change_jobs_in
from common.adapters.sql.jobs.states import NO_JOB, failed_columns, is_cancellable
from common.domain.images.rendition import CANCELLATION
from common.domain.jobs.job import Job

_C = RENDITIONS.c
# For PostgreSQL's advisory locks: any number that nothing else in the database uses.
_CANCEL_LOCK = 7_240_149


async def cancel(db: Database, job_ids: Sequence[UUID]) -> list[Job]:
    cancelling = update(RENDITIONS).where(unindexed(is_cancellable(db)))
    cancelling = cancelling.values(**failed_columns(db, CANCELLATION), **NO_JOB)
    locking = select(_C.id, _C.image_id).where(_C.id.in_(job_ids)).order_by(_C.id)
    locking = locking.with_for_update(skip_locked=True)
    by_image: dict[UUID, list[UUID]] = {}
    jobs: list[Job] = []
    async with db.transaction() as connection:
        if db.is_postgres:  # the trigger of events locks images in any order, so two batches could deadlock
            await connection.execute(select(func.pg_advisory_xact_lock(_CANCEL_LOCK)))
        for job_id, image_id in await connection.execute(locking):
            by_image.setdefault(image_id, []).append(job_id)
        # If one statement ended several jobs of an image, PostgreSQL would write the image's event for each.
        for ids in zip_longest(*by_image.values()):
            jobs += await change_jobs_in(db, connection, cancelling.where(_C.id.in_(list(filter(None, ids)))))
    # Waits for locked rows one by one, as images/locks.py requires.
    for job_id in sorted(set(job_ids).difference(*by_image.values())):
        jobs += await change_jobs(db, cancelling.where(_C.id == job_id))
    return jobs
