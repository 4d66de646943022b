"""Takes a file down: records it among the hidden files, and then ends its images in batches.

To *end* an image is to trash it. Only a plain copy is deleted instead: an image that was fetched from a source's
origin, and that its owner hasn't pinned by working on it. An image's earlier versions and waiting replacements go to
the trash with it (see key_followers.py).

A batch takes the same few statements, however many images it has. ../locks.py has the order of locks.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import Select, func, or_, select, type_coerce, union, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.audit import write_entries
from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import inserting_invalidation, invalidation_row, write_invalidation
from common.adapters.sql.images.changing.trashed_work import set_aside_work
from common.adapters.sql.images.conversions import to_upload
from common.adapters.sql.images.hiding.key_followers import lock_followers
from common.adapters.sql.images.keys.closed_files import remember_closed
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, is_owned_by
from common.adapters.sql.images.locks import lock_with_keys
from common.adapters.sql.images.rows import delete_locked, in_batches, read_images, telling_jobs
from common.adapters.sql.images.tables import HIDDEN_FILES, IMAGES, IS_COPY, RENDITIONS
from common.adapters.sql.jobs.states import OF_IMAGE
from common.adapters.sql.sources.pins import IS_PINNED
from common.domain.accounts.audit import Action, Auditor, PictureNames
from common.domain.images import key_moves
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Image
from common.domain.images.key_state import TrashedVersion, key_fields

_C = IMAGES.c
_H = HIDDEN_FILES.c
# Each image takes a lock, of which PostgreSQL has only some thousands.
IMAGES_AT_ONCE = 200


class Takedowns:
    def __init__(self, db: Database) -> None:
        self._db = db

    async def record(self, hidden_file: HiddenFile, auditor: Auditor | None) -> None:
        """Records the takedown. From this commit on, no image of the file is public."""
        image_id = hidden_file.image_id
        async with self._db.transaction() as connection:
            has_changed = await self._merge(connection, replace(hidden_file, is_takedown=True))
            rows = await connection.execute(select(IMAGES).where(_C.id == image_id, ~_C.deleted))
            image = next(map(to_upload, rows.mappings()), None)
            if has_changed and auditor:
                picture = PictureNames.of(image) if image else None
                entry = auditor.entry(Action.IMAGE_TAKEDOWN, hidden_file.owner, image_id, picture)
                await write_entries(connection, [entry])
            if image is None or image.is_trashed:
                # No batch will end it, but caches may still have its path.
                await write_invalidation(self._db, connection, hidden_file.owner, image_id, [hidden_file.key])

    async def end_batch(self, hidden_file: HiddenFile, auditor: Auditor | None) -> list[Image]:
        """Ends a batch of the file's images, and returns them. Returns an empty list once all have ended."""
        while True:
            async with self._db.transaction() as connection:
                image_ids = await _untrashed_images(connection, hidden_file)
                if not image_ids:
                    return []
                images = await self._lock(connection, image_ids)
                if not images:
                    continue  # they have changed since they were selected
                ended = await self._end(connection, hidden_file, images)
                await self._invalidate(connection, hidden_file, ended)
                if auditor:
                    await _audit(connection, auditor, ended)
                return ended

    async def _merge(self, connection: AsyncConnection, hidden_file: HiddenFile) -> bool:
        """Adds the record, or completes the one that the image has. Returns whether anything has changed."""
        adding = self._db.insert(HIDDEN_FILES).values(asdict(hidden_file))
        new = adding.excluded
        merged: dict[str, Any] = {
            name: func.coalesce(new[name], _H[name]) for name in ("sha256", "size_bytes", "key", "reason")
        }
        merged |= {name: or_(new[name], _H[name]).self_group() for name in ("binds_all", "is_takedown")}
        differs = or_(*(_H[name].is_distinct_from(value) for name, value in merged.items()))
        merging = adding.on_conflict_do_update(index_elements=[_H.image_id], set_=merged, where=differs)
        return await connection.scalar(merging.returning(_H.image_id)) is not None

    async def _lock(self, connection: AsyncConnection, image_ids: Sequence[UUID]) -> list[Image]:
        """Locks the images with their keys, and returns those that are still outside the trash.

        Returns an empty list if the caller has to begin a new transaction.
        """
        # SQLite has one writer at a time.
        if self._db.is_postgres and await lock_with_keys(connection, _C.id.in_(image_ids)) is None:
            return []
        return [image for image in await read_images(connection, image_ids) if not image.is_trashed]

    async def _end(self, connection: AsyncConnection, hidden_file: HiddenFile, images: Sequence[Image]) -> list[Image]:
        """Ends locked images. Returns them and their followers, with the image that the takedown names first."""
        is_plain_copy = _C.id.in_([image.id for image in images]) & IS_COPY & ~IS_PINNED
        plain_copies = (await connection.execute(select(IMAGES).where(is_plain_copy))).mappings().all()
        copy_ids = {row["id"] for row in plain_copies}
        to_trash = [image for image in images if image.id not in copy_ids]

        ended: dict[UUID, Image] = {}
        if to_trash:
            trashed = await self._trash_with_followers(connection, hidden_file, to_trash)
            ended |= {image.id: image for image in trashed}
        if plain_copies:
            deleted = await delete_locked(self._db, connection, plain_copies, timedelta(0))
            ended |= {each.image.id: each.image for each in deleted}
        return sorted(ended.values(), key=lambda image: image.id != hidden_file.image_id)

    async def _trash_with_followers(
        self, connection: AsyncConnection, hidden_file: HiddenFile, images: list[Image]
    ) -> list[Image]:
        holder_ids = await lock_followers(connection, images)
        # Restoring another image must not bring back the image that the takedown names.
        holder_ids.pop(hidden_file.image_id, None)
        image_ids = {image.id for image in images}
        followers = await read_images(connection, [each for each in holder_ids if each not in image_ids])
        return await self._trash(connection, [*images, *followers], holder_ids)

    async def _trash(
        self, connection: AsyncConnection, images: Sequence[Image], holder_ids: dict[UUID, UUID]
    ) -> list[Image]:
        """Trashes locked images, and returns them as they are afterwards.

        `holder_ids` maps a follower's id to the id of the image with which it will be restored.
        """
        db = self._db
        image_ids = [image.id for image in images]
        now = (await connection.execute(select(type_coerce(db.current_time(), UtcDateTime())))).scalar_one()
        await set_aside_work(db, connection, image_ids)
        await remember_closed(db, connection, images)
        setting = update(IMAGES).where(_C.id == OF_IMAGE).values(version=_C.version + 1, updated_at=db.current_time())
        await connection.execute(setting, [_trashed_row(image, now, holder_ids.get(image.id)) for image in images])
        for batch in in_batches(image_ids):
            await connection.execute(telling_jobs(db, RENDITIONS.c.image_id.in_(batch)))
        return await read_images(connection, image_ids)

    async def _invalidate(self, connection: AsyncConnection, hidden_file: HiddenFile, ended: Sequence[Image]) -> None:
        """Tells caches to drop the images. Each event names the takedown, so a repeat finds the deleted copies too."""
        of_takedown = {"row_id": hidden_file.image_id}
        rows = [invalidation_row(image.owner, image.id, [image.own_key]) | of_takedown for image in ended]
        await connection.execute(inserting_invalidation(self._db), rows)


def _trashed_row(image: Image, now: datetime, holder_id: UUID | None) -> dict[str, Any]:
    state = key_moves.trashed(image, now).key_state
    if isinstance(state, TrashedVersion):
        state = replace(state, holder_id=holder_id)
    return {"of_image": image.id} | key_fields(state)


async def _audit(connection: AsyncConnection, auditor: Auditor, ended: Sequence[Image]) -> None:
    """Writes an audit entry for each image, unless `record` has already written one for it."""
    recorded: set[UUID] = set()
    for batch in in_batches([image.id for image in ended]):
        recorded.update(await connection.scalars(select(_H.image_id).where(_H.image_id.in_(batch), _H.is_takedown)))
    entries = [
        auditor.entry(Action.IMAGE_TAKEDOWN, image.owner, image.id, PictureNames.of(image))
        for image in ended
        if image.id not in recorded
    ]
    await write_entries(connection, entries)


async def _untrashed_images(connection: AsyncConnection, hidden_file: HiddenFile) -> Sequence[UUID]:
    """Returns the next batch of images to end.

    The image that the takedown names comes first, and then images with a key. So an earlier version goes to the trash
    as a follower, and is restored with the image that it follows.
    """
    untrashed = select(_C.id, _C.key).where(~_C.deleted, _C.trashed_at.is_(None))
    of_file = untrashed.where(_C.sha256 == hidden_file.sha256)
    kinds: list[Select[tuple[UUID, str]]] = [of_file.where(_C.owner == hidden_file.owner)]
    if hidden_file.binds_all:  # an admin's takedown covers the copies in every account
        kinds.append(of_file.where(IS_COPY))
    if hidden_file.key:
        # Copies that once had the key. Unlike uploads, they aren't trashed as followers.
        kinds.append(
            untrashed.where(HAS_FORMER_KEY, _C.former_key == hidden_file.key, is_owned_by(hidden_file.owner), IS_COPY)
        )
    found = union(*kinds).subquery()
    order = found.c.id != hidden_file.image_id, found.c.key.is_(None)
    return (await connection.scalars(select(found.c.id).order_by(*order).limit(IMAGES_AT_ONCE))).all()
