"""The port to images.

Their rows are the only source of truth.
"""

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Protocol
from uuid import UUID

from common.domain.accounts.audit import Auditor
from common.domain.images.change import Change
from common.domain.images.deletion import DeletedImage, Deletion
from common.domain.images.hidden_files import HiddenFile
from common.domain.images.image import IdempotencyKey, Image, Upload
from common.domain.images.rendition import PictureFile
from common.domain.jobs.job import Job
from common.domain.visibility.viewers import Viewed


@dataclass(frozen=True, slots=True)
class AddedImage:
    """The result of adding an image.

    `image` is the new image, or the stored one that the upload repeats.
    `displaced`: the copy that lost its key, if any.
    """

    image: Image
    displaced: list[Image]


@dataclass(frozen=True, slots=True)
class ChangedImage:
    """The result of `ImageStore.change`.

    `affected`: the image that lost its key to this one, if any, and the earlier versions that followed it.
    `before`: the image as the change found it.
    `replaced_id`: the upload that `Change.overwrites` has made an earlier version, if any.
    `queued`: the jobs that move its crops to a new focus. They need a message.
    """

    image: Image
    affected: list[Image]
    before: Image
    replaced_id: UUID | None = None
    queued: Sequence[Job] = ()


@dataclass(frozen=True, slots=True)
class OpenSnapshot:
    """A database session with an open snapshot.

    `age_transactions`: how many writing transactions have begun since.
    """

    pid: int
    role: str
    application: str
    age_transactions: int
    delays_events: bool  # an event has waited a minute for its transaction to end


@dataclass(frozen=True, slots=True)
class TakedownTraces:
    """The images that a takedown concerns, whichever attempt has ended them. An id or a digest may occur twice.

    Attributes:
        key_digests: The `key_digest` of each image key at which they were shown.
        other_files: An image for each other file among them that is still allowed.
    """

    image_ids: list[UUID]
    key_digests: list[str]
    other_files: list[UUID]


class ImageStore(Protocol):
    """Adds, reads, changes and deletes images.

    Each method is one transaction, except `resolve_add`.
    """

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
    ) -> AddedImage:
        """Stores a new image as `uploaded`, with a job for each rendition, and returns it.

        Once this returns, the rows survive any crash. An image without renditions has no job, and is `completed` at
        once, with its event.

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
        """

    async def add_source_copy(self, image: Image) -> bool:
        """Stores a source's copy as `add` does, if its key is free and its finding counts (see `PathStore`).

        Returns whether it did. The commit doesn't wait for the disk, so a crash of the database may lose the row.
        Concurrent calls may share it.
        """

    async def lend_placeholders(self, pictures: Mapping[UUID, tuple[bool, PictureFile]]) -> list[Image]:
        """Gives images without renditions the placeholders of their variants, as `JobStore.complete` does.

        Returns those that took one.

        Each picture comes with whether it `shows_whole_picture`. The commit doesn't wait for the disk.
        """

    async def get(self, image_id: UUID) -> Image | None:
        """Returns an image as readers see it."""

    async def upload(self, image_id: UUID) -> Upload | None:
        """Returns an image's upload, without reading its renditions."""

    async def viewed(self, image_id: UUID) -> Viewed | None:
        """Returns an image with all that decides who may see it."""

    async def job(self, job_id: UUID) -> Job | None:
        """Returns one job, without reading the image's others.

        An image's id finds the job of its first rendition or its check, if it has one.
        """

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

        A new focus queues the jobs of `follow_focus` in the same transaction.

        Returns None if there is no such image of this owner (None: of any). Raises KeyTaken, FileHidden,
        TooManyRenditions, QuotaExceeded, and what `Change.applied_to` does.
        """

    async def resolve_add(self, image: Image, due_in: timedelta) -> Image | None:
        """Finds out whether an `add` that ended without a response has stored the image, and returns the image if so.

        If not, this stores a deleted image with the same id, whose deletion is due after `due_in`. So that `add`
        can't store the image any more, even if the database is still executing it.
        """

    async def mark_deleted(
        self, image_id: UUID, owner: str | None, due_in: timedelta, spared: Container[UUID] = ()
    ) -> DeletedImage | None:
        """Hides an upload with its renditions from readers and workers, and frees both of its keys.

        Its earlier versions go to the trash as in `change`, except those in `spared`. A source's copy takes none along.

        Deletions take the place of its jobs. They are due after `due_in`, and stay until `remove`.

        Returns None if there is no such image, or if it has another owner (None: any owner will do). Of concurrent
        calls, one succeeds.
        """

    async def record_takedown(self, hidden_file: HiddenFile, auditor: Auditor | None) -> None:
        """Records a hidden file as taken down, so that none of its images is public from this commit on.

        If the image has a record already, that gets the new one's key and reason. The same transaction writes the
        image's audit entry, unless nothing has changed, or `auditor` is None.
        """

    async def end_taken_down(self, hidden_file: HiddenFile, auditor: Auditor | None) -> list[Image]:
        """Ends a batch of a recorded takedown's images, and returns them. Returns none once all have ended.

        They are the owner's images of that file, and with `binds_all` every source's copies of it. Each goes to the
        trash with its earlier versions and waiting replacements, but a copy that isn't pinned is deleted.
        The same transaction writes their invalidations, and the audit entries that `record_takedown` hasn't written.
        """

    async def takedown_traces(self, hidden_file: HiddenFile) -> TakedownTraces:
        """Finds the file's trashed images with their versions, and its deleted copies while their events last."""

    async def bearing_marks(self, mark_ids: Sequence[UUID], limit: int) -> list[UUID]:
        """Returns the image of each rendition with one of these watermarks, up to `limit`. It leaves out the trash."""

    async def take_due_deletions(self, limit: int, hold: timedelta) -> list[Deletion]:
        """Returns the deletions that have been due for longest, up to `limit`, and makes them due again after `hold`.

        Concurrent calls get different deletions.
        """

    async def remove(self, deletion_id: UUID) -> None:
        """Forgets a finished deletion, and the deleted image with that id, if there is one."""

    async def check(self) -> None: ...

    async def oldest_snapshot(self) -> OpenSnapshot | None:
        """Returns the session that delays events, or else holds the oldest row versions.

        None if there is none, or no server.
        """
