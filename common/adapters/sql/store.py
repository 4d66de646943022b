"""The ImageStore, which is also Upkeep and EventLog. Each method is one statement in its own transaction, or a few in one."""

from datetime import timedelta
from pathlib import Path
from uuid import UUID

from sqlalchemy import Executable, bindparam, delete, select, text, update
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.events import SqlEvents
from common.adapters.sql.keys import SqlKeys, first_row, lock_further_rows
from common.adapters.sql.migrate import current_revision, head_revision
from common.adapters.sql.owners import check_quota, usage_of
from common.adapters.sql.renditions import SqlRenditions
from common.adapters.sql.rows import IMAGES, KEY_LIFE, KEYS, completed_stand_in, label_columns, new_row, to_job
from common.adapters.sql.tickets import SqlTickets, use_ticket
from common.adapters.sql.upkeep import SqlUpkeep
from common.adapters.sql.webhooks import SqlWebhooks
from common.domain import keys
from common.domain.change import Change
from common.domain.image import IdempotencyKey, Image, Usage
from common.domain.job import Job, image_of, jobs_of
from common.errors import IdempotencyMismatch, NotMigrated, Unavailable

_C = IMAGES.c
# Its other parameters set the columns of their names.
_SETTING = update(IMAGES).where(_C.id == bindparam("of_image"))


class SqlImageStore(SqlRenditions, SqlKeys, SqlUpkeep, SqlEvents, SqlTickets, SqlWebhooks):
    def __init__(self, url: str, pool_size: int, time_limit_seconds: float, ca_file: Path | None = None) -> None:
        super().__init__(url, pool_size, time_limit_seconds, ca_file)
        self._get = self.prepared(select(IMAGES).where(_C.id == bindparam("of_image"), ~_C.deleted))
        self._add_with_key = self._adding().values(accepted_at=self._this_moment())

    async def add(
        self,
        image: Image,
        due_in: timedelta,
        key: IdempotencyKey | None = None,
        max_stored_bytes: int | None = None,
        ticket_id: UUID | None = None,
        affected: list[Image] | None = None,
    ) -> Image:
        max_stored_bytes = None if image.copy else max_stored_bytes
        turn = self._turns.of(image.owner, max_stored_bytes, by_source=image.copy is not None)
        if key is None and ticket_id is None and image.key is None and max_stored_bytes is None and len(image.renditions) == 1:
            async with turn:
                await self.one_job(self._add, self._new_rows(jobs_of(image), due_in)[0])
            return image
        async with turn, self.transaction() as connection:
            holder = await self._holder(connection, image.owner, image.key)
            stored = keys.admitted(image, holder)
            used = await self._first_with(connection, key, stored) if key else None
            if used is None:
                keys.check_key(image, holder)
            if ticket_id is not None:
                await use_ticket(connection, ticket_id, (used or stored).id, image.filename)
            if used is not None:
                return used
            if stored is holder:
                if keys.confirms(image, holder):
                    await connection.execute(update(IMAGES).where(_C.id == holder.id).values(accepted_at=self._this_moment()))
                return holder
            await check_quota(connection, image.owner, image.size_bytes + _expected_bytes(image), max_stored_bytes)
            displaced = [await self._discard(connection, holder.id)] if holder and stored.key else []
            await self._insert(connection, stored, due_in)
        if affected is not None:
            affected += displaced
        return stored

    async def _insert(self, connection: AsyncConnection, image: Image, due_in: timedelta) -> None:
        jobs = jobs_of(image)
        adding = self._add_with_key if image.key or image.wanted_key else self._add.statement
        await connection.execute(adding, self._new_rows(jobs, due_in))
        if jobs[0].is_stand_in and jobs[0].status.is_final:
            # A statement of its own, because only a change of the status writes the event.
            await connection.execute(_SETTING, {"of_image": image.id} | completed_stand_in(image))

    async def change(self, image_id: UUID, owner: str | None, change: Change) -> Image | None:
        first = first_row(image_id, owner)
        async with self.transaction() as connection:
            image = await self._locked(connection, first)
            if image is None or (changed := change.applied_to(image)) is None:
                return image
            if changed.filename != image.filename:
                await lock_further_rows(connection, image_id)
                await connection.execute(update(IMAGES).where(_C.upload_id == image_id).values(filename=changed.filename))
            values = {"filename": changed.filename, "version": _C.version + 1, "updated_at": self.current_time()}
            await connection.execute(update(IMAGES).where(first).values(**values, **label_columns(changed)))
            return await self._locked(connection, first)

    async def _first_with(self, connection: AsyncConnection, key: IdempotencyKey, image: Image) -> Image | None:
        """Returns the image that the key was used for. Returns None if the key was free; from now on, it belongs to the new
        image."""
        if (await connection.execute(self._taking(key, image))).one_or_none() is not None:
            return None
        # The statement above has locked the key, so a deletion waits, and the image is there.
        used = select(KEYS.c.fingerprint, IMAGES).join(IMAGES, _C.id == KEYS.c.image_id)
        found = await connection.execute(used.where(KEYS.c.owner == image.owner, KEYS.c.key == key.text))
        first = found.mappings().one()
        if first["fingerprint"] != key.fingerprint:
            raise IdempotencyMismatch("The Idempotency-Key was used for another upload; choose a new one for this.")
        return (await self._whole(connection, [to_job(first)]))[0]

    async def usage(self, owner: str) -> Usage:
        async with self.connected() as connection:
            return await usage_of(connection, owner)

    async def get(self, image_id: UUID) -> Image | None:
        if image_id in self._batch:
            await self.mark_batch()
        job = await self.job(image_id)
        if job is None or not job.is_first:
            return None
        if not job.has_others:
            return image_of([job])
        async with self.connected() as connection:
            return next(iter(await self._whole(connection, [job])), None)

    async def job(self, job_id: UUID) -> Job | None:
        return await self.one_job(self._get, {"of_image": job_id})

    async def resolve_add(self, image: Image, due_in: timedelta) -> Image | None:
        marked = new_row(jobs_of(image)[0]) | {"deleted": True, "due_at": self.after(due_in)}
        # Waits until an insert of the same id has ended.
        await self.execute(self.insert(IMAGES).values(marked).on_conflict_do_nothing(index_elements=[_C.id]))
        return await self.get(image.id)

    async def mark_deleted(self, image_id: UUID, owner: str | None, due_in: timedelta) -> list[Job]:
        async with self.transaction() as connection:
            return await self._mark_deleted(connection, first_row(image_id, owner), due_in)

    async def remove(self, job_id: UUID) -> None:
        await self.execute(delete(IMAGES).where(_C.id == job_id, _C.deleted))

    async def check(self) -> None:
        async with self.connected() as connection:
            found = await connection.run_sync(current_revision)
            is_read_only = self._is_postgres and (await connection.scalar(text("SHOW transaction_read_only"))) == "on"
        need = head_revision()
        # A later revision is fine: see migrations/script.py.mako.
        if found is None or found < need:
            raise NotMigrated(
                f"The database is not migrated (found {found or 'nothing'}, need {need}); run: image-processor migrate"
            )
        if is_read_only:
            raise Unavailable("database", "it is read-only: a standby, or set to be so")

    def _taking(self, key: IdempotencyKey, image: Image) -> Executable:
        """Returns a row if the key was free or has expired. Waits for a concurrent upload with the same key."""
        values = {"fingerprint": key.fingerprint, "image_id": image.id, "created_at": self.current_time()}
        return (
            self.insert(KEYS)
            .values(owner=image.owner, key=key.text, **values)
            .on_conflict_do_update(
                index_elements=[KEYS.c.owner, KEYS.c.key], set_=values, where=KEYS.c.created_at <= self.after(-KEY_LIFE)
            )
            .returning(KEYS.c.image_id)
        )


def _expected_bytes(image: Image) -> int:
    return sum(each.expected_bytes for each in image.renditions)
