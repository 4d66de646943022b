"""Whether a source's copy is pinned: by labels, a named rendition, or a link that was issued or served.

Whatever pins a copy locks the image's first row. So lock that row first, and test these conditions in a later
statement.
"""

from uuid import UUID

from sqlalchemy import ColumnElement, exists, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.conversions import label_columns
from common.adapters.sql.images.meanings import is_further_of
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.images.labels import Labels

_C = IMAGES.c
_FURTHER = IMAGES.alias("further")
_LABELS = [column for column in _C if column.name in label_columns(Labels())]
# Conditions on an image's first row.
IS_IN_USE: ColumnElement[bool] = or_(
    _C.names.is_not(None),
    exists().where(is_further_of(_C.id, _FURTHER), ~_FURTHER.c.by_source, ~_FURTHER.c.deleted).correlate(IMAGES),
    exists().where(LINKED_COPIES.c.image_id == _C.id).correlate(IMAGES),
)
IS_PINNED: ColumnElement[bool] = or_(*(column.is_not(None) for column in _LABELS), IS_IN_USE)


async def is_in_use(connection: AsyncConnection, image_id: UUID) -> bool:
    return await connection.scalar(select(_C.id).where(_C.id == image_id, IS_IN_USE)) is not None


async def is_pinned(connection: AsyncConnection, image_id: UUID) -> bool:
    return await connection.scalar(select(_C.id).where(_C.id == image_id, IS_PINNED)) is not None
