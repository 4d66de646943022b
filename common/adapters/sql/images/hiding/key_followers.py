"""Finds the images that go to the trash together with others, for a whole batch at once.

The *holder* of an image key is the image that has it. Its *followers* are the uploads that had the key before (earlier
versions), and those that will take it once they are processed (waiting replacements).
"""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, TextClause, select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.images.listing.trash_and_versions import HAS_FORMER_KEY, WANTS_KEY
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.tables import IMAGES, IS_COPY
from common.domain.images.image import Upload
from common.domain.images.image_keys import may_have_given_up_key

_C = IMAGES.c
# Image ids by owner and image key.
type _Holders = dict[tuple[str, str], UUID]


async def lock_followers(connection: AsyncConnection, images: Sequence[Upload]) -> dict[UUID, UUID]:
    """Locks the images' followers outside the trash. Returns a map from each follower's id to its holder's."""
    holders = {(image.owner, image.key): image.id for image in images if image.key}
    last_holders = await _last_holders(connection, images)
    versions = await _lock_by_key(connection, _C.former_key, HAS_FORMER_KEY, last_holders | holders)
    replacements = await _lock_by_key(connection, _C.wanted_key, WANTS_KEY, holders)
    return versions | replacements


async def _lock_by_key(
    connection: AsyncConnection, key: ColumnElement[Any], is_in_index: TextClause, holders: _Holders
) -> dict[UUID, UUID]:
    """Locks the uploads whose column `key` has a holder's key. `is_in_index` is the condition of its partial index."""
    if not holders:
        return {}
    owner = _C.owner.concat("")  # an expression, so that the database doesn't choose the owner's far longer index
    has_key = key.in_([name for _, name in holders]) & tuple_(owner, key).in_(list(holders))
    followers = select(_C.id, _C.owner, key).where(is_in_index, has_key, _C.trashed_at.is_(None), ~IS_COPY)
    rows = await connection.execute(locking(followers))
    return {row["id"]: holders[row["owner"], row[key.name]] for row in rows.mappings()}


async def _last_holders(connection: AsyncConnection, images: Sequence[Upload]) -> _Holders:
    """Returns the images whose key was removed. They keep their earlier versions until another upload has the key."""
    image_ids = [image.id for image in images if may_have_given_up_key(image)]
    if not image_ids:
        return {}
    # Such an image doesn't store its old key, but the image that it replaced does.
    replaced = IMAGES.alias("replaced")
    key = replaced.c.former_key
    holder = IMAGES.alias("holder").c
    is_upload = holder.copy_checked_at.is_(None)
    new_holder = select(holder.id).where(holder.key == key, holder.owner == _C.owner, ~holder.deleted, is_upload)
    found = select(_C.id, _C.owner, key).join_from(IMAGES, replaced, replaced.c.id == _C.replaces)
    found = found.where(_C.id.in_(image_ids), key.is_not(None), new_holder.scalar_subquery().is_(None))
    return {(owner, former_key): image_id for image_id, owner, former_key in await connection.execute(found)}
