"""Makes earlier versions follow their key's holder: to another key, into the trash and out of it.

Each function works in the caller's transaction, which has locked the holder and its key. So all versions follow, or
none does.
"""

from collections.abc import Container, Sequence
from typing import Any
from uuid import UUID

from sqlalchemy import Select, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import write_invalidations
from common.adapters.sql.images.changing.trashed_work import resume_work, set_aside_work
from common.adapters.sql.images.conversions import to_upload
from common.adapters.sql.images.hiding.hidden_files import HAS_HIDDEN_FILE
from common.adapters.sql.images.keys.closed_files import remember_trashed_versions
from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, HAS_OTHER_KEY, other_key, trashed_with
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.rows import set_columns
from common.adapters.sql.images.tables import IMAGES, IS_COPY
from common.domain.images import image_keys, version_chain
from common.domain.images.image import Image, Upload

_C = IMAGES.c


async def trash_versions(
    db: Database, connection: AsyncConnection, image: Image, spared: Container[UUID] = ()
) -> list[Upload]:
    """Trashes the earlier versions of an image that is being trashed or deleted, and returns them."""
    if (key := await _key_of_versions(connection, image)) is None:
        return []
    versions = select(_C.id).where(
        HAS_FORMER_KEY, _C.former_key == key, _C.owner == image.owner, _C.trashed_at.is_(None), ~IS_COPY
    )
    found = await connection.scalars(locking(versions.order_by(_C.id)))
    image_ids = [each for each in found if each not in spared]
    return await _trash(db, connection, key, image_ids, holder_id=image.id)


async def trash_all_versions(db: Database, connection: AsyncConnection, heir: Image, key: str) -> list[Upload]:
    """Trashes all that have had the key which the heir is taking, also copies. Each is then restored on its own."""
    versions = _replaced(heir, key).with_only_columns(_C.id).where(_C.trashed_at.is_(None))
    return await _trash(db, connection, key, (await connection.scalars(locking(versions))).all(), holder_id=None)


async def restore_versions(db: Database, connection: AsyncConnection, image: Image) -> list[Upload]:
    """Restores the earlier versions that went to the trash with an image, and returns them.

    A version with a hidden file stays in the trash.
    """
    versions = trashed_with(image.id).with_only_columns(_C.id).where(~HAS_HIDDEN_FILE)
    image_ids = (await connection.scalars(locking(versions))).all()
    await resume_work(db, connection, image_ids)
    return await _set_trash(db, connection, image_ids, {"trashed_at": None, "trashed_with": None})


async def move_versions(db: Database, connection: AsyncConnection, image: Image, key: str | None) -> list[Upload]:
    """Gives the image's earlier versions its new key as their `former_key`, and returns them."""
    if key is None or (old_key := await _key_of_versions(connection, image)) is None:
        return []
    versions = await _versions_among(db, connection, image, old_key, locking(_replaced(image, old_key)))
    if not versions:
        return []
    return await set_columns(db, connection, [each.id for each in versions], {"former_key": key})


async def read_versions(db: Database, connection: AsyncConnection, image: Image) -> list[Upload]:
    """See `ImageKeyStore.earlier_versions`. This only reads, and needs no lock."""
    if (key := await _key_of_versions(connection, image)) is None:
        return []
    versions = await _versions_among(db, connection, image, key, _replaced(image, key))
    return [each for each in versions if not each.is_copy]


def _others_of_owner(image: Image) -> Select[Any]:
    return select(IMAGES).where(_C.owner == image.owner, _C.id != image.id)


def _replaced(image: Image, key: str) -> Select[Any]:
    return _others_of_owner(image).where(HAS_FORMER_KEY, _C.former_key == key).order_by(_C.id)


async def _versions_among(
    db: Database, connection: AsyncConnection, image: Image, key: str, candidates: Select[Any]
) -> list[Upload]:
    """Leaves out the candidates that are versions of another image that has or had the key."""
    replaced = [to_upload(row) for row in (await connection.execute(candidates)).mappings()]
    if not replaced:
        return []
    owned = _others_of_owner(image)
    in_trash = owned.where(HAS_OTHER_KEY, other_key(is_postgres=db.is_postgres) == key, _C.trashed_key == key)
    holding = owned.where(_C.key == key, ~_C.deleted).union_all(in_trash)
    others = [to_upload(row) for row in (await connection.execute(holding)).mappings()]
    version_ids = version_chain.earlier_versions(image, replaced, others)
    return [each for each in replaced if each.id in version_ids]


async def _key_of_versions(connection: AsyncConnection, image: Image) -> str | None:
    """Returns the `former_key` of the image's earlier versions, or None if it can't have any.

    An image whose key was removed keeps its versions until another image has that key.
    """
    if not image_keys.may_have_given_up_key(image):
        return image.own_key
    key: str | None = await connection.scalar(select(_C.former_key).where(_C.id == image.replaces))
    if key is None:
        return None
    holder_id = await connection.scalar(
        select(_C.id).where(_C.key == key, _C.owner == image.owner, ~_C.deleted, ~IS_COPY)
    )
    return None if holder_id else key


async def _trash(
    db: Database, connection: AsyncConnection, key: str, image_ids: Sequence[UUID], holder_id: UUID | None
) -> list[Upload]:
    """Trashes locked versions of the key. They come back when the image with `holder_id` is restored."""
    await set_aside_work(db, connection, image_ids)
    versions = await _set_trash(db, connection, image_ids, {"trashed_at": db.current_time(), "trashed_with": holder_id})
    await remember_trashed_versions(db, connection, key, versions)
    return versions


async def _set_trash(
    db: Database, connection: AsyncConnection, image_ids: Sequence[UUID], values: dict[str, Any]
) -> list[Upload]:
    versions = await set_columns(db, connection, image_ids, values)
    if versions:
        await write_invalidations(db, connection, versions)
    return versions
