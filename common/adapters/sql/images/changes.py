"""Changes a stored image: its labels, its key, and whether it is in the trash.

common/domain/images/image_keys.py decides about the keys.

The locks follow the order in image_keys.py: the keys, the image's first row, the holder's, and then those of earlier
versions.
"""

from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, delete, select, type_coerce, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import write_invalidation
from common.adapters.sql.images.conversions import label_columns, to_job, to_upload
from common.adapters.sql.images.image_keys import (
    LOCKING_KEYS,
    leave_without_key,
    lock_holder,
    waiting_upload,
    withdraw_failed,
)
from common.adapters.sql.images.meanings import IS_LISTED, is_further_of, is_row_of
from common.adapters.sql.images.rows import lock_further_rows, locked_image, whole_images
from common.adapters.sql.images.tables import IMAGES, IN_TRASH, KEYS
from common.adapters.sql.images.trash_and_versions import HAS_FORMER_KEY
from common.adapters.sql.sources.findings import this_moment
from common.adapters.sql.sources.pins import is_pinned
from common.domain.images import image_keys
from common.domain.images.change import Change
from common.domain.images.image import Image, Priority
from common.domain.images.rendition import ImageStatus
from common.ports.image_store import ChangedImage

_C = IMAGES.c
_SAME_NAME = ("filename", "key", "wanted_key", "former_key", "trashed_key", "trashed_at")


async def change_image(db: Database, first: ColumnElement[bool], change: Change) -> ChangedImage | None:
    """See `ImageStore.change`.

    `first` finds the image's first row.
    """
    while True:
        async with db.transaction() as connection:
            locked_keys = await _lock_keys(db, connection, first, change) if change.may_change_key else set()
            if (image := await locked_image(connection, first)) is None:
                return None
            # Otherwise the image got another key between the two locks, and the next round locks that one.
            if not change.may_change_key or {image_keys.own_key(image), image.wanted_key} - {None} <= locked_keys:
                return await _apply(db, connection, image, change)


async def _lock_keys(db: Database, connection: AsyncConnection, first: ColumnElement[bool], change: Change) -> set[str]:
    """Locks the keys that the image may free or take, and returns them."""
    row = (await connection.execute(select(_C.owner, _C.key, _C.trashed_key, _C.wanted_key).where(first))).one_or_none()
    if row is None:
        return set()
    keys = {key for key in (*row[1:], change.key) if key}
    if db.is_postgres and keys:
        await connection.execute(LOCKING_KEYS, {"of_names": [f"{row.owner} {key}" for key in keys]})
    return keys


async def _apply(db: Database, connection: AsyncConnection, image: Image, change: Change) -> ChangedImage:
    now = (await connection.execute(select(type_coerce(db.current_time(), UtcDateTime())))).scalar_one()
    if (changed := change.applied_to(image, now)) is None:
        return ChangedImage(image, [], before=image)
    is_move = image_keys.own_key(changed) != image_keys.own_key(image)
    affected: list[Image] = []
    if changed.key and changed.key != image.key:
        holder = await lock_holder(db, connection, image.owner, changed.key)
        if holder and holder.is_copy:
            holder = await waiting_upload(connection, image.owner, changed.key) or holder
        if holder and not change.replaces(holder):
            pinned = await is_pinned(connection, holder.id)
            image_keys.check_arrival(changed, holder, is_move=is_move, is_pinned=pinned, is_readable=change.is_readable)
        if holder:
            affected.append(await leave_without_key(db, connection, holder, changed))
        else:
            affected += await withdraw_failed(db, connection, image.owner, changed.key, image.id)
    if image.key and changed.key != image.key:
        affected += await withdraw_failed(db, connection, image.owner, image.key)
    if is_move:
        affected += await _move_versions(db, connection, image, image_keys.own_key(changed))
    if changed.is_trashed and not image.is_trashed:
        await connection.execute(delete(KEYS).where(KEYS.c.image_id == image.id))
    if changed.is_trashed != image.is_trashed:
        await _override_priority(connection, image.id, Priority.LOW if changed.is_trashed else None)
    if changed.filename != image.filename:
        await lock_further_rows(connection, image.id)
        await connection.execute(update(IMAGES).where(is_further_of(image.id)).values(filename=changed.filename))
    if (changed.key, changed.is_trashed, changed.focus) != (image.key, image.is_trashed, image.focus):
        await write_invalidation(db, connection, image.owner, image.id, [image.key, changed.key])
    values = {name: getattr(changed, name) for name in _SAME_NAME if getattr(changed, name) != getattr(image, name)}
    # A move wins over a replacement that was accepted before it. A restored image doesn't.
    values |= label_columns(changed) | ({"accepted_at": this_moment(db)} if is_move else {})
    return ChangedImage((await _set(db, connection, {image.id}, values))[0], affected, before=image)


async def _override_priority(connection: AsyncConnection, image_id: UUID, priority: Priority | None) -> None:
    """Sets `remake_priority` in jobs that have no result yet.

    The scheduler prefers it, and `priority` stays for a restore.
    """
    await lock_further_rows(connection, image_id)
    jobs = update(IMAGES).where(is_row_of(image_id), IS_LISTED)
    await connection.execute(jobs.where(_C.status != ImageStatus.COMPLETED).values(remake_priority=priority))


async def _move_versions(db: Database, connection: AsyncConnection, image: Image, key: str | None) -> list[Image]:
    """Gives the image's earlier versions its new key as their `former_key`, and returns them."""
    if key is None or (old_key := image_keys.own_key(image)) is None:
        return []
    owned = select(IMAGES).where(_C.owner == image.owner, _C.id != image.id)
    rows = await connection.execute(
        owned.where(HAS_FORMER_KEY, _C.former_key == old_key).order_by(_C.id).with_for_update()
    )
    if not (replaced := [to_upload(row) for row in rows.mappings()]):
        return []
    holding = owned.where(_C.key == old_key, ~_C.deleted).union_all(owned.where(IN_TRASH, _C.trashed_key == old_key))
    others = [to_upload(row) for row in (await connection.execute(holding)).mappings()]
    return await _set(db, connection, image_keys.earlier_versions(image, replaced, others), {"former_key": key})


async def _set(db: Database, connection: AsyncConnection, image_ids: set[UUID], values: dict[str, Any]) -> list[Image]:
    setting = (
        update(IMAGES)
        .where(_C.id.in_(image_ids))
        .values(**values, version=_C.version + 1, updated_at=db.current_time())
    )
    return await whole_images(
        connection, [to_job(row) for row in (await connection.execute(setting.returning(IMAGES))).mappings()]
    )
