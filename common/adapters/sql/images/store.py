"""Adds, reads, changes and deletes images.

An image has a row in `images`, and one in `renditions` for each of its jobs. This store guarantees:

- An image's rows are added together or not at all. Once `add` returns, they survive a crash.
- An upload that is sent twice under one image key or one Idempotency-Key is stored once, even if both arrive together.
- Concurrent uploads can't exceed their owner's quota.
- A deleted image is out of sight at once. Its deletions stay until `remove`, so that its files can still be found.

There are two kinds of key. An image's key (`image.key`) is its owner's name for it, and the image that has it now is
its holder. An Idempotency-Key identifies a request, so that a client can safely send it again.
"""

from collections.abc import Container, Mapping, Sequence
from datetime import timedelta
from typing import cast
from uuid import UUID

from sqlalchemy import select, text
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.accounts.tickets import use_ticket
from common.adapters.sql.columns import first_as
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.oldest_snapshot import OpenSnapshot, oldest_snapshot
from common.adapters.sql.images.adding.new_images import ImageInserter
from common.adapters.sql.images.adding.owner_limits import OwnerLimiter
from common.adapters.sql.images.adding.upload_quota import UploadQuota
from common.adapters.sql.images.changing.changes import ChangedImage, ImageChanger
from common.adapters.sql.images.changing.deletions import PendingDeletions, deletion_rows, inserting_deletions
from common.adapters.sql.images.conversions import new_image_row, to_images, to_joined_job, to_upload
from common.adapters.sql.images.hiding.hidden_files import find_hidden_file
from common.adapters.sql.images.hiding.takedown_traces import TakedownTraces, bearing_marks, find_traces
from common.adapters.sql.images.hiding.takedowns import Takedowns
from common.adapters.sql.images.keys.image_keys import (
    allow_uncovering,
    confirm_stored,
    give_way,
    lock_holder,
    lock_waiting_version,
    waiting_upload,
)
from common.adapters.sql.images.pictures.focus_followers import queue_followers
from common.adapters.sql.images.pictures.placeholders import PlaceholderLender
from common.adapters.sql.images.rows import read_image, selecting_image, selecting_job
from common.adapters.sql.images.tables import IMAGES, KEY_LIFE, KEYS
from common.adapters.sql.images.viewed import ViewedImages
from common.adapters.sql.jobs.mark_queued import PublishedBatch
from common.adapters.sql.jobs.states import OF_IMAGE
from common.adapters.sql.schema.major_version import refuse_later_major
from common.adapters.sql.schema.migrate import current_revision, head_revision
from common.adapters.sql.sources.new_copies import CopyBatch
from common.domain.accounts.audit import Auditor
from common.domain.diagnosis import Diagnosis
from common.domain.images import hidden_files
from common.domain.images.added_image import AddedImage
from common.domain.images.change import Change
from common.domain.images.deletion import DeletedImage, Deletion
from common.domain.images.focus_followers import Room
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import IdempotencyKey, Image, Upload
from common.domain.images.key_request import KeyRequest
from common.domain.images.rendition import PictureFile
from common.domain.jobs.job import Job
from common.domain.visibility.viewers import Viewed
from common.errors import FolderNotMigrated, IdempotencyMismatch, NotMigrated, Unavailable
from common.ports.store_slots import SlottedStore, changes, no_slot, reads, searches

_C = IMAGES.c


class ImageStore(SlottedStore):
    """The images, whose rows are the only source of truth.

    Each method is one transaction, except `resolve_add`.
    """

    def __init__(self, database: Database, limiter: OwnerLimiter, published: PublishedBatch) -> None:
        self._db = database
        self._limiter = limiter
        self._published = published
        self._quota = UploadQuota(database)
        self._copies = CopyBatch(database)
        self._placeholders = PlaceholderLender(database)
        self._inserter = ImageInserter(database)
        self._changer = ImageChanger(database)
        self._takedowns = Takedowns(database)
        self._deletions = PendingDeletions(database)
        self._viewed = ViewedImages(database)

        self._select_image = database.prepared(selecting_image(is_postgres=database.is_postgres))
        self._select_upload = database.prepared(select(IMAGES).where(_C.id == OF_IMAGE, ~_C.deleted))
        self._select_job = database.prepared(selecting_job(is_postgres=database.is_postgres))

    @changes
    async def add(
        self,
        image: Image,
        due_in: timedelta,
        key: IdempotencyKey | None = None,
        max_stored_bytes: int | None = None,
        ticket_id: UUID | None = None,
        *,
        asks_to_replace: bool = False,
        has_default_steps: bool = False,
        uncovers: bool = False,
        is_private_by_default: bool = False,
    ) -> AddedImage:
        """Stores a new image as `uploaded`, with a job for each rendition, and returns it.

        `key` is the request's Idempotency-Key, not the image's key.

        Once this returns, the rows survive any crash. An image without renditions has no job, and is `completed` at
        once, with its event. So is an image without its original, which needs a `ticket_id` and finished renditions.

        If the owner has used `key` in the last 24 hours, and that image isn't deleted, this stores nothing and returns
        that image. Of concurrent calls with the same key, one stores its image.
        Raises IdempotencyMismatch if the key was used for a different upload.
        Likewise, if an image of the owner has `image.key`, this returns that image. It raises KeyTaken if its bytes
        differ, or if it lacks a rendition that `image` asks for. With `has_default_steps`, only the bytes count.
        Raises FileHidden if `HiddenFileStore` forbids the file, or any replacement of the key's holder.
        Raises QuotaExceeded if the owner would have more than `max_stored_bytes`. Concurrent calls can't exceed it
        either. Until a rendition is final, its result counts as its `expected_bytes`.
        With `ticket_id`, the image that is returned counts against that ticket. Raises TicketExpired if its uploads are
        used up.

        A source's copy has no quota. If its key is taken, this returns the holder, whatever its bytes. An upload whose
        key a copy has becomes a replacement, and counts as the holder for later uploads that don't ask to replace. It
        takes the key and the labels at once only if a worker has decoded the same bytes.

        With `asks_to_replace`, an image may replace its key's holder, but a copy never replaces an upload. If the
        holder differs, the image is stored and returned as a *replacement*: it `Awaits` the key, and has the holder's
        id as `replaces`. Without renditions it then has a check, and gets the key in `JobStore.complete`. If the holder
        doesn't differ, it gets the image's labels. If the key is free, the image is stored without `replaces`.
        Raises KeyTaken if the image hides less than the holder, unless it `uncovers`. A waiting replacement with the
        same file counts as the holder if it has a redact step, or if the holder has the file too.
        `is_private_by_default`: as in `KeyRequest`.
        """
        is_copy = image.copy is not None
        if is_copy:
            max_stored_bytes = None  # a source's copies have no quota

        # The usual upload has no Idempotency-Key, ticket or image key. So it only writes, and reads nothing.
        is_plain = key is None and ticket_id is None and image.key is None

        async with self._limiter.slot(image.owner, max_stored_bytes, for_copy=is_copy, is_plain=is_plain):
            if is_plain and await self._try_add_plain(image, due_in, max_stored_bytes):
                return AddedImage(image, displaced=[])
            request = KeyRequest(image, asks_to_replace, has_default_steps, uncovers, is_private_by_default)
            return await self._add_in_transaction(request, due_in, key, max_stored_bytes, ticket_id)

    @reads
    async def get(self, image_id: UUID) -> Image | None:
        """Returns an image as readers see it."""
        if image_id in self._published:
            # Its message is published, but its row doesn't say `queued` yet.
            await self._published.flush()

        images = to_images(await self._db.rows(self._select_image, {"of_image": image_id}))
        return images[0] if images else None

    @reads
    async def upload(self, image_id: UUID) -> Upload | None:
        """Returns an image's upload, without reading its renditions."""
        return first_as(to_upload, await self._db.rows(self._select_upload, {"of_image": image_id}))

    @reads
    async def viewed(self, image_id: UUID) -> Viewed | None:
        """Returns an image with all that decides who may see it."""
        return await self._viewed.by_id(image_id)

    @reads
    async def job(self, job_id: UUID) -> Job | None:
        """Returns one job, without reading the image's others.

        An image's id finds the job of its first rendition or its check, if it has one.
        """
        return first_as(to_joined_job, await self._db.rows(self._select_job, {"job_id": job_id}))

    @changes
    async def change(self, image_id: UUID, owner: str | None, change: Change) -> ChangedImage | None:
        """Applies the change to the image as it is now, and returns the image.

        Concurrent changes happen one after another.

        The old key is free, and the new one taken, at the same moment. `check_arrival` says when a source's copy gives
        way, and `check_overwrite` when an upload does. Earlier versions follow the image to its new key. Trashing
        an image frees its idempotency keys.

        Trashing a key's holder also trashes the uploads that have lost that key, and the replacements that have failed
        or were accepted before it. A later replacement still gets the key. Restoring the holder brings back exactly the
        images that went to the trash with it. Each of these images gets an invalidation.

        Earlier versions get the image's window, and so do the replacements that have inherited it.

        A hold covers the image's earlier versions, also those that it gets later: see changing/holds.py.

        A new focus queues the jobs of `follow_focus` in the same transaction.

        Returns None if there is no such image of this owner (None: of any). Raises KeyTaken, FileHidden,
        TooManyRenditions, QuotaExceeded, OnHold, AccountErasing, and what `Change.applied_to` does.
        """
        return await self._changer.change(image_id, owner, change)

    @changes
    async def mark_deleted(
        self, image_id: UUID, owner: str | None, due_in: timedelta, spared: Container[UUID] = ()
    ) -> DeletedImage | None:
        """Hides an upload with its renditions from readers and workers, and frees both of its keys.

        Its earlier versions go to the trash as in `change`, except those in `spared`. A source's copy takes none along.

        Deletions take the place of its jobs. They are due after `due_in`, and stay until `remove`.

        Returns None if there is no such image, or if it has another owner (None: any owner will do). Of concurrent
        calls, one succeeds. Raises OnHold, and then changes nothing.
        """
        return await self._changer.mark_deleted(image_id, owner, due_in, spared)

    @changes
    async def record_takedown(self, hidden_file: HiddenFile, auditor: Auditor | None) -> None:
        """Records a hidden file as taken down, so that none of its images is public from this commit on.

        If the image has a record already, that gets the new one's key and reason. The same transaction writes the
        image's audit entry, unless nothing has changed, or `auditor` is None.
        """
        await self._takedowns.record(hidden_file, auditor)

    @changes
    async def end_taken_down(self, hidden_file: HiddenFile, auditor: Auditor | None) -> list[Image]:
        """Ends a batch of a recorded takedown's images, and returns them. Returns none once all have ended.

        They are the owner's images of that file, and with `binds_all` every source's copies of it. Each goes to the
        trash with its earlier versions and waiting replacements, but a copy that isn't pinned is deleted.
        The same transaction writes their invalidations, and the audit entries that `record_takedown` hasn't written.
        """
        return await self._takedowns.end_batch(hidden_file, auditor)

    @searches
    async def takedown_traces(self, hidden_file: HiddenFile) -> TakedownTraces:
        """Finds the file's trashed images with their versions, and its deleted copies while their events last."""
        return await find_traces(self._db, hidden_file)

    @searches
    async def bearing_marks(self, mark_ids: Sequence[UUID], limit: int) -> list[UUID]:
        """Returns the image of each rendition with one of these watermarks, up to `limit`. It leaves out the trash."""
        return await bearing_marks(self._db, mark_ids, limit)

    @changes
    async def take_due_deletions(self, limit: int, hold: timedelta) -> list[Deletion]:
        """Returns the deletions that have been due for longest, up to `limit`, and makes them due again after `hold`.

        Concurrent calls get different deletions.
        """
        return await self._deletions.take_due(limit, hold)

    @changes
    async def remove(self, deletion_id: UUID) -> None:
        """Forgets a finished deletion, and the deleted image with that id, if there is one."""
        await self._deletions.remove(deletion_id)

    @changes
    async def add_source_copy(self, image: Image) -> bool:
        """Stores a source's copy as `add` does, if its key is free and its finding counts (see `PathStore`).

        Returns whether it did. The commit doesn't wait for the disk, so a crash of the database may lose the row.
        Concurrent calls may share it.
        """
        return await self._copies.add(image)

    @changes
    async def lend_placeholders(self, pictures: Mapping[UUID, tuple[bool, PictureFile]]) -> list[Image]:
        """Gives images without renditions the placeholders of their variants, as `JobStore.complete` does.

        Returns those that took one.

        `pictures` maps an image's id to a pair: whether the variant `shows_whole_picture`, and the variant.
        The commit doesn't wait for the disk.
        """
        return await self._placeholders.lend_all(pictures, durable=False)

    @changes
    async def resolve_add(self, image: Image, due_in: timedelta) -> Image | None:
        """Finds out whether an `add` that ended without a response has stored the image, and returns the image if so.

        If not, this stores a deleted image with the same id, whose deletion is due after `due_in`. So that `add`
        can't store the image any more, even if the database is still executing it.
        """
        # The database may still be executing the `add`. An insert of the same id waits for it to end. If the `add`
        # stored nothing, this deleted row takes the id, so that the image can't appear later.
        deleted_row = new_image_row(image) | {"deleted": True}
        insert = self._db.insert(IMAGES).values(deleted_row).on_conflict_do_nothing(index_elements=[_C.id])
        async with self._db.transaction() as connection:
            if await connection.scalar(insert.returning(_C.id)):
                rows = deletion_rows(self._db, [Deletion.of_original(image.id, image.owner)], due_in)
                await connection.execute(inserting_deletions(self._db), rows)
        return await self.get(image.id)

    @no_slot
    async def check(self) -> None:
        async with self._db.connected() as connection:
            found = await connection.run_sync(current_revision)
            is_read_only = await self._is_read_only(connection)

        refuse_later_major(found)
        need = head_revision()
        # Within a major version, a later revision is fine: each migration keeps the release before it working.
        if found is None or found < need:
            error = NotMigrated if self._db.is_postgres else FolderNotMigrated
            raise error(f"The database is not migrated (found {found or 'nothing'}, need {need}); {error.advice}")
        if is_read_only:
            raise Unavailable(
                "database", "it is read-only: a standby, or set to be so", diagnosis=Diagnosis.READ_ONLY_DATABASE
            )

    @reads
    async def oldest_snapshot(self) -> OpenSnapshot | None:
        """Returns the session that delays events, or else holds the oldest row versions.

        None if there is none, or no server.
        """
        return await oldest_snapshot(self._db)

    async def _try_add_plain(self, image: Image, due_in: timedelta, max_stored_bytes: int | None) -> bool:
        """Inserts an image without a transaction of several round trips.

        Returns False, and stores nothing, if its file is hidden, or if checking the quota takes a transaction.
        """
        if max_stored_bytes is not None:
            return await self._quota.try_add(image, due_in, max_stored_bytes)
        return await self._inserter.try_add(image, due_in)

    async def _add_in_transaction(
        self,
        request: KeyRequest,
        due_in: timedelta,
        idempotency_key: IdempotencyKey | None,
        max_stored_bytes: int | None,
        ticket_id: UUID | None,
    ) -> AddedImage:
        """Adds an image, unless an earlier upload has its Idempotency-Key, or the holder of its key makes it needless.

        A repeat locks the row that it finds. A lock is a write, so even that commit waits for a synchronous standby.
        """
        image = request.image
        async with self._db.transaction() as connection:
            holder = await self._lock_image_key(connection, request)
            waiting = None
            if holder and request.may_follow_waiting:
                waiting = await lock_waiting_version(connection, image, holder)
            # The image in the form in which it is to be stored, or a stored one if the upload brings nothing new.
            resulting_image = request.admitted(holder, waiting)

            earlier = await self._use_idempotency_key(connection, idempotency_key, resulting_image)
            if earlier is not None:
                await _use_ticket_if_any(connection, ticket_id, earlier, image.filename)
                return AddedImage(earlier, displaced=[])

            # Only now, because a retry must get its earlier image even if other bytes have taken the image's key since.
            if resulting_image.id != image.id:  # Otherwise the INSERT finds a hidden file.
                replaced_id = None if image.sha256 == resulting_image.sha256 else resulting_image.id
                hidden_files.check_not_hidden_file(await find_hidden_file(connection, image, replaced_id))
            if holder:
                request.check(holder, waiting)
            await _use_ticket_if_any(connection, ticket_id, resulting_image, image.filename)

            if resulting_image.id != image.id:
                return AddedImage(await confirm_stored(self._db, connection, request, resulting_image), displaced=[])

            added = await self._store_new(connection, resulting_image, holder, due_in, max_stored_bytes)
            if request.uncovers and resulting_image.is_waiting:
                await allow_uncovering(connection, image.id)
            return added

    async def _store_new(
        self,
        connection: AsyncConnection,
        image: Image,
        holder: Image | None,
        due_in: timedelta,
        max_stored_bytes: int | None,
    ) -> AddedImage:
        """Inserts an image within its owner's quota. If it gets its key at once, the key's holder loses it first."""
        displaced = []
        if holder and image.key:
            displaced = await give_way(self._db, connection, holder, heir=image)

        # A second round is needed only if the file stops being hidden between the two statements.
        while not await self._inserter.try_insert(connection, image, due_in):
            hidden_files.check_not_hidden_file(await find_hidden_file(connection, image, image.replaces))
        if max_stored_bytes is not None:
            await self._quota.commit(connection, image, max_stored_bytes)
        if image.followers and image.focus and image.has_original:  # it has the focus of the copy that it displaces
            image = (await queue_followers(self._db, connection, image.id, Room())).image
        return AddedImage(image, displaced)

    async def _lock_image_key(self, connection: AsyncConnection, request: KeyRequest) -> Image | None:
        """Locks the key that a new image asks for, and returns its holder: the image that has it now.

        If a source's copy has the key, an upload that already waits to take it over may count as the holder instead.
        """
        image = request.image
        holder = await lock_holder(self._db, connection, image.owner, image.key)
        if holder and request.defers_to_waiting(holder):
            return await waiting_upload(connection, image.owner, image.key) or holder
        return holder

    async def _use_idempotency_key(
        self, connection: AsyncConnection, key: IdempotencyKey | None, image: Image
    ) -> Image | None:
        """Reserves the Idempotency-Key, if there is one, for the image. If an earlier upload has it, returns that.

        Raises IdempotencyMismatch if the earlier upload was a different one.
        """
        if key is None or await self._try_reserve(connection, key, image):
            return None

        # The attempt has locked the key's row. So a deletion of the earlier image waits, and this finds it.
        query = select(KEYS).where(KEYS.c.owner == image.owner, KEYS.c.key == key.text)
        row = (await connection.execute(query)).mappings().one()
        if row["fingerprint"] != key.fingerprint:
            raise IdempotencyMismatch("The Idempotency-Key was used for another upload; choose a new one for this.")
        return cast(Image, await read_image(connection, row["image_id"]))

    async def _try_reserve(self, connection: AsyncConnection, key: IdempotencyKey, image: Image) -> bool:
        """Gives the Idempotency-Key to the image if it is free or has expired.

        Waits for a concurrent upload with the same key.
        """
        values = {"fingerprint": key.fingerprint, "image_id": image.id, "created_at": self._db.current_time()}
        has_expired = KEYS.c.created_at <= self._db.after(-KEY_LIFE)
        upsert = (
            self._db.insert(KEYS)
            .values(owner=image.owner, key=key.text, **values)
            .on_conflict_do_update(index_elements=[KEYS.c.owner, KEYS.c.key], set_=values, where=has_expired)
            .returning(KEYS.c.image_id)
        )
        return (await connection.execute(upsert)).one_or_none() is not None

    async def _is_read_only(self, connection: AsyncConnection) -> bool:
        return self._db.is_postgres and await connection.scalar(text("SHOW transaction_read_only")) == "on"


async def _use_ticket_if_any(connection: AsyncConnection, ticket_id: UUID | None, image: Image, filename: str) -> None:
    if ticket_id is not None:
        await use_ticket(connection, ticket_id, image.id, filename)
