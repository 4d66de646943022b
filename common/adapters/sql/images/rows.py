"""Reads, locks, changes and deletes the rows of images, inside the caller's transaction.

Several stores share these. locks.py has the order of locks.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import timedelta
from functools import cache
from typing import Any, cast
from uuid import UUID

from sqlalchemy import ColumnElement, Select, Update, bindparam, delete, select, update
from sqlalchemy.dialects import postgresql, sqlite
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.events.log import write_invalidation, write_invalidations
from common.adapters.sql.images.changing.deletions import deletion_rows, inserting_deletions
from common.adapters.sql.images.conversions import new_rendition_row, to_image, to_images, to_jobs, to_upload
from common.adapters.sql.images.embedded_columns import NO_POSITION
from common.adapters.sql.images.joins import of_image, select_images, select_jobs
from common.adapters.sql.images.keys.closed_files import remember_deleted
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.tables import IMAGES, KEYS, RENDITIONS, UPLOAD_FIRST
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.scheduler import OF_LANE, lane_name, new_turn
from common.adapters.sql.jobs.states import HAS_JOB, JOB_ID, OF_IMAGE, is_one_of
from common.adapters.sql.sources.tables import LINKED_COPIES
from common.domain.images.deletion import DeletedImage
from common.domain.images.image import Image, Upload
from common.domain.jobs.job import Job
from common.domain.jobs.turn_cost import turn_costs
from common.errors import OnHold

_I = IMAGES.c
_R = RENDITIONS.c
_IDS_AT_ONCE = 1000
_OF_IMAGES = bindparam("of_images", type_=_I.id.type, expanding=True)


def in_batches(image_ids: Sequence[UUID]) -> Iterator[Sequence[UUID]]:
    """Splits ids, because both databases limit the number of a statement's parameters."""
    for start in range(0, len(image_ids), _IDS_AT_ONCE):
        yield image_ids[start : start + _IDS_AT_ONCE]


def is_image(image_id: UUID, owner: str | None) -> ColumnElement[bool]:
    has_id = _I.id == image_id
    return has_id if owner is None else has_id & (_I.owner == owner)


@cache
def selecting_image(*, is_postgres: bool) -> Select[Any]:
    """Selects the image `of_image`, for `to_images`."""
    return select_images(is_postgres=is_postgres).where(_I.id == OF_IMAGE, ~_I.deleted)


@cache
def _selecting_images(*, is_postgres: bool) -> Select[Any]:
    return select_images(is_postgres=is_postgres).where(_I.id.in_(_OF_IMAGES), ~_I.deleted)


@cache
def selecting_job(*, is_postgres: bool) -> Select[Any]:
    """Selects the job `job_id`, for `to_joined_job`."""
    return select_jobs(is_postgres=is_postgres).where(_R.id == JOB_ID)


async def read_images(connection: AsyncConnection, image_ids: Sequence[UUID]) -> list[Image]:
    """Returns the images in the order of the ids, and leaves out deleted ones."""
    selecting = _selecting_images(is_postgres=connection.dialect.name == "postgresql")
    found: dict[UUID, Image] = {}
    for batch in in_batches(image_ids):
        rows = await connection.execute(selecting, {"of_images": batch})
        found |= {image.id: image for image in to_images(rows.mappings())}
    return [found[each] for each in image_ids if each in found]


async def read_image(connection: AsyncConnection, image_id: UUID) -> Image | None:
    selecting = selecting_image(is_postgres=connection.dialect.name == "postgresql")
    images = to_images((await connection.execute(selecting, {"of_image": image_id})).mappings())
    return images[0] if images else None


async def whole_images(connection: AsyncConnection, image_rows: Iterable[Row]) -> list[Image]:
    """Returns the images of these rows, which need only an `id`.

    It reads each image again, because that and its renditions must be seen at the same moment.
    """
    return await read_images(connection, [row["id"] for row in image_rows])


async def locked_image(connection: AsyncConnection, is_chosen: ColumnElement[bool]) -> Image | None:
    """Locks the image that the condition finds, and returns it. Its renditions aren't locked."""
    image_id = await connection.scalar(locking(select(_I.id).where(is_chosen, ~_I.deleted)))
    return None if image_id is None else await read_image(connection, image_id)


def locked_renditions(db: Database, *conditions: ColumnElement[bool]) -> ColumnElement[bool]:
    """Chooses renditions for an UPDATE or DELETE, and locks them in the order that workers use."""
    chosen = select(_R.id).where(*conditions).correlate(None)
    return is_one_of(db, chosen.order_by(*UPLOAD_FIRST).with_for_update() if db.is_postgres else chosen)


def telling_jobs(db: Database, is_of_image: ColumnElement[bool] = _R.image_id == OF_IMAGE) -> Update:
    """Repeats an image's version in its jobs. This must follow each change of that version, in the same transaction.

    A worker's statement that has waited for a lock returns the image from before the wait. By `image_version`, the
    worker notices that.
    """
    jobs = locked_renditions(db, is_of_image, unindexed(HAS_JOB))
    return update(RENDITIONS).where(jobs).values(image_version=of_image(_I.version))


async def set_columns(
    db: Database, connection: AsyncConnection, image_ids: Sequence[UUID], values: dict[str, Any]
) -> list[Upload]:
    """Changes locked images, gives them a new version, and returns them in the order of their ids."""
    setting = update(IMAGES).values(**values, version=_I.version + 1, updated_at=db.current_time()).returning(IMAGES)
    uploads: list[Upload] = []
    for batch in in_batches(image_ids):
        uploads += map(to_upload, (await connection.execute(setting.where(_I.id.in_(batch)))).mappings())
        await connection.execute(telling_jobs(db, _R.image_id.in_(batch)))
    return sorted(uploads, key=lambda upload: upload.id)


async def changed_image(db: Database, connection: AsyncConnection, image_id: UUID, values: dict[str, Any]) -> Image:
    """Does what `set_columns` does for one image, and returns that with its renditions."""
    await set_columns(db, connection, [image_id], values)
    return cast(Image, await read_image(connection, image_id))


def inserting_renditions(db: Database) -> postgresql.Insert | sqlite.Insert:
    """Returns the statement whose parameters `new_rendition_rows` gives."""
    turn = new_turn(OF_LANE, bindparam("turn_cost", type_=_R.cost.type), is_postgres=db.is_postgres)
    return db.insert(RENDITIONS).inline().values(due_at=db.due(), turn=turn)


def new_rendition_rows(
    db: Database, jobs: Sequence[Job], image_version: int, due_in: timedelta, *, by_source: bool = False
) -> list[dict[str, Any]]:
    """Returns the parameters of `inserting_renditions` for jobs of one image. Only the first gets a turn."""
    shared = {"due_in": db.due_in(due_in), "of_lane": lane_name(jobs[0].lane)}
    rows = []
    for job, cost in zip(jobs, turn_costs(jobs), strict=True):
        costs = {"cost": cost, "turn_cost": cost if job is jobs[0] else None}
        rows.append(new_rendition_row(job, image_version, by_source=by_source) | shared | costs)
    return rows


async def mark_rows_deleted(
    db: Database, connection: AsyncConnection, is_chosen: ColumnElement[bool], due_in: timedelta
) -> DeletedImage | None:
    """Deletes the image that the condition finds, and records its deletions. Raises OnHold."""
    rows = (await connection.execute(locking(select(IMAGES).where(is_chosen, ~_I.deleted)))).mappings().all()
    if not rows:
        return None
    deleted = next(iter(await delete_locked(db, connection, rows, due_in)), None)
    if deleted is None:
        raise OnHold
    image = deleted.image
    await write_invalidation(db, connection, image.owner, image.id, [image.key])
    return deleted


async def mark_many_deleted(
    db: Database, connection: AsyncConnection, image_ids: Sequence[UUID], due_in: timedelta
) -> list[DeletedImage]:
    """Does what `mark_rows_deleted` does for images that this transaction has locked, but skips those that are held.

    It takes as many statements as one image does. The invalidations name no paths, so the images must not be a
    source's.
    """
    if not image_ids:
        return []
    rows = await connection.execute(select(IMAGES).where(_I.id.in_(image_ids)).order_by(_I.id))
    deleted = await delete_locked(db, connection, rows.mappings().all(), due_in)
    await write_invalidations(db, connection, [each.image for each in deleted])
    return deleted


async def discard(db: Database, connection: AsyncConnection, image_id: UUID) -> Image:
    """Deletes an image that this transaction has locked. Its deletions are due now."""
    deleted = await mark_rows_deleted(db, connection, _I.id == image_id, timedelta(0))
    return cast(DeletedImage, deleted).image


async def delete_locked(
    db: Database, connection: AsyncConnection, image_rows: Sequence[Row], due_in: timedelta
) -> list[DeletedImage]:
    """Replaces the renditions of locked images by deletions, and marks the images as deleted.

    Every deletion of an image ends here. It skips those that are held, so the rows must have been read under the lock.
    """
    image_rows = [row for row in image_rows if not row["hold"]]
    if not image_rows:
        return []
    rendition_rows: dict[UUID, list[Row]] = {row["id"]: [] for row in image_rows}
    image_ids = list(rendition_rows)
    removing = delete(RENDITIONS).where(locked_renditions(db, _R.image_id.in_(image_ids))).returning(RENDITIONS)
    freeing_keys = delete(KEYS).where(KEYS.c.image_id.in_(image_ids))
    if db.is_postgres:
        removing = removing.add_cte(freeing_keys.cte("freed"))  # saves a round trip
    else:
        await connection.execute(freeing_keys)
    for removed in (await connection.execute(removing)).mappings():
        rendition_rows[removed["image_id"]].append(removed)

    deleted = []
    for row in image_rows:
        renditions = rendition_rows[row["id"]]
        deleted.append(DeletedImage.of(to_image(row, renditions), to_jobs(to_upload(row), renditions)))
    await remember_deleted(db, connection, [each.image for each in deleted])
    deletions = [deletion for each in deleted for deletion in each.deletions]
    await connection.execute(inserting_deletions(db), deletion_rows(db, deletions, due_in))

    # Only now, because its trigger withdraws the events of renditions that ended while this waited for them.
    marking = update(IMAGES).where(_I.id == OF_IMAGE).values(deleted=True, updated_at=db.current_time(), **NO_POSITION)
    await connection.execute(marking, [{"of_image": each.image.id, "version": each.image.version} for each in deleted])

    if copy_ids := [each.image.id for each in deleted if each.image.is_copy]:
        await connection.execute(delete(LINKED_COPIES).where(LINKED_COPIES.c.image_id.in_(copy_ids)))
    return deleted
