"""The part of the ImageStore that finds an image by its key, and passes the key on when a replacement's last job ends.

Whoever gives a key to an image takes the key's lock first, then the replacement's first row, then the holder's.
"""

from dataclasses import asdict
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Text, Update, bindparam, delete, func, or_, select, text, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.claims import SqlClaims
from common.adapters.sql.listing import joint_status_is
from common.adapters.sql.placeholders import PLACEHOLDER_STATE, SqlPlaceholders
from common.adapters.sql.prepared import PreparedStatement
from common.adapters.sql.rows import IMAGES, KEYS, copy_columns, label_columns, to_job, to_upload
from common.domain import keys
from common.domain.image import Image, OriginCopy, Upload
from common.domain.job import Job, image_of
from common.domain.rendition import AskedBy, Failure, ImageStatus, Result

_C = IMAGES.c
# For PostgreSQL's advisory locks: any number that nothing else in the database uses.
_KEY_LOCK = 7_240_117
# The jobs whose end can't pass a key on.
_IS_PLAIN = or_(_C.replaces.is_(None), _C.asked_by != AskedBy.UPLOAD)
# As in the index `images_replacing`.
_WANTS_KEY = text("wanted_key IS NOT NULL AND NOT deleted")
_LOCKING_KEY = select(func.pg_advisory_xact_lock(_KEY_LOCK, func.hashtext(bindparam("of_name", type_=Text))))
_LOCKING_HOLDER = (
    select(IMAGES).where(_C.key == bindparam("of_key"), _C.owner == bindparam("of_owner"), ~_C.deleted).with_for_update()
)
# Earlier releases don't set the first.
_ACCEPTED_AT = func.coalesce(_C.accepted_at, _C.created_at)


class SqlKeys(SqlClaims, SqlPlaceholders):
    async def by_key(self, owner: str, key: str) -> Upload | None:
        row = await self.one_row(self._finding, {"of_owner": owner, "of_key": key})
        return None if row is None else to_upload(row)

    async def mark_checked(self, image_id: UUID, copy: OriginCopy) -> None:
        is_copy = (_C.id == image_id) & _C.copy_checked_at.is_not(None) & ~_C.deleted
        await self.execute(update(IMAGES).where(is_copy).values(copy_columns(copy)))

    async def complete(self, job_id: UUID, fence: int, result: Result, affected: list[Image] | None = None) -> Job | None:
        parameters = {"of_image": job_id, "of_fence": fence} | {f"result_{name}": value for name, value in asdict(result).items()}
        if (row := await self.one_row(self._completing_plain, parameters)) is None:
            return await self._end_job(job_id, self._completing(), parameters, affected)
        completed = to_job(row)
        changed = await self._lend_placeholder(completed, row["placeholder_state"])
        if affected is not None:
            affected += changed
        return completed

    async def fail(
        self,
        job_id: UUID,
        fence: int,
        failure: Failure,
        due_in: timedelta,
        error: str | None = None,
        affected: list[Image] | None = None,
    ) -> Job | None:
        failing = self._failing(job_id, fence, failure, due_in, error)
        return await self.changed(failing.where(_IS_PLAIN)) or await self._end_job(job_id, failing, {}, affected)

    async def finish_replacements(self, limit: int) -> list[Image]:
        is_failed_copy = _C.copy_checked_at.is_not(None) & joint_status_is(ImageStatus.FAILED)
        ended = select(_C.id).where(_WANTS_KEY, or_(joint_status_is(ImageStatus.COMPLETED), is_failed_copy))
        changed: list[Image] = []
        for image_id in (await self.execute(ended.order_by(_C.id).limit(limit))).scalars():
            async with self.transaction() as connection:
                await self._lock_replacement(connection, image_id)
                changed += await self._end_replacement(connection, image_id)
        return changed

    @cached_property
    def _finding(self) -> PreparedStatement:
        key, owner = bindparam("of_key", type_=Text), bindparam("of_owner", type_=Text)
        return self.prepared(select(IMAGES).where(_C.key == key, _C.owner == owner, ~_C.deleted))

    @cached_property
    def _completing_plain(self) -> PreparedStatement:
        return self.prepared(self._completing().where(_IS_PLAIN).returning(IMAGES, PLACEHOLDER_STATE))

    async def _end_job(self, job_id: UUID, ending: Update, parameters: dict[str, Any], affected: list[Image] | None) -> Job | None:
        """Ends a job that a replacement's upload asked for. Returns None for any other job, or if the fence refuses."""
        of_replacement = select(func.coalesce(_C.upload_id, _C.id)).where(_C.id == job_id, ~_IS_PLAIN)
        if (image_id := (await self.execute(of_replacement)).scalar()) is None:
            return None
        async with self.transaction() as connection:
            await self._lock_replacement(connection, image_id)
            if (await connection.execute(ending.returning(_C.id), parameters)).one_or_none() is None:
                return None
            changed = await self._end_replacement(connection, image_id)
            row = (await connection.execute(select(IMAGES).where(_C.id == job_id))).mappings().one()
        if affected is not None:
            affected += [image for image in changed if image.deleted or image.id != image_id]
        return to_job(row)

    async def _lock_replacement(self, connection: AsyncConnection, image_id: UUID) -> None:
        wanted = (await connection.execute(select(_C.owner, _C.wanted_key).where(_C.id == image_id))).one_or_none()
        if wanted is not None and wanted.wanted_key is not None:
            await self._lock_key(connection, wanted.owner, wanted.wanted_key)
        await connection.execute(select(_C.id).where(_C.id == image_id).with_for_update())

    async def _end_replacement(self, connection: AsyncConnection, image_id: UUID) -> list[Image]:
        """Decides about the key if the replacement is final. Returns the images that have changed, the holder first."""
        image = await self._locked(connection, _C.id == image_id)
        if image is None or image.wanted_key is None or not image.status.is_final:
            return []
        if image.status is ImageStatus.FAILED:
            # An upload goes on wanting the key, because it may be retried.
            return [await self._discard(connection, image_id)] if image.copy else []
        holder = await self._holder(connection, image.owner, image.wanted_key)
        changed = []
        if holder is not None:
            accepted = await connection.execute(select(_C.id, _ACCEPTED_AT).where(_C.id.in_([image_id, holder.id])))
            times = {row[0]: row[1] for row in accepted}
            is_later = times[image_id] > times[holder.id]
            if not keys.takes_key(image, holder, is_later=is_later):
                if is_later and keys.confirms(image, holder):
                    await connection.execute(update(IMAGES).where(_C.id == holder.id).values(accepted_at=times[image_id]))
                return [await self._leave_without_key(connection, image)]
            changed.append(await self._leave_without_key(connection, holder))
        labels = label_columns(keys.with_key(image, holder))
        return [*changed, await self._give_key(connection, image_id, image.wanted_key, **labels)]

    async def _leave_without_key(self, connection: AsyncConnection, image: Image) -> Image:
        """Nobody can find a copy that has no key, so it is deleted."""
        if image.copy:
            return await self._discard(connection, image.id)
        return await self._give_key(connection, image.id, None, former_key=image.key or image.wanted_key)

    async def _give_key(self, connection: AsyncConnection, image_id: UUID, key: str | None, **columns: str | None) -> Image:
        values = {"key": key, "wanted_key": None, "version": _C.version + 1, "updated_at": self.current_time(), **columns}
        row = (await connection.execute(update(IMAGES).where(_C.id == image_id).values(values).returning(IMAGES))).mappings().one()
        return (await self._whole(connection, [to_job(row)]))[0]

    async def _discard(self, connection: AsyncConnection, image_id: UUID) -> Image:
        """Marks an image that this transaction has locked as deleted, due now."""
        return image_of(await self._mark_deleted(connection, _C.id == image_id, timedelta(0)))

    async def _mark_deleted(self, connection: AsyncConnection, first: ColumnElement[bool], due_in: timedelta) -> list[Job]:
        marking = (
            update(IMAGES)
            .where(~_C.deleted)
            .values(deleted=True, version=_C.version + 1, updated_at=self.current_time(), due_at=self.after(due_in))
            .returning(IMAGES)
        )
        row = (await connection.execute(marking.where(first))).mappings().one_or_none()
        if row is None:
            return []
        await connection.execute(delete(KEYS).where(KEYS.c.image_id == row["id"]))
        if not row["has_more"]:
            return [to_job(row)]
        await lock_further_rows(connection, row["id"])
        further = (await connection.execute(marking.where(_C.upload_id == row["id"]))).mappings().all()
        return [to_job(each) for each in (row, *further)]

    async def _holder(self, connection: AsyncConnection, owner: str, key: str | None) -> Image | None:
        """Returns the owner's image that has the key. Nobody takes or frees that key until the transaction ends."""
        if key is None:
            return None
        await self._lock_key(connection, owner, key)
        row = (await connection.execute(_LOCKING_HOLDER, {"of_owner": owner, "of_key": key})).mappings().one_or_none()
        return None if row is None else (await self._whole(connection, [to_job(row)]))[0]

    async def _lock_key(self, connection: AsyncConnection, owner: str, key: str) -> None:
        if self._is_postgres:  # SQLite has one writer at a time
            await connection.execute(_LOCKING_KEY, {"of_name": f"{owner} {key}"})

    async def _locked(self, connection: AsyncConnection, first: ColumnElement[bool]) -> Image | None:
        """Locks the row that `first` finds, and returns its image."""
        row = (await connection.execute(select(IMAGES).where(first, ~_C.deleted).with_for_update())).mappings().one_or_none()
        return None if row is None else (await self._whole(connection, [to_job(row)]))[0]

    def _this_moment(self) -> ColumnElement[datetime]:
        """PostgreSQL's `now` is when the transaction began, which was before it waited for the key."""
        return func.clock_timestamp() if self._is_postgres else self.current_time()


def first_row(image_id: UUID, owner: str | None) -> ColumnElement[bool]:
    first = (_C.id == image_id) & _C.upload_id.is_(None)
    return first if owner is None else first & (_C.owner == owner)


async def lock_further_rows(connection: AsyncConnection, image_id: UUID) -> None:
    """In the same order as workers lock them, so that neither waits for the other for ever."""
    await connection.execute(select(_C.id).where(_C.upload_id == image_id).order_by(_C.id).with_for_update())
