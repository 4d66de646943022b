"""Inserts sources' new copies with their first sizes. Copies that arrive during one transaction share the next."""

import asyncio
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property
from typing import Any
from uuid import UUID

from sqlalchemy import bindparam, case, delete, update

from common.adapters.sql.conversions import completed_stand_in
from common.adapters.sql.database import Database
from common.adapters.sql.image_rows import inserting, new_rows
from common.adapters.sql.keys import LOCKING_KEYS, this_moment
from common.adapters.sql.prepared import PreparedStatement, Steps
from common.adapters.sql.rows import IMAGES
from common.adapters.sql.transitions import JOB_ID
from common.domain.image import Image
from common.domain.job import Job, jobs_of
from common.domain.rendition import ImageStatus
from common.domain.sentinels import empty_result_key
from common.errors import Unavailable

_C = IMAGES.c
BATCH_COPIES = 32
_COMPLETING = ("status", "due_at", "result_key")


@dataclass(frozen=True, slots=True)
class _Waiting:
    image: Image
    size: Job | None
    due_in: timedelta
    is_added: asyncio.Future[bool]


class CopyBatch:
    def __init__(self, database: Database) -> None:
        self._db = database
        self._waiting: list[_Waiting] = []
        self._writing: asyncio.Task[None] | None = None
        completing = update(IMAGES).where(_C.id == JOB_ID, ~_C.deleted).values(status=ImageStatus.COMPLETED, due_at=None)
        self._completing = database.prepared(completing.returning(_C.id))
        self._locking = database.prepared(LOCKING_KEYS)
        self._removing = database.prepared(delete(IMAGES).where(_C.id == JOB_ID))
        database.before_close(self._close)

    async def add(self, image: Image, size: Job | None, due_in: timedelta) -> bool:
        waiting = _Waiting(image, size, due_in, asyncio.get_running_loop().create_future())
        self._waiting.append(waiting)
        if self._writing is None or self._writing.done():
            self._writing = asyncio.create_task(self._write_all())
        return await waiting.is_added

    async def _close(self) -> None:
        if self._writing is not None:
            await asyncio.wait([self._writing])

    async def _write_all(self) -> None:
        while waiting := [each for each in self._waiting if not each.is_added.cancelled()]:
            batch, self._waiting = waiting[:BATCH_COPIES], waiting[BATCH_COPIES:]
            try:
                added = await self._insert(batch)
            except Exception as error:  # noqa: BLE001 - the callers get it
                if isinstance(error, Unavailable):  # otherwise each batch would wait for the timeouts of all before it
                    batch, self._waiting = batch + self._waiting, []
                for each in batch:
                    if not each.is_added.done():
                        each.is_added.set_exception(error)
            else:
                for each in batch:
                    if not each.is_added.done():
                        each.is_added.set_result(each.image.id in added)
        self._waiting.clear()

    async def _insert(self, batch: list[_Waiting]) -> set[UUID]:
        """Returns the ids of the copies whose keys were free."""
        rows = [row for each in batch for row in self._rows(each)]
        names = [f"{each.image.owner} {each.image.key or ''}" for each in batch]
        results = [{"of_image": each.image.id, "result_key": empty_result_key(each.image.id)} for each in batch]

        def script() -> Steps[set[UUID]]:
            if self._db.is_postgres:  # SQLite has one writer at a time
                yield self._locking, {"of_names": names}
            yield self._inserting, rows
            # A statement of its own, because only a change of the status writes the event.
            added = {row["id"] for row in (yield self._completing, results)}
            if orphans := [{"of_image": each.size.id} for each in batch if each.size and each.image.id not in added]:
                yield self._removing, orphans
            return added

        return await self._db.run(script, durable=False)

    def _rows(self, waiting: _Waiting) -> list[dict[str, Any]]:
        """All rows have the same parameters, so that one statement takes them."""
        image, size = waiting.image, waiting.size
        result = {name: value for name, value in completed_stand_in(image).items() if name not in _COMPLETING}
        first = new_rows(self._db, jobs_of(image), waiting.due_in, ())[0] | result
        first |= {"has_more": size is not None, "is_size": False}
        if size is None:
            return [first]
        queued = {"status": ImageStatus.QUEUED, "is_size": True}
        return [first, dict.fromkeys(result) | new_rows(self._db, [size], waiting.due_in, ())[0] | queued]

    @cached_property
    def _inserting(self) -> PreparedStatement:
        is_size = bindparam("is_size", type_=_C.has_more.type)
        times = {"accepted_at": case((~is_size, this_moment(self._db))), "queued_at": case((is_size, self._db.current_time()))}
        return self._db.prepared(inserting(self._db).values(times).on_conflict_do_nothing())
