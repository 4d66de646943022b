"""Narrows the windows of an image's earlier versions, and of the replacements that have inherited its window.

Nothing here widens a window, because that would publish another image than the one that the owner has changed.

The functions work in the caller's transaction, which has locked the image and its key.
"""

from sqlalchemy import ColumnElement, TextClause, case, false, literal, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import write_invalidations
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, WANTS_KEY, WENT_ALONG, is_owned_by
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.rows import set_columns
from common.adapters.sql.images.tables import IMAGES
from common.domain.images.image import Upload
from common.domain.images.window import Window

_C = IMAGES.c
Condition = ColumnElement[bool] | TextClause


async def share_window(db: Database, connection: AsyncConnection, image: Upload, before: Window) -> list[Upload]:
    """Passes on the window that the image is getting in place of `before`. Returns the images that have changed."""
    if not image.window.narrows(before):
        return []
    if image.is_trashed:
        return await _narrow(db, connection, image.window, WENT_ALONG, _C.trashed_with == image.id)
    if image.key is None:
        return []
    versions = await narrow_versions(db, connection, image.owner, image.key, image.window)
    is_waiting = WANTS_KEY, _C.wanted_key == image.key, is_owned_by(image.owner), _has_window(before)
    return versions + await _narrow(db, connection, image.window, *is_waiting)


async def narrow_versions(
    db: Database, connection: AsyncConnection, owner: str, key: str, window: Window
) -> list[Upload]:
    """Changes the key's earlier versions, except those that are in the trash with another image."""
    is_version = HAS_FORMER_KEY, _C.former_key == key, is_owned_by(owner), _C.trashed_with.is_(None)
    return await _narrow(db, connection, window, *is_version)


async def _narrow(db: Database, connection: AsyncConnection, window: Window, *chosen: Condition) -> list[Upload]:
    """Leaves each chosen image only the time that `window` has too. That may be no time at all."""
    is_wider: dict[str, ColumnElement[bool]] = {}
    if window.public_from:
        is_wider["public_from"] = _C.public_from.is_(None) | (_C.public_from < window.public_from)
    if window.public_until:
        is_wider["public_until"] = _C.public_until.is_(None) | (_C.public_until > window.public_until)

    wider = select(_C.id).where(*chosen, or_(false(), *is_wider.values())).order_by(_C.id)
    image_ids = (await connection.scalars(locking(wider))).all()
    edges = {
        name: case((condition, literal(getattr(window, name), _C[name].type)), else_=_C[name])
        for name, condition in is_wider.items()
    }
    narrowed = await set_columns(db, connection, image_ids, edges)
    if narrowed:
        await write_invalidations(db, connection, narrowed)
    return narrowed


def _has_window(window: Window) -> ColumnElement[bool]:
    starts_then = _C.public_from.is_not_distinct_from(window.public_from)
    return starts_then & _C.public_until.is_not_distinct_from(window.public_until)
