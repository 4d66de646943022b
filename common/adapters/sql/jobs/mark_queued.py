"""Marks new images as queued.

While uploads keep coming, one commit serves many of them.
"""

import asyncio
from contextlib import suppress
from datetime import timedelta
from functools import cached_property
from itertools import islice
from uuid import UUID

from sqlalchemy import ARRAY, any_, bindparam, select, update

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import PreparedStatement
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.index_order import unindexed
from common.adapters.sql.jobs.states import is_in, is_one_of, queued_columns
from common.domain.images.rendition import AskedBy
from common.domain.jobs.job import JobState
from common.errors import Unavailable

_C = RENDITIONS.c
BATCH_SECONDS = 0.1
BATCH_IMAGES = 1000


class PublishedBatch:
    def __init__(self, database: Database) -> None:
        self._db = database
        # The images that are still to be marked, and when they are due.
        self._batch: dict[UUID, timedelta] = {}
        self._batching: asyncio.Task[None] | None = None
        self._marking = asyncio.Lock()
        database.before_close(self._close)

    def __contains__(self, image_id: UUID) -> bool:
        return image_id in self._batch

    async def add(self, image_id: UUID, due_in: timedelta) -> None:
        if self._batching is not None and not self._batching.done():
            self._batch[image_id] = due_in
            return
        self._batching = asyncio.create_task(self._mark_batches())
        await self._mark([image_id], due_in)

    async def _close(self) -> None:
        if self._batching is not None and self._batching.cancel():
            await asyncio.wait([self._batching])
            await self.flush()

    async def _mark_batches(self) -> None:
        """Ends after BATCH_SECONDS without an upload."""
        await asyncio.sleep(BATCH_SECONDS)
        while self._batch:
            await self.flush()
            await asyncio.sleep(BATCH_SECONDS)

    async def flush(self) -> None:
        """Reads call this first, so that a client sees its upload as `queued` at once."""
        if not self._batch:
            return
        async with self._marking:
            if image_ids := list(islice(self._batch, BATCH_IMAGES)):
                with suppress(Unavailable):  # the dispatcher sends their messages again
                    await self._mark(image_ids, min(self._batch.values()))
                for image_id in image_ids:
                    self._batch.pop(image_id, None)

    async def _mark(self, image_ids: list[UUID], due_in: timedelta) -> None:
        await self._db.rows(self._marking_published, {"of_images": image_ids, "due_in": self._db.due_in(due_in)})

    @cached_property
    def _marking_published(self) -> PreparedStatement:
        if self._db.is_postgres:
            array = bindparam("of_images", type_=ARRAY(_C.id.type))
            of_images = _C.image_id == any_(array)
        else:
            ids = bindparam("of_images", type_=_C.id.type, expanding=True)
            of_images = _C.image_id.in_(ids)
        is_new = unindexed(is_in(JobState.NEW)) & (_C.asked_by == AskedBy.UPLOAD)
        # A locked row is usually being claimed. If not, the dispatcher finds it.
        new = select(_C.id).where(of_images, is_new).with_for_update(skip_locked=True).cte("new")
        queued = queued_columns(self._db, self._db.due())
        return self._db.prepared(update(RENDITIONS).where(is_one_of(self._db, select(new.c.id))).values(queued))
