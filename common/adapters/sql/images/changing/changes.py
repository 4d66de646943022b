"""Changes a stored image: its labels, its key, and whether it is in the trash or deleted.

Most changes concern one row. A change of the key or a move to the trash may also concern the key's *holder* (the image
that has it now), its *earlier versions* (the images that had it before), and the uploads that are waiting to take it.
common/domain/images/key_moves.py decides what is allowed.

Keys are locked before images (see ../locks.py). If an image gets another key between those two locks, `holds_keys` is
false, and the transaction starts again.
"""

from collections.abc import Container, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import NamedTuple
from uuid import UUID

from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps, follow
from common.adapters.sql.images.changing.change_steps import ChangeSteps, LockedImage
from common.adapters.sql.images.changing.holds import (
    HoldChange,
    cover_versions,
    end_hold,
    is_image_or_covered,
    set_hold,
)
from common.adapters.sql.images.hiding.hidden_files import find_hidden_file
from common.adapters.sql.images.keys.earlier_versions import move_versions, restore_versions, trash_versions
from common.adapters.sql.images.keys.image_keys import (
    give_way,
    lock_holder,
    waiting_upload,
    withdraw_failed,
    withdraw_losers,
)
from common.adapters.sql.images.keys.version_closing import share_closing
from common.adapters.sql.images.locks import lock_with_keys
from common.adapters.sql.images.pictures.focus_followers import queue_followers
from common.adapters.sql.images.rows import is_image, mark_rows_deleted, read_images
from common.adapters.sql.images.tables import IMAGES, IS_COPY
from common.adapters.sql.sources.pins import is_pinned
from common.domain.images import hidden_files, key_moves
from common.domain.images.change import Change
from common.domain.images.deletion import DeletedImage
from common.domain.images.focus_followers import must_follow
from common.domain.images.image import Image, Upload
from common.domain.jobs.job import Job
from common.errors import InvalidParameter, PreconditionFailed

_C = IMAGES.c
# Deleting such an image can't concern any earlier version.
_LEAVES_NO_VERSIONS = IS_COPY | _C.trashed_at.is_not(None) | (_C.key.is_(None) & _C.replaces.is_(None))


@dataclass(frozen=True, slots=True)
class ChangedImage:
    """The result of `ImageStore.change`.

    `affected`: the image that lost its key to this one, if any, and the earlier versions that followed it.
    `before`: the image as the change found it.
    `replaced_id`: the upload that `Change.overwrites` has made an earlier version, if any.
    `queued`: the jobs that move its crops to a new focus. They need a message.
    `has_changed_hold`: the image's own hold has begun or ended.
    """

    image: Image
    affected: list[Image]
    before: Image
    replaced_id: UUID | None = None
    queued: Sequence[Job] = ()
    has_changed_hold: bool = False


class _Arrival(NamedTuple):
    """An image that has taken a key, the other images that this has changed, and the holder that it has overwritten."""

    image: Image
    affected: list[Image]
    replaced_id: UUID | None = None


class ImageChanger:
    def __init__(self, db: Database) -> None:
        self._db = db
        self._steps = ChangeSteps(db)

    async def change(self, image_id: UUID, owner: str | None, change: Change) -> ChangedImage | None:
        """Applies the change. Returns None if the owner has no such image."""
        if change.hold is not None:
            return await self._change_with_hold(image_id, owner, change)
        changed = await self._db.run(lambda: self._try_change_alone(image_id, owner, change))
        return changed or await self._change_with_others(image_id, owner, change)

    async def mark_deleted(
        self, image_id: UUID, owner: str | None, due_in: timedelta, spared: Container[UUID]
    ) -> DeletedImage | None:
        """Marks the image for deletion after `due_in`, and trashes its earlier versions, except the `spared` ones."""
        db = self._db
        is_chosen = is_image(image_id, owner)
        async with db.transaction() as connection:
            deleted = await mark_rows_deleted(db, connection, is_chosen & _LEAVES_NO_VERSIONS, due_in)
            if deleted:
                return deleted
        while True:
            async with db.transaction() as connection:
                locked = await follow(connection, self._steps.lock(image_id, owner, with_keys=True))
                if locked is None:
                    return None
                if not locked.holds_keys:
                    continue
                image = locked.image
                if image.key:
                    await withdraw_losers(db, connection, image, image.key)
                if not image.is_trashed:
                    await trash_versions(db, connection, image, spared)
                return await mark_rows_deleted(db, connection, is_chosen, due_in)

    def _try_change_alone(self, image_id: UUID, owner: str | None, change: Change) -> Steps[ChangedImage | None]:
        """Makes the usual change, which concerns no other image and no job. Else it writes nothing and returns None.

        This is a generator of prepared statements, which `Database.run` executes as one transaction.
        """
        locked = yield from self._steps.lock(image_id, owner, with_keys=change.may_concern_versions, new_key=change.key)
        if locked is None or (change.may_concern_versions and not locked.holds_keys):
            return None
        image = locked.image
        try:
            changed = change.applied_to(image, locked.now)
        except InvalidParameter, PreconditionFailed:
            return None  # raising here would cost the connection, so `apply` raises it instead
        if changed is None:
            return ChangedImage(image, [], before=image)
        if must_follow(image, changed):
            return None
        if change.may_concern_versions and (yield from self._steps.concerns_others(image, changed)):
            return None
        stored = yield from self._steps.store(image, changed)
        return ChangedImage(stored, [], before=image)

    async def _change_with_others(self, image_id: UUID, owner: str | None, change: Change) -> ChangedImage | None:
        while True:
            async with self._db.transaction() as connection:
                locking = self._steps.lock(image_id, owner, with_keys=change.may_concern_versions, new_key=change.key)
                locked = await follow(connection, locking)
                if locked is None:
                    return None
                if change.may_concern_versions and not locked.holds_keys:
                    continue
                return await self.apply(connection, locked, change)

    async def _change_with_hold(self, image_id: UUID, owner: str | None, change: Change) -> ChangedImage | None:
        while True:
            async with self._db.transaction() as connection:
                locked_keys = await self._lock_covered(connection, image_id, change.key)
                if locked_keys is None:
                    continue
                locked = await follow(connection, self._steps.lock_image(image_id, owner, locked_keys))
                if locked is None:
                    return None
                if not locked.holds_keys:
                    continue
                changed = await self.apply(connection, locked, change)
                change_hold = set_hold if change.hold else end_hold
                return _with_hold(changed, await change_hold(self._db, connection, changed.image))

    async def _lock_covered(self, connection: AsyncConnection, image_id: UUID, new_key: str | None) -> set[str] | None:
        """Does what `lock_with_keys` does for an image, its new key, and all that its hold covers."""
        if not self._db.is_postgres:
            return set()
        further_names = []
        if new_key:
            owner = await connection.scalar(select(_C.owner).where(_C.id == image_id))
            further_names.append(f"{owner} {new_key}")
        return await lock_with_keys(connection, is_image_or_covered(image_id), further_names)

    async def apply(self, connection: AsyncConnection, locked: LockedImage, change: Change) -> ChangedImage:
        """Makes any change in the caller's transaction."""
        db = self._db
        image = locked.image
        changed = change.applied_to(image, locked.now)
        if changed is None:
            return ChangedImage(image, [], before=image)
        if hidden_files.comes_back(image, changed):
            hidden_files.check_not_hidden_file(await find_hidden_file(connection, image, replaced_id=None))

        changed, affected, replaced_id = await _take_new_key(db, connection, image, changed, change)
        if image.key and changed.key != image.key:
            # Uploads that failed or came too early to replace the image must not get the key that it leaves.
            affected += await withdraw_losers(db, connection, image, image.key)
        affected += await _take_versions_along(db, connection, image, changed)
        stored = await follow(connection, self._steps.store(image, changed))
        if change.may_change_key:
            affected += await cover_versions(db, connection, stored)

        queued = []
        if must_follow(image, stored):  # the focus has moved, and some renditions are cropped around it
            edit = await queue_followers(db, connection, image.id, change.room, change.closed_marks)
            stored = edit.image
            queued = edit.all_queued
        # A withdrawn upload changes twice: it becomes an earlier version, and then moves with the image.
        latest = {each.id: each for each in affected}
        return ChangedImage(stored, list(latest.values()), before=image, replaced_id=replaced_id, queued=queued)


def _with_hold(changed: ChangedImage, hold: HoldChange) -> ChangedImage:
    latest = {each.id: each for each in [changed.image, *changed.affected, *hold.images]}
    image = latest.pop(changed.image.id)
    return replace(changed, image=image, affected=list(latest.values()), has_changed_hold=hold.has_changed)


async def _take_new_key(
    db: Database, connection: AsyncConnection, image: Image, changed: Image, change: Change
) -> _Arrival:
    """Frees the key that the change gives the image, if any. Raises if the key's holder may not be displaced."""
    key = changed.key
    if not key or key == image.key:
        return _Arrival(changed, [])

    holder = await lock_holder(db, connection, image.owner, key)
    if holder is None:
        return _Arrival(changed, await withdraw_failed(db, connection, image.owner, key, image.id))
    if holder.is_copy:  # an upload that is about to replace a source's copy counts as the holder
        holder = await waiting_upload(connection, image.owner, key) or holder

    replaced_id = None
    if change.replaces(holder):
        key_moves.check_overwrite(changed, holder, uncovers=change.uncovers)
        changed = change.succeeding(changed, holder)
        replaced_id = holder.id
    else:
        is_move = changed.own_key != image.own_key
        pinned = await is_pinned(connection, holder.id)
        key_moves.check_arrival(changed, holder, is_move=is_move, is_pinned=pinned, is_readable=change.is_readable)
    hidden_files.check_not_hidden_file(await find_hidden_file(connection, image, replaced_id=holder.id))
    affected = await give_way(db, connection, holder, changed)
    return _Arrival(key_moves.succeeding(changed, holder), affected, replaced_id)


async def _take_versions_along(db: Database, connection: AsyncConnection, image: Image, changed: Image) -> list[Image]:
    """Trashes, moves or restores the earlier versions with the image, and returns those that have changed.

    A move happens while they are in the trash, where they can be told from the versions of the new key's holder.
    """
    versions: list[Upload] = []
    if changed.is_trashed and not image.is_trashed:
        versions += await trash_versions(db, connection, image)
    if changed.own_key != image.own_key:
        versions += await move_versions(db, connection, image, changed.own_key)
    if image.is_trashed and not changed.is_trashed:
        versions += await restore_versions(db, connection, image)
    versions += await share_closing(db, connection, changed, image)
    return await read_images(connection, list(dict.fromkeys(each.id for each in versions)))
