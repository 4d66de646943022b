"""Gives an image's window to its earlier versions, and to the replacements that have inherited it.

The functions work in the caller's transaction, which has locked the image and its key.
"""

from sqlalchemy import ColumnElement, TextClause, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import write_invalidations
from common.adapters.sql.images.conversions import to_upload
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.rows import set_columns
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.images.trash_and_versions import HAS_FORMER_KEY, WANTS_KEY, WENT_ALONG, is_owned_by
from common.domain.images.image import Upload
from common.domain.images.window import Window

_C = IMAGES.c
Condition = ColumnElement[bool] | TextClause


async def share_window(db: Database, connection: AsyncConnection, image: Upload, before: Window) -> list[Upload]:
    """Passes on the window that the image is getting in place of `before`. Returns the images that have changed."""
    if image.window == before:
        return []
    if image.is_trashed:
        return await _set_window(db, connection, image.window, WENT_ALONG, _C.trashed_with == image.id)
    if image.key is None:
        return []
    versions = await give_window_to_versions(db, connection, image.owner, image.key, image.window)
    is_waiting = WANTS_KEY, _C.wanted_key == image.key, is_owned_by(image.owner), _has_window(before)
    return versions + await _set_window(db, connection, image.window, *is_waiting)


async def give_window_to_versions(
    db: Database, connection: AsyncConnection, owner: str, key: str, window: Window
) -> list[Upload]:
    """Changes the key's earlier versions, except those that are in the trash with another image."""
    is_version = HAS_FORMER_KEY, _C.former_key == key, is_owned_by(owner), _C.trashed_with.is_(None)
    return await _set_window(db, connection, window, *is_version)


async def _set_window(db: Database, connection: AsyncConnection, window: Window, *chosen: Condition) -> list[Upload]:
    rows = await connection.execute(locking(select(IMAGES).where(*chosen, ~_has_window(window)).order_by(_C.id)))
    before = [to_upload(row) for row in rows.mappings()]
    narrowed = [each for each in before if window.narrows(each.window)]
    if narrowed:
        await write_invalidations(db, connection, narrowed)
    return await set_columns(db, connection, [each.id for each in before], window._asdict())


def _has_window(window: Window) -> ColumnElement[bool]:
    starts_then = _C.public_from.is_not_distinct_from(window.public_from)
    return starts_then & _C.public_until.is_not_distinct_from(window.public_until)
