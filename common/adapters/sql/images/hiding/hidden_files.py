"""The records of hidden files, and the conditions by which other stores refuse these files.

An ordinary upload asks within its INSERT, so it needs no further statement.
"""

from collections.abc import Collection, Sequence
from dataclasses import asdict
from itertools import batched
from typing import Any
from uuid import UUID

from sqlalchemy import Boolean, Text, bindparam, delete, exists, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.tables import HIDDEN_FILES, IMAGES
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import Upload
from common.ports.store_slots import SlottedStore, changes, reads, searches

_IDS_AT_ONCE = 1000
_H = HIDDEN_FILES.c
_BINDS_IMAGE = (_H.owner == bindparam("file_owner", type_=Text)) | (_H.binds_all & bindparam("is_copy", type_=Boolean))
_HAS_FILE = _BINDS_IMAGE & (_H.sha256 == bindparam("file_sha256", type_=Text))
_GUARDS_REPLACED = (_H.image_id == bindparam("replaced_id", type_=_H.image_id.type)) & _H.sha256.is_(None)
_FORBIDDING = select(HIDDEN_FILES).where(_HAS_FILE | _GUARDS_REPLACED).limit(1)
# The `image_id` of a record that forbids what `file_parameters` names, or null.
FORBIDDING_ID = _FORBIDDING.with_only_columns(_H.image_id).scalar_subquery()
# Whether a row of `images` has a hidden file.
HAS_HIDDEN_FILE = exists().where(_H.owner == IMAGES.c.owner, _H.sha256 == IMAGES.c.sha256)


class HiddenFileStore(SlottedStore):
    """The files that must not come back into an account.

    `ImageStore.add` and `ImageStore.change` refuse them, and a waiting replacement with such a file gets no key.
    `PathStore` keeps them from sources.
    A record outlasts its image. An erasure removes it through `AccountStore`, unless it is an admin's takedown.
    """

    def __init__(self, database: Database) -> None:
        self._db = database

    @changes
    async def add_hidden_file(self, hidden_file: HiddenFile) -> None:
        """Stores the record, unless its image has one already."""
        await self._db.execute(self._db.insert(HIDDEN_FILES).values(asdict(hidden_file)).on_conflict_do_nothing())

    @reads
    async def hidden_file(self, image_id: UUID) -> HiddenFile | None:
        """Returns the record of this image."""
        result = await self._db.execute(select(HIDDEN_FILES).where(_H.image_id == image_id))
        row = result.mappings().one_or_none()
        return None if row is None else HiddenFile(**row)

    @reads
    async def of_file(self, owner: str, sha256: str) -> HiddenFile | None:
        """Returns a record that keeps this file out of the owner's uploads."""
        result = await self._db.execute(select(HIDDEN_FILES).where(_H.owner == owner, _H.sha256 == sha256).limit(1))
        row = result.mappings().one_or_none()
        return None if row is None else HiddenFile(**row)

    @reads
    async def blocking(self, owner: str, key: str) -> HiddenFile | None:
        """Returns the record of a takedown that has blocked the path of this image key."""
        result = await self._db.execute(select(HIDDEN_FILES).where(_H.key == key, _H.owner == owner).limit(1))
        row = result.mappings().one_or_none()
        return None if row is None else HiddenFile(**row)

    @searches
    async def list_hidden_files(
        self, owners: Collection[str] | None, *, after: UUID | None, limit: int
    ) -> Sequence[HiddenFile]:
        """Returns the owners' records (None: everybody's) in the order of their image ids, beginning behind `after`."""
        query = select(HIDDEN_FILES).order_by(_H.image_id).limit(limit)
        if owners is not None:
            query = query.where(_H.owner.in_(owners))
        result = await self._db.execute(query.where(_H.image_id > after) if after else query)
        return [HiddenFile(**row) for row in result.mappings()]

    @reads
    async def binds_all_sources(self, sha256: str) -> bool:
        """Whether an admin has taken this file down, in any account."""
        result = await self._db.execute(select(_H.image_id).where(_H.sha256 == sha256, _H.binds_all).limit(1))
        return result.first() is not None

    @searches
    async def filenames(self, image_ids: Sequence[UUID]) -> dict[UUID, str]:
        """Returns the present file name of each of these images that isn't deleted."""
        names: dict[UUID, str] = {}
        for batch in batched(image_ids, _IDS_AT_ONCE, strict=False):
            query = select(IMAGES.c.id, IMAGES.c.filename).where(IMAGES.c.id.in_(batch), ~IMAGES.c.deleted)
            names |= {row.id: row.filename for row in await self._db.execute(query)}
        return names

    @changes
    async def remove_hidden_file(self, hidden_file: HiddenFile, *, with_admins: bool = True) -> None:
        """Removes the record, and the owner's others with the same hash. Those that `binds_all` only `with_admins`."""
        is_same = _H.sha256 == hidden_file.sha256 if hidden_file.sha256 else _H.image_id == hidden_file.image_id
        removing = delete(HIDDEN_FILES).where(_H.owner == hidden_file.owner, is_same)
        await self._db.execute(removing if with_admins else removing.where(~_H.binds_all))


def file_parameters(image: Upload, replaced_id: UUID | None) -> dict[str, Any]:
    """Returns the parameters of FORBIDDING_ID. A source's copy replaces nothing that its origin doesn't."""
    return {
        "file_owner": image.owner,
        "file_sha256": image.sha256,
        "is_copy": image.is_copy,
        "replaced_id": None if image.is_copy else replaced_id,
    }


async def find_hidden_file(connection: AsyncConnection, image: Upload, replaced_id: UUID | None) -> HiddenFile | None:
    """Returns a record that forbids the image's file, or any replacement of the image with `replaced_id`."""
    row = (await connection.execute(_FORBIDDING, file_parameters(image, replaced_id))).mappings().one_or_none()
    return None if row is None else HiddenFile(**row)
