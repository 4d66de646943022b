"""Adds renditions to an image after its upload, and finds them by their processing."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple, cast
from uuid import UUID

from sqlalchemy import Text, bindparam, case, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import first_or_none
from common.adapters.sql.connections.database import Database
from common.adapters.sql.images.adding.owner_limits import OwnerLimiter, check_quota
from common.adapters.sql.images.conversions import to_job, to_jobs, to_rendition, to_upload
from common.adapters.sql.images.joins import join_image
from common.adapters.sql.images.pictures.edit_writer import EditWriter
from common.adapters.sql.images.pictures.remakes import LOCKING_IMAGE, LOCKING_RENDITIONS, to_edit
from common.adapters.sql.images.rows import inserting_renditions, new_rendition_rows
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.images.viewed import path_flag, read_with_refusal
from common.adapters.sql.jobs.job_change import change_jobs_in
from common.adapters.sql.jobs.states import OF_IMAGE, retrying
from common.adapters.sql.sources.refusals import is_image_refused
from common.domain.images.image import Original, Upload
from common.domain.images.image_edit import ImageEdit, check_room, give_name
from common.domain.images.labels import Labels
from common.domain.images.page_names import page_processings
from common.domain.images.rendition import Rendition
from common.domain.images.stored_privacy import privacy_labels
from common.domain.jobs.job import Job
from common.domain.visibility.viewers import Standing
from common.ports.store_slots import SlottedStore, changes, reads

# Points a name at the rendition, in the transaction that has stored or found it.
GiveName = Callable[[ImageEdit, Rendition], None]

_C = RENDITIONS.c
_IS_THE_RENDITION = (_C.image_id == OF_IMAGE) & (_C.processing == bindparam("of_processing", type_=Text))
_LOCKING_UNTRASHED = LOCKING_IMAGE.where(IMAGES.c.trashed_at.is_(None))
_COUNTING = select(func.count()).where(_C.image_id == OF_IMAGE, ~_C.is_check)


class LinkedRendition(NamedTuple):
    """A rendition, with as much of its image's standing as concerns a link."""

    rendition: Rendition
    standing: Standing


class RenditionStore(SlottedStore):
    """Each method is one transaction."""

    def __init__(self, database: Database, limiter: OwnerLimiter) -> None:
        self._db = database
        self._limiter = limiter
        self._writer = EditWriter(database)
        self._locking_image = database.prepared(_LOCKING_UNTRASHED)
        self._adding = database.prepared(inserting_renditions(database))
        joined, image = join_image(RENDITIONS, is_postgres=database.is_postgres)
        selecting = (
            select(RENDITIONS, image.c.filename, image.c.trashed_at).select_from(joined).where(_IS_THE_RENDITION)
        )
        self._selecting = database.prepared(selecting)
        refusal = is_image_refused(image).label("is_refused"), path_flag(image), image.c.key
        privacy = image.c.public_from, image.c.public_until, image.c.private, image.c.start_if_public
        self._selecting_linked = database.prepared(selecting.add_columns(*privacy, *refusal))
        self._selecting_any = database.prepared(select(RENDITIONS).where(_IS_THE_RENDITION))

    @changes
    async def add_rendition(
        self,
        new: Job,
        name: str | None,
        due_in: timedelta,
        max_renditions: int,
        max_stored_bytes: int | None = None,
        *,
        give: GiveName | None = None,
    ) -> Job | None:
        """Stores a further rendition of an upload, and gives it the name, if any, through `give` or else `give_name`.

        Returns its job, or the one that the name has if `give` has chosen another. If `give` raises, nothing changes.

        If the upload has a rendition with the same processing already, this returns that one. If it is asked for by
        name and `may_be_retried`, it is first queued as by `JobStore.retry_failed`. Returns None if the upload is gone,
        or is trashed and `even_in_trash` is False.
        Raises TooManyRenditions if the upload would have more than `max_renditions` besides its pages, and
        QuotaExceeded as `ImageStore.add` does, also for a retry.
        Raises RemakePending as `give_name` does, and OriginalDeleted if it would have to queue a job without the file.
        """
        async with self._limiter.slot(new.owner, max_stored_bytes), self._db.transaction() as connection:
            # Whoever adds a rendition to this image, or deletes it, waits here.
            image = {"of_image": new.image_id}
            image_row = await self._locking_image.one(connection, image)
            if image_row is None:
                return None
            upload = to_upload(image_row)
            new = replace(new, rendition=replace(new.rendition, filename=upload.filename), original=upload)

            if name is not None:
                # A link's picture ends without an event, and must not do so between now and getting its name.
                await connection.execute(LOCKING_RENDITIONS.with_only_columns(_C.id), image)
            row = await self._selecting_any.one(connection, image | {"of_processing": new.rendition.processing})
            if row is None:
                upload.check_has_original()
                await self._check_room(connection, new, upload, name, max_renditions)
                await self._add_new(connection, new, upload, due_in, max_stored_bytes)
                job = new
            else:
                job = to_job(row, image_row)

            if name is not None:
                if job.may_be_retried(new.created_at):
                    job = await self._retry(connection, job, new.rendition.expected_bytes, max_stored_bytes)
                rendition_rows = (await connection.execute(LOCKING_RENDITIONS, image)).mappings().all()
                edit = to_edit(image_row, rendition_rows, new.created_at)
                if give:
                    give(edit, edit.renditions[job.id])
                else:
                    give_name(edit, name, edit.renditions[job.id], max_renditions)
                await self._store_edit(connection, edit, due_in, max_stored_bytes)
                named = cast(Rendition, edit.named(name))
                if (named.id, named.processing) != (job.id, job.rendition.processing):
                    job = edit.jobs[named.id]
        return job

    @changes
    async def retry_renditions(
        self, upload: Original, expected_bytes: Mapping[UUID, int], now: datetime, max_stored_bytes: int | None
    ) -> list[Job]:
        """Queues those of the upload's jobs in `expected_bytes` that `may_be_retried`, and returns them.

        Queues none if the upload is gone or trashed. Raises QuotaExceeded unless all fit, and OriginalDeleted.
        """
        async with self._limiter.slot(upload.owner, max_stored_bytes), self._db.transaction() as connection:
            image = {"of_image": upload.id}
            image_row = await self._locking_image.one(connection, image)
            if image_row is None:
                return []
            rows = await connection.execute(LOCKING_RENDITIONS.where(_C.id.in_(list(expected_bytes))), image)
            locked = to_upload(image_row)
            jobs = to_jobs(locked, rows.mappings().all())
            ids = [job.id for job in jobs if job.may_be_retried(now)]
            if not ids:
                return []
            locked.check_has_original()
            await check_quota(connection, upload.owner, sum(expected_bytes[each] for each in ids), max_stored_bytes)
            sizes = case(*((_C.id == each, expected_bytes[each]) for each in ids))
            changing = retrying(self._db, _C.id.in_(ids)).values(reserved_bytes=sizes)
            return await change_jobs_in(self._db, connection, changing)

    @reads
    async def rendition(self, image_id: UUID, processing: str) -> Rendition | None:
        """Returns an image's rendition with this canonical processing.

        Returns None while the image is in the trash.
        """
        row = first_or_none(await self._db.rows(self._selecting, {"of_image": image_id, "of_processing": processing}))
        return None if row is None or row["trashed_at"] else to_rendition(row, row["filename"])

    @reads
    async def linked(self, image_id: UUID, processing: str) -> LinkedRendition | None:
        """Returns the same rendition in one query, also while the image is in the trash."""
        parameters = {"of_image": image_id, "of_processing": processing}
        row = await read_with_refusal(self._db, self._selecting_linked, parameters)
        if row is None:
            return None
        labels = Labels(public_until=row["public_until"], **privacy_labels(row))
        standing = Standing(
            is_trashed=row["trashed_at"] is not None,
            is_refused=bool(row["is_refused"]),
            is_being_erased=False,
            is_private=bool(labels.private),
            window=labels.window,
            bindings=(),  # a link shows exactly its own steps
        )
        return LinkedRendition(to_rendition(row, row["filename"]), standing)

    async def _check_room(
        self, connection: AsyncConnection, new: Job, upload: Upload, name: str | None, max_renditions: int
    ) -> None:
        names = upload.names if name is None else upload.names | {name: new.rendition.processing}
        count = (await connection.execute(_COUNTING, {"of_image": new.image_id})).scalar_one()
        check_room(count - len(page_processings(names)), max_renditions)

    async def _add_new(
        self, connection: AsyncConnection, new: Job, upload: Upload, due_in: timedelta, max_bytes: int | None
    ) -> None:
        await check_quota(connection, new.owner, new.rendition.expected_bytes, max_bytes)
        [row] = new_rendition_rows(self._db, [new], upload.own_version, due_in)
        await self._adding.one(connection, row)

    async def _retry(self, connection: AsyncConnection, failed: Job, expected_bytes: int, max_bytes: int | None) -> Job:
        failed.original.check_has_original()
        await check_quota(connection, failed.owner, expected_bytes, max_bytes)
        changing = retrying(self._db, _C.id == failed.id).values(reserved_bytes=expected_bytes)
        [job] = await change_jobs_in(self._db, connection, changing)
        return job

    async def _store_edit(
        self, connection: AsyncConnection, edit: ImageEdit, due_in: timedelta, max_bytes: int | None
    ) -> None:
        if edit.more_bytes:
            await check_quota(connection, edit.upload.owner, edit.more_bytes, max_bytes)
        for statement, parameters in self._writer.writes(edit, due_in):
            await statement.one(connection, parameters)
