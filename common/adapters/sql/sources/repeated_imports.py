"""Finds out whether a repeated import would publish a file that its owner has closed. See `PathStore.is_closed`."""

from sqlalchemy import ColumnElement, false, or_, select

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.keys.closed_files import ANY_KEY, is_remembered, moved_from
from common.adapters.sql.images.rows import read_images
from common.adapters.sql.images.tables import HIDDEN_FILES, IMAGES, IS_COPY
from common.domain.visibility.closing import leaves_closed

_C = IMAGES.c
# If none of this many uploads of a moved file is open, the file counts as closed.
_UPLOADS_READ = 100


async def is_closed(db: Database, owner: str, key: str | None, sha256: str) -> bool:
    uploads = select(_C.id).where(_C.sha256 == sha256, _C.owner == owner, ~_C.deleted, ~IS_COPY)
    untrashed = uploads.where(_C.trashed_at.is_(None))
    was_trashed = or_(uploads.where(_C.trashed_at.is_not(None)).exists(), is_remembered(owner, ANY_KEY, sha256))
    closed = was_trashed & ~untrashed.exists()
    has_moved: ColumnElement[bool] = false()
    if key:
        is_not_at_key = ~uploads.where(_C.key == key).exists()
        closed |= is_remembered(owner, key, sha256) & is_not_at_key
        has_moved = is_remembered(owner, moved_from(key), sha256) & is_not_at_key
    # The upload itself refuses a hidden file, with the advice for that.
    is_hidden = select(HIDDEN_FILES).where(HIDDEN_FILES.c.owner == owner, HIDDEN_FILES.c.sha256 == sha256).exists()

    async with db.connected() as connection:
        asking = select((closed & ~is_hidden).label("closed"), (has_moved & ~is_hidden).label("has_moved"))
        found = (await connection.execute(asking)).one()
        if found.closed or not found.has_moved:
            return bool(found.closed)
        images = await read_images(connection, (await connection.scalars(untrashed.limit(_UPLOADS_READ))).all())
    return all(leaves_closed(image, is_trashing=False) for image in images)
