"""Counts and evicts what sources have stored. common/domain/eviction.py explains the use score.

_CHARGED and _BYTES are written as in the index `images_charged`.
"""

from collections.abc import Collection
from typing import Any
from uuid import UUID

from sqlalchemy import (
    BigInteger,
    Integer,
    Select,
    Text,
    Update,
    bindparam,
    case,
    func,
    literal,
    literal_column,
    or_,
    select,
    text,
    update,
)
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.conversions import to_job
from common.adapters.sql.database import Database
from common.adapters.sql.image_rows import locked_image, mark_rows_deleted
from common.adapters.sql.owners_work import has_owners_work
from common.adapters.sql.rows import IMAGES
from common.domain import sentinels
from common.domain.eviction import MAX_DAYS_AHEAD
from common.domain.job import Job
from common.domain.rendition import AskedBy
from common.ports.rendition_store import DELETION_GRACE, Freed

_C = IMAGES.c
_CHARGED = text("charged_to IS NOT NULL AND by_source AND NOT deleted")
_BYTES = literal_column("(CASE WHEN upload_id IS NULL THEN size_bytes ELSE coalesce(result_size_bytes, 0) END)", BigInteger)
IS_SIZE = _C.by_source & (_C.asked_by == AskedBy.LINK) & ~_C.deleted


def marking_used() -> Update:
    source, today = bindparam("of_source", type_=Text), bindparam("today", type_=Integer)
    job_ids = bindparam("of_jobs", type_=_C.id.type, expanding=True)
    score = func.coalesce(_C.use_score, today)
    # A size in steady use is written once a day.
    changes = or_(score < today + MAX_DAYS_AHEAD, _C.charged_to.is_(None))
    rows = select(_C.id).where(_C.id.in_(job_ids), _C.by_source, changes).with_for_update(skip_locked=True).cte("used")
    raised = case((score < today, today + 1), (score < today + MAX_DAYS_AHEAD, score + 1), else_=score)
    values = {"use_score": raised, "charged_to": func.coalesce(_C.charged_to, source)}
    return update(IMAGES).where(_C.id.in_(select(rows.c.id))).values(values)


def adding_up(source: str) -> Select[Any]:
    return select(func.sum(_BYTES)).where(_CHARGED, _C.charged_to == source)


async def evict(db: Database, connection: AsyncConnection, job_ids: Collection[UUID]) -> list[Job]:
    """Returns the jobs of the sizes that were still a source's."""
    nobody = case(*((_C.id == each, literal(sentinels.upload_id_of_evicted(), _C.id.type)) for each in job_ids))
    gone = {"deleted": True, "version": _C.version + 1, "updated_at": db.current_time(), "due_at": db.after(DELETION_GRACE)}
    evicting = update(IMAGES).where(_C.id.in_(job_ids), IS_SIZE).values(**gone, upload_id=nobody).returning(IMAGES)
    return [to_job(row) for row in (await connection.execute(evicting)).mappings()]


async def free_bytes(db: Database, source: str, wanted_bytes: int, limit: int, spared: UUID) -> Freed:
    charged = select(_C.id, _C.upload_id, _BYTES.label("size")).where(_CHARGED, _C.charged_to == source, _C.id != spared)
    sizes: dict[UUID, int] = {}
    copies: dict[UUID, int] = {}
    for row in await db.execute(charged.order_by(_C.use_score, _BYTES.desc()).limit(limit)):
        if wanted_bytes > 0:
            (sizes if row.upload_id else copies)[row.id] = row.size
            wanted_bytes -= row.size
    evicted = await _evict_unlocked(db, sizes) if sizes else []
    deleted = [jobs for image_id in copies if (jobs := await _drop_copy(db, image_id))]
    return Freed(sum(sizes[job.id] for job in evicted) + sum(copies.values()), len(evicted), deleted)


async def _evict_unlocked(db: Database, job_ids: Collection[UUID]) -> list[Job]:
    """Waiting for the rows of several images could end in a deadlock."""
    async with db.transaction() as connection:
        free = (await connection.scalars(select(_C.id).where(_C.id.in_(list(job_ids))).with_for_update(skip_locked=True))).all()
        return await evict(db, connection, free) if free else []


async def _drop_copy(db: Database, image_id: UUID) -> list[Job]:
    is_it = _C.id == image_id
    async with db.transaction() as connection:
        image = await locked_image(connection, is_it)
        if image and image.copy and not await has_owners_work(connection, image_id):
            return await mark_rows_deleted(db, connection, is_it, DELETION_GRACE)
        await connection.execute(update(IMAGES).where(is_it).values(charged_to=None))
        return []
