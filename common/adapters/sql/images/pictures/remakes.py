"""Remakes and removes renditions."""

from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta
from uuid import UUID

from sqlalchemy import delete, select

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.adding.owner_limits import QuotaCheck
from common.adapters.sql.images.conversions import (
    to_jobs,
    to_upload,
)
from common.adapters.sql.images.locks import locking
from common.adapters.sql.images.pictures.edit_writer import EditWriter
from common.adapters.sql.images.tables import IMAGES, RENDITIONS, RETIRED_RESULTS, UPLOAD_FIRST
from common.adapters.sql.jobs.states import JOB_ID, OF_IMAGE
from common.domain.images.image_edit import ImageEdit
from common.domain.images.rendition import Priority
from common.ports.store_slots import SlottedStore, changes, reads, searches

_I = IMAGES.c
_C = RENDITIONS.c
_R = RETIRED_RESULTS.c
# An edit locks these, in this order.
LOCKING_IMAGE = locking(select(IMAGES).where(_I.id == OF_IMAGE, ~_I.deleted))
LOCKING_RENDITIONS = select(RENDITIONS).where(_C.image_id == OF_IMAGE).order_by(*UPLOAD_FIRST).with_for_update()


class RemakeStore(SlottedStore):
    """Stores what image_edit.py and remake.py in common/domain/images decide."""

    def __init__(self, database: Database) -> None:
        db = self._db = database
        self._locking_image = db.prepared(LOCKING_IMAGE)
        self._locking_renditions = db.prepared(LOCKING_RENDITIONS)
        self._writer = EditWriter(db)
        self._quota = QuotaCheck(db)
        self._retired_of = db.prepared(select(_R.key).where(_R.image_id == JOB_ID))

    @changes
    async def edit(
        self,
        image_id: UUID,
        decide: Callable[[ImageEdit], object],
        due_in: timedelta = timedelta(0),
        quota: int | None = None,
    ) -> ImageEdit | None:
        """Locks the image's renditions, lets `decide` change them, and stores them with events and retired results.

        Queued jobs are due after `due_in`, and get turns: of a document, only the first does. A copy stays pinned.
        Returns None if the image is gone.
        A `deleted` rendition counts for no limit, and is due after DELETION_GRACE.
        Raises QuotaExceeded if `more_bytes` would take the owner over `quota`, also among concurrent calls.
        `decide` may run in another thread, and more than once. If it raises an error, nothing changes.
        """

        def script() -> Steps[ImageEdit | Exception | None]:
            image_rows = yield self._locking_image, {"of_image": image_id}
            if not image_rows:
                return None
            rendition_rows = yield self._locking_renditions, {"of_image": image_id}
            edit = to_edit(image_rows[0], rendition_rows, self._db.now())
            try:
                decide(edit)
                if quota is not None and edit.more_bytes > 0:
                    yield from self._quota.steps(edit.upload.owner, edit.more_bytes, quota)
            # raised below, where it isn't taken for a fault of the connection
            except Exception as error:  # noqa: BLE001
                return error
            for write in self._writer.writes(edit, due_in):  # noqa: UP028 - an iterator can't receive the rows
                yield write
            return edit

        if isinstance(outcome := await self._db.run(script), Exception):
            raise outcome
        return outcome

    @searches
    async def retired(self, keys: Collection[str]) -> set[str]:
        """Returns those of a few hundred keys that are retired results."""
        return set((await self._db.scan(select(_R.key).where(_R.key.in_(keys)))).scalars())

    @reads
    async def retired_of(self, image_id: UUID) -> list[str]:
        """Returns the keys of an image's retired results."""
        return [row["key"] for row in await self._db.rows(self._retired_of, {"job_id": image_id})]

    @searches
    async def retired_for(self, age: timedelta, limit: int) -> list[str]:
        """Returns the keys of results that were retired at least so long ago."""
        oldest = select(_R.key).where(_R.retired_at <= self._db.after(-age)).order_by(_R.retired_at).limit(limit)
        return list((await self._db.execute(oldest)).scalars())

    @changes
    async def forget_retired(self, keys: Collection[str]) -> None:
        """Call this after their objects are deleted."""
        await self._db.execute(delete(RETIRED_RESULTS).where(_R.key.in_(keys)))


def to_edit(image_row: Row, rendition_rows: Sequence[Row], now: datetime) -> ImageEdit:
    """Converts the rows of LOCKING_IMAGE and LOCKING_RENDITIONS."""
    upload = to_upload(image_row)
    jobs = to_jobs(upload, rendition_rows)
    return ImageEdit(upload, jobs, Priority(image_row["priority"]), image_row["created_at"], now)
