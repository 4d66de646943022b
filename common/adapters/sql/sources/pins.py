"""Whether a source's copy is pinned: by labels, a named rendition, or a link that was issued or served.

Whatever pins a copy locks the image's first row. So lock that row first, and test these conditions in a later
statement.
"""

from uuid import UUID

from sqlalchemy import ColumnElement, exists, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.meanings import is_further_of
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.sources.tables import LINKED_COPIES

_C = IMAGES.c
_FURTHER = IMAGES.alias("further")
# Conditions on an image's first row.
IS_IN_USE: ColumnElement[bool] = or_(
    _C.names.is_not(None),
    exists().where(is_further_of(_C.id, _FURTHER), ~_FURTHER.c.by_source, ~_FURTHER.c.deleted).correlate(IMAGES),
    exists().where(LINKED_COPIES.c.image_id == _C.id).correlate(IMAGES),
)
IS_PINNED: ColumnElement[bool] = or_(
    _C.tags.is_not(None), _C.metadata_json.is_not(None), _C.focus.is_not(None), IS_IN_USE
)


async def is_in_use(connection: AsyncConnection, image_id: UUID) -> bool:
    return await connection.scalar(select(_C.id).where(_C.id == image_id, IS_IN_USE)) is not None


async def is_pinned(connection: AsyncConnection, image_id: UUID) -> bool:
    return await connection.scalar(select(_C.id).where(_C.id == image_id, IS_PINNED)) is not None
