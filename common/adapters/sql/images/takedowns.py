"""Takes a file down: records it among the hidden files, and ends every image that has it.

locks.py has the order of locks.
"""

from collections.abc import Sequence
from dataclasses import asdict
from uuid import UUID

from sqlalchemy import Select, Text, func, literal_column, or_, select, text, union
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import follow
from common.adapters.sql.images.change_steps import ChangeSteps, LockedImage
from common.adapters.sql.images.changes import ImageChanger
from common.adapters.sql.images.locks import LOCKING_KEYS, LOCKING_TAKEDOWNS, key_names, selecting_keys
from common.adapters.sql.images.rows import discard
from common.adapters.sql.images.tables import HIDDEN_FILES, IMAGES, IS_COPY, RENDITIONS
from common.adapters.sql.images.trash_and_versions import HAS_FORMER_KEY, is_owned_by
from common.adapters.sql.sources.pins import is_pinned
from common.domain.images.change import Change
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Image

_C = IMAGES.c
_R = RENDITIONS.c
_H = HIDDEN_FILES.c
# Each image takes about ten statements, and a lock of which PostgreSQL has only some thousands.
IMAGES_AT_ONCE = 200
_TAKING_DOWN = Change(trashed=True, is_takedown=True)
# The condition and the expression of the index `renditions_watermark`, written exactly as there.
_HAS_MARK = text("processing LIKE '%watermark:%'")
_ONLY_MARK = (
    "(CASE WHEN processing LIKE '%watermark:%watermark:%' THEN 'several' "
    "ELSE substr(processing, {position}(processing, 'watermark:') + 10, 36) END)"
)


class Takedowns:
    def __init__(self, db: Database, changer: ImageChanger) -> None:
        self._db = db
        self._changer = changer
        self._steps = ChangeSteps(db)

    async def take_down(self, hidden_file: HiddenFile) -> list[Image]:
        """See `ImageStore.take_down`."""
        async with self._db.transaction() as connection:
            await self._record(connection, hidden_file)
            ended = await self._end_images(connection, await _public_images(connection, hidden_file))
        # Further rounds end what didn't fit into the first, and uploads that were committed while that one ran.
        while True:
            async with self._db.transaction() as connection:
                image_ids = await _public_images(connection, hidden_file)
                if not image_ids:
                    return ended
                ended += await self._end_images(connection, image_ids)

    async def bearing_mark(self, mark_id: UUID, limit: int) -> list[UUID]:
        """See `ImageStore.bearing_mark`."""
        only_mark = literal_column(_ONLY_MARK.format(position="strpos" if self._db.is_postgres else "instr"), Text)
        bearing = select(_R.image_id).where(
            _HAS_MARK, only_mark.in_([str(mark_id), "several"]), _R.processing.contains(f"watermark:{mark_id}")
        )
        is_untrashed = select(_C.trashed_at.is_(None)).where(_C.id == _R.image_id).scalar_subquery()
        # Not DISTINCT, which would read the renditions of all images that bear a site's logo.
        found = await self._db.scan(bearing.where(is_untrashed).limit(limit))
        return list(found.scalars())

    async def _record(self, connection: AsyncConnection, hidden_file: HiddenFile) -> None:
        """Adds the record, or completes the one that the image has."""
        adding = self._db.insert(HIDDEN_FILES).values(asdict(hidden_file))
        new = adding.excluded
        merged = {name: func.coalesce(new[name], _H[name]) for name in ("sha256", "size_bytes", "key", "reason")}
        await connection.execute(
            adding.on_conflict_do_update(
                index_elements=[_H.image_id], set_=merged | {"binds_all": or_(_H.binds_all, new.binds_all)}
            )
        )

    async def _end_images(self, connection: AsyncConnection, image_ids: Sequence[UUID]) -> list[Image]:
        names: set[str] = set()
        if self._db.is_postgres:  # SQLite has one writer at a time
            await connection.execute(LOCKING_TAKEDOWNS)
            names = key_names((await connection.execute(selecting_keys(_C.id.in_(image_ids)))).mappings())
            await connection.execute(LOCKING_KEYS, {"of_names": list(names)})

        ended: list[Image] = []
        for image_id in image_ids:
            locked = await follow(connection, self._steps.lock_image(image_id, None, names))
            if locked and not locked.holds_keys:
                # It has got another key just now. Only the next round can lock that, and wait for further images.
                break
            if locked and not locked.image.is_trashed:
                ended += await self._end(connection, locked)
        return ended

    async def _end(self, connection: AsyncConnection, locked: LockedImage) -> list[Image]:
        """Trashes an image with its earlier versions. A copy without any of its owner's work is deleted instead."""
        image = locked.image
        if image.is_copy and not await is_pinned(connection, image.id):
            return [await discard(self._db, connection, image.id)]
        changed = await self._changer.apply(connection, locked, _TAKING_DOWN)
        return [changed.image, *(each for each in changed.affected if each.is_trashed)]


async def _public_images(connection: AsyncConnection, hidden_file: HiddenFile) -> Sequence[UUID]:
    """Returns some of the images that the takedown has yet to end. Its own image comes first, and then keys' holders.

    So an earlier version goes to the trash with its holder, and comes back with it.
    """
    untrashed = select(_C.id, _C.key).where(~_C.deleted, _C.trashed_at.is_(None))
    of_file = untrashed.where(_C.sha256 == hidden_file.sha256)
    kinds: list[Select[tuple[UUID, str]]] = [of_file.where(_C.owner == hidden_file.owner)]
    if hidden_file.binds_all:
        kinds.append(of_file.where(IS_COPY))
    if hidden_file.key:
        # Only uploads follow their holder by themselves.
        kinds.append(
            untrashed.where(HAS_FORMER_KEY, _C.former_key == hidden_file.key, is_owned_by(hidden_file.owner), IS_COPY)
        )
    found = union(*kinds).subquery()
    order = found.c.id != hidden_file.image_id, found.c.key.is_(None)
    return (await connection.scalars(select(found.c.id).order_by(*order).limit(IMAGES_AT_ONCE))).all()
