"""The ImageStore: adds, reads, changes and deletes images."""

from collections.abc import Mapping
from datetime import timedelta
from uuid import UUID

from sqlalchemy import Executable, bindparam, delete, select, text, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.tickets import use_ticket
from common.adapters.sql.columns import first_as
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.oldest_snapshot import oldest_snapshot
from common.adapters.sql.images.changes import change_image
from common.adapters.sql.images.conversions import completed_original_only, new_row, to_job
from common.adapters.sql.images.image_keys import leave_without_key, lock_holder, waiting_upload
from common.adapters.sql.images.owner_limits import OwnerLimiter
from common.adapters.sql.images.placeholders import PlaceholderLender
from common.adapters.sql.images.rows import (
    ROWS_OF_IMAGE,
    first_row,
    inserting,
    mark_rows_deleted,
    new_rows,
    whole_images,
)
from common.adapters.sql.images.tables import IMAGES, KEY_LIFE, KEYS
from common.adapters.sql.images.upload_quota import UploadQuota
from common.adapters.sql.jobs.mark_queued import PublishedBatch
from common.adapters.sql.schema.migrate import current_revision, head_revision
from common.adapters.sql.sources.findings import this_moment
from common.adapters.sql.sources.new_copies import CopyBatch
from common.domain import image_keys
from common.domain.change import Change
from common.domain.diagnosis import Diagnosis
from common.domain.image import IdempotencyKey, Image
from common.domain.job import Job, image_of, jobs_of
from common.domain.rendition import Rendered
from common.errors import FolderNotMigrated, IdempotencyMismatch, NotMigrated, Unavailable
from common.ports.image_store import AddedImage, ChangedImage, OpenSnapshot

_C = IMAGES.c
# Its other parameters set the columns of their names.
_SETTING = update(IMAGES).where(_C.id == bindparam("of_image"))


class SqlImageStore:
    def __init__(self, database: Database, limiter: OwnerLimiter, published: PublishedBatch) -> None:
        self._db = database
        self._limiter = limiter
        self._published = published
        self._quota = UploadQuota(database)
        self._copies = CopyBatch(database)
        self._placeholders = PlaceholderLender(database)
        self._add = self._db.prepared(inserting(self._db))
        self._get = self._db.prepared(select(IMAGES).where(_C.id == bindparam("job_id"), ~_C.deleted))
        self._remove = self._db.prepared(delete(IMAGES).where(_C.id == bindparam("job_id"), _C.deleted))
        self._rows = self._db.prepared(ROWS_OF_IMAGE)
        self._add_with_key = inserting(self._db).values(accepted_at=this_moment(self._db))

    async def add(
        self,
        image: Image,
        due_in: timedelta,
        key: IdempotencyKey | None = None,
        max_stored_bytes: int | None = None,
        ticket_id: UUID | None = None,
    ) -> AddedImage:
        max_stored_bytes = None if image.copy else max_stored_bytes
        is_one_row = key is None and ticket_id is None and image.key is None and len(image.renditions) == 1
        async with self._limiter.slot(
            image.owner, max_stored_bytes, for_copy=image.copy is not None, is_one_row=is_one_row
        ):
            if is_one_row and await self._add_in_one_statement(image, due_in, max_stored_bytes):
                return AddedImage(image, [])
            return await self._add_in_transaction(image, due_in, key, max_stored_bytes, ticket_id)

    async def _add_in_one_statement(self, image: Image, due_in: timedelta, max_stored_bytes: int | None) -> bool:
        [row] = new_rows(self._db, jobs_of(image), due_in)
        if max_stored_bytes is not None:
            return await self._quota.try_add(image, row, max_stored_bytes)
        await self._db.rows(self._add, row)
        return True

    async def _add_in_transaction(
        self,
        image: Image,
        due_in: timedelta,
        key: IdempotencyKey | None,
        max_stored_bytes: int | None,
        ticket_id: UUID | None,
    ) -> AddedImage:
        # A repeat locks the row that it finds. That is a write, so its commit waits for a synchronous standby too.
        async with self._db.transaction() as connection:
            holder = await lock_holder(self._db, connection, image.owner, image.key)
            if image_keys.defers_to_waiting(image, holder):
                holder = await waiting_upload(connection, image.owner, image.key) or holder
            stored = image_keys.admitted(image, holder)
            used = await self._first_with(connection, key, stored) if key else None
            if used is None:
                image_keys.check_key(image, holder)
            if ticket_id is not None:
                await use_ticket(connection, ticket_id, (used or stored).id, image.filename)
            if used is not None:
                return AddedImage(used, [])
            if stored is holder:
                if image_keys.confirms(image, holder):
                    await connection.execute(
                        update(IMAGES).where(_C.id == holder.id).values(accepted_at=this_moment(self._db))
                    )
                return AddedImage(holder, [])
            displaced = [await leave_without_key(self._db, connection, holder, stored)] if holder and stored.key else []
            await self._insert(connection, stored, due_in)
            if max_stored_bytes is not None:
                await self._quota.commit(connection, stored, max_stored_bytes)
        return AddedImage(stored, displaced)

    async def add_copy(self, image: Image) -> bool:
        return await self._copies.add(image)

    async def lend_placeholders(self, pictures: Mapping[UUID, tuple[bool, Rendered]]) -> list[Image]:
        return await self._placeholders.lend_all(pictures, durable=False)

    async def _insert(self, connection: AsyncConnection, image: Image, due_in: timedelta) -> None:
        jobs = jobs_of(image)
        adding = self._add_with_key if image.key or image.wanted_key else self._add.statement
        await connection.execute(adding, new_rows(self._db, jobs, due_in))
        if jobs[0].is_original_only and jobs[0].status.is_final:
            # A statement of its own, because only a change of the status writes the event.
            await connection.execute(_SETTING, {"of_image": image.id} | completed_original_only(image))

    async def change(self, image_id: UUID, owner: str | None, change: Change) -> ChangedImage | None:
        return await change_image(self._db, first_row(image_id, owner), change)

    async def _first_with(self, connection: AsyncConnection, key: IdempotencyKey, image: Image) -> Image | None:
        """Returns the image that the key was used for.

        Returns None if the key was free; from now on, it belongs to the new image.
        """
        if (await connection.execute(self._taking(key, image))).one_or_none() is not None:
            return None
        # The statement above has locked the key, so a deletion waits, and the image is there.
        used = select(KEYS.c.fingerprint, IMAGES).join(IMAGES, _C.id == KEYS.c.image_id)
        found = await connection.execute(used.where(KEYS.c.owner == image.owner, KEYS.c.key == key.text))
        first = found.mappings().one()
        if first["fingerprint"] != key.fingerprint:
            raise IdempotencyMismatch("The Idempotency-Key was used for another upload; choose a new one for this.")
        return (await whole_images(connection, [to_job(first)]))[0]

    async def get(self, image_id: UUID) -> Image | None:
        if image_id in self._published:
            await self._published.flush()
        job = await self.job(image_id)
        if job is None or not job.is_first:
            return None
        if not job.has_others:
            return image_of([job])
        rows = await self._db.rows(self._rows, {"of_image": image_id})
        return image_of([to_job(row) for row in rows]) if rows else None

    async def job(self, job_id: UUID) -> Job | None:
        return first_as(to_job, await self._db.rows(self._get, {"job_id": job_id}))

    async def resolve_add(self, image: Image, due_in: timedelta) -> Image | None:
        marked = new_row(jobs_of(image)[0]) | {"deleted": True, "due_at": self._db.after(due_in)}
        # Waits until an insert of the same id has ended.
        await self._db.execute(self._db.insert(IMAGES).values(marked).on_conflict_do_nothing(index_elements=[_C.id]))
        return await self.get(image.id)

    async def mark_deleted(self, image_id: UUID, owner: str | None, due_in: timedelta) -> list[Job]:
        async with self._db.transaction() as connection:
            return await mark_rows_deleted(self._db, connection, first_row(image_id, owner), due_in)

    async def remove(self, job_id: UUID) -> None:
        await self._db.rows(self._remove, {"job_id": job_id})

    async def check(self) -> None:
        async with self._db.connected() as connection:
            found = await connection.run_sync(current_revision)
            is_read_only = (
                self._db.is_postgres and (await connection.scalar(text("SHOW transaction_read_only"))) == "on"
            )
        need = head_revision()
        # A later revision is fine: see migrations/script.py.mako.
        if found is None or found < need:
            error = NotMigrated if self._db.is_postgres else FolderNotMigrated
            raise error(f"The database is not migrated (found {found or 'nothing'}, need {need}); {error.advice}")
        if is_read_only:
            raise Unavailable(
                "database", "it is read-only: a standby, or set to be so", diagnosis=Diagnosis.READ_ONLY_DATABASE
            )

    async def oldest_snapshot(self) -> OpenSnapshot | None:
        return await oldest_snapshot(self._db)

    def _taking(self, key: IdempotencyKey, image: Image) -> Executable:
        """Returns a row if the key was free or has expired.

        Waits for a concurrent upload with the same key.
        """
        values = {"fingerprint": key.fingerprint, "image_id": image.id, "created_at": self._db.current_time()}
        return (
            self._db.insert(KEYS)
            .values(owner=image.owner, key=key.text, **values)
            .on_conflict_do_update(
                index_elements=[KEYS.c.owner, KEYS.c.key],
                set_=values,
                where=KEYS.c.created_at <= self._db.after(-KEY_LIFE),
            )
            .returning(KEYS.c.image_id)
        )
