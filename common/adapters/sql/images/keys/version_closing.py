"""Passes an image's narrower window, or its being private, on to its earlier versions and waiting replacements.

Nothing here opens an image, because that would publish another image than the one that the owner has changed.

The functions work in the caller's transaction, which has locked the image and its key.
"""

from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, TextClause, case, false, literal, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import write_invalidations
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, WANTS_KEY, WENT_ALONG, is_owned_by
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.rows import set_columns
from common.adapters.sql.images.tables import IMAGES, IS_PRIVATE
from common.domain.images.image import Upload
from common.domain.images.labels import Labels
from common.domain.images.stored_privacy import NEVER
from common.domain.images.window import Window

_C = IMAGES.c
# The label `public_from`, which a private image keeps in another column.
_START = case((IS_PRIVATE, _C.start_if_public), else_=_C.public_from)
Condition = ColumnElement[bool] | TextClause


async def share_closing(db: Database, connection: AsyncConnection, image: Upload, before: Labels) -> list[Upload]:
    """Passes on what makes the image less public than it was `before`. Returns the images that have changed."""
    if not image.is_less_public(before):
        return []
    window = Labels().with_window(image.window) if image.window.narrows(before.window) else Labels()
    privacy = Labels(private=image.private and not before.private)
    both = privacy.with_window(window.window)
    if image.is_trashed:
        return await _close(db, connection, both, WENT_ALONG, _C.trashed_with == image.id)
    if image.key is None:
        return []

    changed = await close_versions(db, connection, image.owner, image.key, both)
    is_waiting = WANTS_KEY, _C.wanted_key == image.key, is_owned_by(image.owner)
    changed += await _close(db, connection, window, *is_waiting, _has_window(before.window))
    return changed + await _close(db, connection, privacy, *is_waiting)


async def close_versions(
    db: Database, connection: AsyncConnection, owner: str, key: str, limit: Labels
) -> list[Upload]:
    """Changes the key's earlier versions, except those that are in the trash with another image."""
    is_version = HAS_FORMER_KEY, _C.former_key == key, is_owned_by(owner), _C.trashed_with.is_(None)
    return await _close(db, connection, limit, *is_version)


async def _close(db: Database, connection: AsyncConnection, limit: Labels, *chosen: Condition) -> list[Upload]:
    """Leaves each chosen image only the time that `limit` has too, which may be none. Makes it private if that is."""
    if not limit.is_less_public(Labels()):
        return []
    starts_earlier = _START.is_(None) | (limit.public_from > _START) if limit.public_from else false()
    ends_later = _C.public_until.is_(None) | (_C.public_until > limit.public_until) if limit.public_until else false()
    lacks_privacy = ~IS_PRIVATE if limit.private else false()

    more_public = select(_C.id).where(*chosen, or_(starts_earlier, ends_later, lacks_privacy)).order_by(_C.id)
    image_ids = (await connection.scalars(locking(more_public))).all()

    start = case((starts_earlier, _time(limit.public_from)), else_=_START)
    is_private = IS_PRIVATE | lacks_privacy
    columns = {
        "private": case((is_private, True), else_=_C.private),
        "public_from": case((is_private, _time(NEVER)), else_=start),
        "start_if_public": case((is_private, start)),
        "public_until": case((ends_later, _time(limit.public_until)), else_=_C.public_until),
    }
    closed = await set_columns(db, connection, image_ids, columns)
    if closed:
        await write_invalidations(db, connection, closed)
    return closed


def _time(time: datetime | None) -> ColumnElement[Any]:
    return literal(time, _C.public_from.type)


def _has_window(window: Window) -> ColumnElement[bool]:
    starts_then = _START.is_not_distinct_from(window.public_from)
    return starts_then & _C.public_until.is_not_distinct_from(window.public_until)
