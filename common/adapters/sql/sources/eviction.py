"""Counts and evicts the images that are charged to a source: copies by query."""

from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Integer, Select, Text, Update, bindparam, case, func, select, text, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.rows import locked_image, mark_rows_deleted
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.sources.pins import is_pinned
from common.domain.images.deletion import DELETION_GRACE, DeletedImage
from common.domain.sources.variant import MAX_DAYS_AHEAD

_C = IMAGES.c
# The condition of the index `images_charged`. Only an image that is `by_source` is ever charged.
_CHARGED = text("charged_to IS NOT NULL AND NOT deleted")
TODAY = bindparam("today", type_=Integer)


def raised(score: ColumnElement[int]) -> ColumnElement[int]:
    """Returns a use score after one more use."""
    return case((score < TODAY, TODAY + 1), (score < TODAY + MAX_DAYS_AHEAD, score + 1), else_=score)


def marking_used() -> Update:
    source = bindparam("of_source", type_=Text)
    image_ids = bindparam("of_images", type_=_C.id.type, expanding=True)
    score = func.coalesce(_C.use_score, TODAY)
    # A row in steady use is written once a day.
    changes = (score < TODAY + MAX_DAYS_AHEAD) | _C.charged_to.is_(None)
    used = select(_C.id).where(_C.id.in_(image_ids), _C.by_source, changes)
    rows = used.with_for_update(key_share=True, skip_locked=True).cte("used")
    values = {"use_score": raised(score), "charged_to": func.coalesce(_C.charged_to, source)}
    return update(IMAGES).where(_C.id.in_(select(rows.c.id))).values(values)


def adding_up(source: str) -> Select[Any]:
    return select(func.coalesce(func.sum(_C.size_bytes), 0)).where(_CHARGED, _C.charged_to == source)


def least_used_copies(source: str, limit: int) -> Select[Any]:
    rows = select(_C.id, _C.use_score, _C.size_bytes).where(_CHARGED, _C.charged_to == source)
    return rows.order_by(_C.use_score, _C.size_bytes.desc()).limit(limit)


async def drop_copy(db: Database, image_id: UUID) -> DeletedImage | None:
    """Deletes a copy, and returns it.

    A pinned copy stays, and is no longer charged.
    """
    is_it = _C.id == image_id
    async with db.transaction() as connection:
        image = await locked_image(connection, is_it)
        if image and image.copy and not await is_pinned(connection, image_id):
            return await mark_rows_deleted(db, connection, is_it, DELETION_GRACE)
        await connection.execute(update(IMAGES).where(is_it).values(charged_to=None))
        return None
