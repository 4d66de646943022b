"""Records that images have lost their originals, or have them again.

Whoever adds or retries a job locks its image, and refuses if the original is deleted. So an image without its original
never has a job. An original comes back only while no deletion of its object is left, so none can remove the new file.
Each new deletion gives the image a new version, so none can have removed it since it was written either.
"""

from collections.abc import Collection, Mapping, Sequence
from uuid import UUID

from sqlalchemy import case, select, tuple_, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.adding.owner_limits import check_quota
from common.adapters.sql.images.changing.deletions import deletion_rows, inserting_deletions
from common.adapters.sql.images.conversions import to_jobs, to_upload
from common.adapters.sql.images.embedded_columns import NO_POSITION
from common.adapters.sql.images.hiding.takedown_traces import marks_in_use
from common.adapters.sql.images.locks import locking, locking_free
from common.adapters.sql.images.rows import changed_image, read_images, set_columns
from common.adapters.sql.images.tables import DELETIONS, IMAGES, RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.domain.images.deletion import DELETION_GRACE, ORIGINAL_DELETION_LEASE, Deletion
from common.domain.images.embedded import Thoroughness
from common.domain.images.image import Image
from common.domain.images.original_deletion import DeletedOriginals, Obstacle, obstacle_in
from common.errors import Unavailable
from common.ports.store_slots import SlottedStore, changes, reads

_C = IMAGES.c
_D = DELETIONS.c
_EXISTING = select(IMAGES).where(~_C.deleted)
_WITHOUT_ORIGINAL = locking(_EXISTING.where(_C.original_deleted_at.is_not(None)))
_ONE_DELETION = select(_D.id).where(_D.original_of == _C.id).correlate(IMAGES).limit(1)
_IS_BEING_DELETED = _ONE_DELETION.scalar_subquery().is_not(None).label("is_being_deleted")
# Lets `read-embedded` bring back the position that went with an original.
_WITHOUT_POSITION = case(
    (_C.read_thoroughness > Thoroughness.WITHOUT_POSITION.value, Thoroughness.WITHOUT_POSITION.value),
    else_=_C.read_thoroughness,
)


class OriginalStore(SlottedStore):
    """A deletion that a method returns is the caller's to finish. Workers take it over after DELETION_GRACE."""

    def __init__(self, database: Database) -> None:
        self._db = database

    @changes
    async def delete_originals(
        self, image_ids: Collection[UUID], versions: Mapping[UUID, int] | None = None
    ) -> DeletedOriginals:
        """Marks the originals of up to a few hundred images as deleted, and frees their quota.

        It checks each image while that is locked, and skips those with an `Obstacle`. It doesn't look at the object
        store. An image that somebody else has locked gets a transaction of its own, as locks.py demands.
        With `versions`, an image whose row has another version by now counts as missing.
        """
        existing = _EXISTING
        if versions is not None:
            existing = existing.where(unindexed(tuple_(_C.id, _C.version).in_(list(versions.items()))))
        outcome = DeletedOriginals()
        async with self._db.transaction() as connection:
            free = (await connection.execute(locking_free(existing.where(_C.id.in_(image_ids))))).mappings().all()
            await self._delete_locked(connection, free, outcome)
        for image_id in sorted(set(image_ids) - {row["id"] for row in free}):
            async with self._db.transaction() as connection:
                rows = (await connection.execute(locking(existing.where(_C.id == image_id)))).mappings().all()
                await self._delete_locked(connection, rows, outcome)
            if not rows:
                outcome.skipped[image_id] = Obstacle.NO_IMAGE
        return outcome

    @changes
    async def delete_original_again(self, image_id: UUID) -> Deletion | None:
        """Records a deletion for an object that is stored although its image's original is deleted.

        Returns None if the image is gone, or has its original.
        """
        async with self._db.transaction() as connection:
            rows = (await connection.execute(_WITHOUT_ORIGINAL.where(_C.id == image_id))).mappings().all()
            if not rows:
                return None
            await set_columns(self._db, connection, [image_id], {})
            return (await self._add_deletions(connection, rows))[0]

    @changes
    async def claim_deletion(self, deletion_id: UUID) -> bool:
        """Lets the caller alone remove an original's object, for ORIGINAL_DELETION_LEASE.

        Returns False if the deletion is finished, or somebody else has claimed it.
        """
        is_unclaimed = _D.due_at <= self._db.after(2 * DELETION_GRACE)
        claiming = update(DELETIONS).where(_D.id == deletion_id, is_unclaimed)
        claimed = await self._db.execute(claiming.values(due_at=self._db.after(ORIGINAL_DELETION_LEASE)))
        return claimed.rowcount > 0

    @reads
    async def version_to_restore(self, image_id: UUID) -> int | None:
        """Returns the version for `restore_original`, or None if the image is gone. Call it before writing the object.

        Raises Unavailable while a deletion of the object is unfinished.
        """
        row = (await self._db.execute(select(_C.version, _IS_BEING_DELETED).where(_C.id == image_id))).first()
        if row and row.is_being_deleted:
            raise _still_being_deleted()
        return row.version if row else None

    @changes
    async def restore_original(
        self, image_id: UUID, max_stored_bytes: int | None, version: int | None = None
    ) -> Image | None:
        """Records that a deleted original is stored again. Returns the image, or None if nothing has changed.

        Raises QuotaExceeded. Raises Unavailable while a deletion of the object is unfinished, or if the image's row
        no longer has the `version`, because a deletion may then have removed the new object.
        """
        async with self._db.transaction() as connection:
            row = (await connection.execute(_WITHOUT_ORIGINAL.where(_C.id == image_id))).mappings().first()
            if row is None:
                return None
            if await connection.scalar(select(_IS_BEING_DELETED).select_from(IMAGES).where(_C.id == image_id)):
                raise _still_being_deleted()
            if version not in (None, row["version"]):
                detail = "This image has changed during the upload of its original. Upload it again."
                raise Unavailable("database", "an image has changed during its original's upload", detail)
            await check_quota(connection, row["owner"], row["size_bytes"], max_stored_bytes)
            restored = {
                "original_deleted_at": None,
                "original_restored_at": self._db.current_time(),
                "read_thoroughness": _WITHOUT_POSITION,
            }
            return await changed_image(self._db, connection, image_id, restored)

    async def _delete_locked(self, connection: AsyncConnection, rows: Sequence[Row], outcome: DeletedOriginals) -> None:
        obstacles = await _find_obstacles(connection, rows)
        outcome.skipped |= obstacles
        allowed = [row for row in rows if row["id"] not in obstacles]
        if not allowed:
            return
        image_ids = [row["id"] for row in allowed]
        deleted = {"original_deleted_at": self._db.current_time(), "read_due_at": None, **NO_POSITION}
        await set_columns(self._db, connection, image_ids, deleted)
        outcome.deletions += await self._add_deletions(connection, allowed)
        outcome.images += await read_images(connection, image_ids)

    async def _add_deletions(self, connection: AsyncConnection, rows: Sequence[Row]) -> list[Deletion]:
        deletions = [Deletion.of_original_alone(row["id"], row["owner"]) for row in rows]
        await connection.execute(inserting_deletions(self._db), deletion_rows(self._db, deletions, DELETION_GRACE))
        return deletions


def _still_being_deleted() -> Unavailable:
    detail = "This image's original is still being deleted. Upload it again in a moment."
    return Unavailable("object store", "an original's deletion is unfinished", detail)


async def _find_obstacles(connection: AsyncConnection, image_rows: Sequence[Row]) -> dict[UUID, Obstacle]:
    """Returns the obstacle of each locked image that has one. A worker may end a job meanwhile, but can't add one."""
    if not image_rows:
        return {}
    rendition_rows: dict[UUID, list[Row]] = {row["id"]: [] for row in image_rows}
    renditions = select(RENDITIONS).where(RENDITIONS.c.image_id.in_(list(rendition_rows)))
    for row in (await connection.execute(renditions)).mappings():
        rendition_rows[row["image_id"]].append(row)

    obstacles = {}
    for upload in map(to_upload, image_rows):
        if obstacle := obstacle_in(upload, to_jobs(upload, rendition_rows[upload.id])):
            obstacles[upload.id] = obstacle
    watermarks = await marks_in_use(connection, rendition_rows.keys() - obstacles.keys())
    return obstacles | dict.fromkeys(watermarks, Obstacle.WATERMARK)
