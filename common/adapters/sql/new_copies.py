"""Inserts sources' new copies with their first sizes. Copies that arrive during one transaction share the next."""

import asyncio
from dataclasses import dataclass
from datetime import timedelta
from functools import cache, cached_property
from typing import Any
from uuid import UUID

from sqlalchemy import Executable, Text, Update, bindparam, case, delete, update

from common.adapters.sql.database import Database
from common.adapters.sql.image_rows import inserting, new_rows
from common.adapters.sql.keys import lock_keys, this_moment
from common.adapters.sql.rows import IMAGES, completed_stand_in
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
        ids = {f"id_{number}": each.image.id for number, each in enumerate(batch)}
        result_keys = {f"key_{number}": empty_result_key(each.image.id) for number, each in enumerate(batch)}
        async with self._db.transaction(durable=False) as connection:
            await lock_keys(self._db, connection, [(each.image.owner, each.image.key or "") for each in batch])
            await connection.execute(self._inserting, rows)
            # A statement of its own, because only a change of the status writes the event.
            added = set((await connection.execute(_completing(len(batch)), ids | result_keys)).scalars())
            if orphans := [each.size.id for each in batch if each.size and each.image.id not in added]:
                await connection.execute(delete(IMAGES).where(_C.id.in_(orphans)))
        return added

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
    def _inserting(self) -> Executable:
        is_size = bindparam("is_size", type_=_C.has_more.type)
        times = {"accepted_at": case((~is_size, this_moment(self._db))), "queued_at": case((is_size, self._db.current_time()))}
        return inserting(self._db).values(times).on_conflict_do_nothing()


@cache  # building it takes longer than executing it
def _completing(count: int) -> Update:
    ids = [bindparam(f"id_{number}", type_=_C.id.type) for number in range(count)]
    result_key = case(*((_C.id == each, bindparam(f"key_{number}", type_=Text)) for number, each in enumerate(ids)))
    completed = {"status": ImageStatus.COMPLETED, "due_at": None, "result_key": result_key}
    return update(IMAGES).where(_C.id.in_(ids), ~_C.deleted).values(completed).returning(_C.id)
