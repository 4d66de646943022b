"""Whether a source's copy is pinned: by labels, a named rendition, or a link that was issued or served.

Whatever pins a copy locks its image. So lock the image first, and test these conditions in a later statement.
"""

from uuid import UUID

from sqlalchemy import ColumnElement, exists, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.conversions import label_columns
from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.images.labels import Labels

_C = IMAGES.c
_R = RENDITIONS.alias("pinning").c
# `private` may be false, which pins nothing. A private image has a `public_from`.
_LABELS = [column for column in _C if column.name in label_columns(Labels()) and column.name != "private"]
# The renditions that a copy was stored with don't pin it.
_WAS_ADDED = ~_R.by_source & (_R.id != _R.image_id)
# Not for EXISTS, with which PostgreSQL may read all renditions.
_ONE_ADDED = select(_R.id).where(_R.image_id == _C.id, _WAS_ADDED).correlate(IMAGES).limit(written_out(1))
# Conditions on a row of `images`.
IS_IN_USE: ColumnElement[bool] = or_(
    _C.names.is_not(None),
    _ONE_ADDED.scalar_subquery().is_not(None),
    exists().where(LINKED_COPIES.c.image_id == _C.id).correlate(IMAGES),
)
IS_PINNED: ColumnElement[bool] = or_(*(column.is_not(None) for column in _LABELS), IS_IN_USE)


async def is_in_use(connection: AsyncConnection, image_id: UUID) -> bool:
    return await connection.scalar(select(_C.id).where(_C.id == image_id, IS_IN_USE)) is not None


async def is_pinned(connection: AsyncConnection, image_id: UUID) -> bool:
    return await connection.scalar(select(_C.id).where(_C.id == image_id, IS_PINNED)) is not None
