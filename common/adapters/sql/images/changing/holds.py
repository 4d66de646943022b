"""Sets and ends holds, in the caller's transaction.

A hold belongs to one image. It *covers* that image, and each that is or becomes one of its earlier versions, with a row
in `holds`. An image's column `hold` is true while any hold covers it. So a version stays held until the last of these
has ended, whatever has happened to the keys since.
"""

from collections.abc import Sequence
from typing import NamedTuple
from uuid import UUID

from sqlalchemy import ColumnElement, delete, exists, literal, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.tables import ERASURES
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.keys.earlier_versions import read_versions
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.rows import in_batches, read_images, set_columns
from common.adapters.sql.images.tables import HOLDS, IMAGES
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.images.image import Image
from common.errors import AccountErasing, OnHold

_C = IMAGES.c
_H = HOLDS.c


class HoldChange(NamedTuple):
    """Whether an image's own hold has begun or ended, and the images whose `hold` has changed."""

    has_changed: bool
    images: list[Image]


def is_image_or_covered(image_id: UUID) -> ColumnElement[bool]:
    """Chooses the images to lock for a change of this one's hold."""
    covered = select(_H.covered_id).where(_H.image_id == image_id)
    return _C.id.in_(covered.union_all(select(literal(image_id, _C.id.type))))


async def set_hold(db: Database, connection: AsyncConnection, image: Image) -> HoldChange:
    """Gives an image a hold of its own. Call `lock_with_keys` first.

    Raises AccountErasing.
    """
    if await connection.scalar(select(exists().where(ERASURES.c.account == image.owner))):
        raise AccountErasing("This image's account is being erased, so it is too late for a hold.")
    if image.is_copy:
        # As after a link, the copy stays pinned. So its source doesn't try to delete it, in any release.
        await connection.execute(db.insert(LINKED_COPIES).values(image_id=image.id).on_conflict_do_nothing())

    is_new = not await _has_own_hold(connection, image)
    version_ids = [each.id for each in await read_versions(db, connection, image)]
    return HoldChange(is_new, await _cover(db, connection, image, [image.id, *version_ids]))


async def end_hold(db: Database, connection: AsyncConnection, image: Image) -> HoldChange:
    """Ends an image's own hold. Call `lock_with_keys` first.

    Raises OnHold if it has none, but another image's hold covers it.
    """
    ending = delete(HOLDS).where(_H.image_id == image.id).returning(_H.covered_id)
    covered_ids = (await connection.scalars(ending)).all()
    if not covered_ids and image.hold:
        other_id = await connection.scalar(select(_H.image_id).where(_H.covered_id == image.id).limit(1))
        raise OnHold(f"This image has no hold of its own. The hold of image {other_id} covers it, so end that one.")

    released: list[UUID] = []
    for batch in in_batches(covered_ids):
        still_covered = set(await connection.scalars(select(_H.covered_id).where(_H.covered_id.in_(batch))))
        released += [each for each in batch if each not in still_covered]
    await set_columns(db, connection, released, {"hold": False})
    return HoldChange(bool(covered_ids), await read_images(connection, released))


async def cover_versions(db: Database, connection: AsyncConnection, image: Image) -> list[Image]:
    """Extends a locked image's own hold, if any, to its new earlier versions. Returns those that weren't held before.

    Its key must be locked.
    """
    if not await _has_own_hold(connection, image):
        return []
    return await _cover(db, connection, image, [each.id for each in await read_versions(db, connection, image)])


async def _has_own_hold(connection: AsyncConnection, image: Image) -> bool:
    own = exists().where(_H.image_id == image.id, _H.covered_id == image.id)
    return image.hold and bool(await connection.scalar(select(own)))


async def _cover(db: Database, connection: AsyncConnection, image: Image, image_ids: Sequence[UUID]) -> list[Image]:
    """Covers those of the images that still exist with the image's hold. Returns those that weren't held before."""
    newly_held: list[UUID] = []
    for batch in in_batches(image_ids):
        found = (await connection.execute(locking(select(_C.id, _C.hold).where(_C.id.in_(batch), ~_C.deleted)))).all()
        if found:
            rows = [{"image_id": image.id, "covered_id": each.id} for each in found]
            await connection.execute(db.insert(HOLDS).on_conflict_do_nothing(), rows)
        newly_held += [each.id for each in found if not each.hold]
    await set_columns(db, connection, newly_held, {"hold": True})
    return await read_images(connection, newly_held)
