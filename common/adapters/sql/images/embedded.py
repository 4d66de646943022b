"""Stores what images' files say about themselves, and which files wait to be read for that.

locks.py says why a batch takes the images that are free, and then waits for each other one alone.
"""

from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID

from sqlalchemy import ColumnElement, Select, Update, bindparam, case, func, select, text, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.conversions import to_original
from common.adapters.sql.images.embedded_columns import NO_POSITION, embedded_columns
from common.adapters.sql.images.listing.paging import written_out
from common.adapters.sql.images.listing.rare_images import is_among
from common.adapters.sql.images.locks import locking_free
from common.adapters.sql.images.rows import telling_jobs
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.index_order import InIndexOrder
from common.adapters.sql.jobs.states import OF_IMAGE
from common.domain.images.embedded import Embedded, Thoroughness
from common.domain.images.image import Original
from common.formats import Format
from common.ports.store_slots import SlottedStore, changes, reads

_C = IMAGES.c
# The condition of the index `images_read_due`.
_IS_REQUESTED = text("read_due_at IS NOT NULL AND NOT deleted")
_EARLIEST_FIRST = select(_C.id).select_from(InIndexOrder(IMAGES)).where(_IS_REQUESTED).order_by(_C.read_due_at)
_HAS_UNCOUNTED_PAGES = _C.pages.is_(None) & (_C.content_type == Format.TIFF.value) & ~_C.deleted


def _is_read_less_than(thoroughness: ColumnElement[int] | int) -> ColumnElement[bool]:
    return (_C.embedded.is_(None) | (func.coalesce(_C.read_thoroughness, 0) < thoroughness)) & ~_C.deleted


def earliest_reading() -> ColumnElement[datetime]:
    """Returns the time from which `take_due_readings` finds a file."""
    return _EARLIEST_FIRST.with_only_columns(_C.read_due_at).limit(written_out(1)).scalar_subquery()


class EmbeddedStore(SlottedStore):
    """A new image that `needs_reading` is requested from the start. Give each method a few hundred ids at most."""

    def __init__(self, database: Database) -> None:
        self._db = database
        is_improved = _is_read_less_than(bindparam("thoroughness", type_=_C.read_thoroughness.type))
        # The original may have been deleted while it was read.
        position = {
            name: case((_C.original_deleted_at.is_(None), bindparam(f"found_{name}", type_=_C[name].type)))
            for name in NO_POSITION
        }
        recording = update(IMAGES).where(_C.id == OF_IMAGE, is_improved)
        recording = recording.values(version=_C.version + 1, read_due_at=None, **position)
        self._recording = database.prepared(recording.returning(_C.id))
        counting = update(IMAGES).where(_C.id == OF_IMAGE, _C.pages.is_(None), ~_C.deleted)
        counting = counting.values(version=_C.version + 1)
        self._counting = database.prepared(counting.returning(_C.id))
        self._telling_jobs = database.prepared(telling_jobs(database))
        image_ids = bindparam("of_images", type_=_C.id.type, expanding=True)
        self._locking_free = database.prepared(locking_free(select(_C.id).where(_C.id.in_(image_ids))))

    @changes
    async def record_embedded(self, found: Mapping[UUID, Embedded]) -> list[UUID]:
        """Stores the facts of those images that have none yet, or those of a less thorough reading.

        It ends their requests, and returns their ids. It writes no event.
        A power failure may undo it, until a later write commits.
        """
        changed_ids: list[UUID] = []
        if len(found) > 1:
            changed_ids += await self._db.run(partial(self._record_free, found), durable=False)
        for image_id in sorted(found.keys() - changed_ids):
            changed_ids += await self._db.run(partial(self._record, image_id, found[image_id]), durable=False)
        return changed_ids

    @changes
    async def record_pages(self, image_id: UUID, pages: int) -> None:
        """Stores the number of pages of an image that lacks it. It writes no event."""
        await self._db.run(partial(self._record_pages, image_id, pages))

    @changes
    async def request_readings(self, image_ids: Collection[UUID], wanted: Thoroughness) -> None:
        """Asks the workers to read those of the files that lack their pages or the `wanted` reading."""
        is_lacking = _is_read_less_than(wanted.value) | _HAS_UNCOUNTED_PAGES
        requesting = update(IMAGES).where(is_lacking, _C.read_due_at.is_(None))
        requesting = requesting.where(_C.original_deleted_at.is_(None))
        requesting = requesting.values(read_due_at=self._db.current_time()).returning(_C.id)
        free = self._among_free(requesting, select(_C.id).where(_C.id.in_(image_ids)))
        changed_ids = set((await self._db.execute(free)).scalars())
        for image_id in sorted(set(image_ids) - changed_ids):
            await self._db.execute(requesting.where(_C.id == image_id))

    @reads
    async def awaiting_reading(self, image_ids: Collection[UUID]) -> set[UUID]:
        """Returns which of the images still wait to be read."""
        rows = await self._db.execute(select(_C.id, _C.read_due_at).where(_C.id.in_(image_ids), ~_C.deleted))
        return {row.id for row in rows if row.read_due_at}

    @changes
    async def take_due_readings(self, limit: int, hold: timedelta) -> list[Original]:
        """Returns up to `limit` requested files, the earliest first. Nobody else gets them for the time `hold`."""
        due = _EARLIEST_FIRST.where(_C.read_due_at <= self._db.current_time()).limit(written_out(limit))
        holding = update(IMAGES).values(read_due_at=self._db.after(hold)).returning(IMAGES)
        rows = await self._db.execute(self._among_free(holding, due))
        return [to_original(row) for row in rows.mappings()]

    @changes
    async def give_up_reading(self, image_id: UUID) -> None:
        """Ends a request, and leaves the image's facts as they are."""
        await self._db.execute(update(IMAGES).where(_C.id == image_id).values(read_due_at=None))

    def _among_free(self, change: Update, ids: Select[tuple[UUID]]) -> Update:
        return change.where(is_among(locking_free(ids), is_postgres=self._db.is_postgres))

    def _record_free(self, found: Mapping[UUID, Embedded]) -> Steps[list[UUID]]:
        changed_ids: list[UUID] = []
        for row in (yield self._locking_free, {"of_images": list(found)}):
            changed_ids += yield from self._record(row["id"], found[row["id"]])
        return changed_ids

    def _record_pages(self, image_id: UUID, pages: int) -> Steps[None]:
        image = {"of_image": image_id}
        if (yield self._counting, image | {"pages": pages}):
            yield self._telling_jobs, image

    def _record(self, image_id: UUID, embedded: Embedded) -> Steps[list[UUID]]:
        image = {"of_image": image_id}
        columns = embedded_columns(embedded)
        position = {f"found_{name}": columns.pop(name) for name in NO_POSITION}
        if not (yield self._recording, image | columns | position | {"thoroughness": embedded.thoroughness.value}):
            return []
        yield self._telling_jobs, image
        return [image_id]
