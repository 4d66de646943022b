"""Inserts sources' new copies.

Copies that arrive during one transaction share the next.
"""

import asyncio
from dataclasses import dataclass
from uuid import UUID

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.adding.new_images import INSERTING_EVENT, completion_event
from common.adapters.sql.images.conversions import new_image_row
from common.adapters.sql.images.locks import LOCKING_KEYS
from common.adapters.sql.images.tables import IMAGES
from common.adapters.sql.sources.findings import locking_purge, parameters_of, recording, this_moment
from common.domain.images.image import Image
from common.domain.sources.fetch import Finding
from common.errors import Unavailable

BATCH_COPIES = 32


@dataclass(frozen=True, slots=True)
class _Waiting:
    image: Image
    is_added: asyncio.Future[bool]


class CopyBatch:
    def __init__(self, database: Database) -> None:
        self._db = database
        self._waiting: list[_Waiting] = []
        self._writing: asyncio.Task[None] | None = None
        self._locking = database.prepared(LOCKING_KEYS)
        self._locking_purge = database.prepared(locking_purge(database))
        self._recording = database.prepared(recording(database))
        inserting = database.insert(IMAGES).values(accepted_at=this_moment(database)).on_conflict_do_nothing()
        self._inserting = database.prepared(inserting.returning(IMAGES.c.id))
        self._inserting_event = database.prepared(INSERTING_EVENT)
        database.before_close(self._close)

    async def add(self, image: Image) -> bool:
        waiting = _Waiting(image, asyncio.get_running_loop().create_future())
        self._waiting.append(waiting)
        if self._writing is None or self._writing.done():
            self._writing = asyncio.create_task(self._write_all())
        return await waiting.is_added

    async def _close(self) -> None:
        if self._writing is not None:
            await asyncio.wait([self._writing])

    async def _write_all(self) -> None:
        while waiting := [each for each in self._waiting if not each.is_added.cancelled()]:
            batch = waiting[:BATCH_COPIES]
            self._waiting = waiting[BATCH_COPIES:]
            try:
                added = await self._insert(batch)
            except Exception as error:  # noqa: BLE001 - the callers get it
                if isinstance(error, Unavailable):  # otherwise each batch would wait for the timeouts of all before it
                    batch = batch + self._waiting
                    self._waiting = []
                for each in batch:
                    if not each.is_added.done():
                        each.is_added.set_exception(error)
            else:
                for each in batch:
                    if not each.is_added.done():
                        each.is_added.set_result(each.image.id in added)
        self._waiting.clear()

    async def _insert(self, batch: list[_Waiting]) -> set[UUID]:
        """Returns the ids of the copies whose findings counted, and whose keys were free."""
        rows = [new_image_row(each.image) for each in batch]
        names = [f"{each.image.owner} {each.image.key or ''}" for each in batch]
        events = [completion_event(each.image) for each in batch]
        findings = [parameters_of(Finding.of_copy(each.image)) for each in batch]

        def script() -> Steps[set[UUID]]:
            if self._db.is_postgres:  # SQLite has one writer at a time
                yield self._locking, {"of_names": names}
                yield (
                    self._locking_purge,
                    [{"of_purge": each} for each in sorted({each["of_purge"] for each in findings})],
                )
            recorded = {(row["key_digest"], row["sha256"]) for row in (yield self._recording, findings)}
            counting = [
                row
                for row, each in zip(rows, findings, strict=True)
                if (each["of_digest"], each["of_sha256"]) in recorded
            ]
            if not counting:
                return set()
            added = {row["id"] for row in (yield self._inserting, counting)}
            if added:
                yield self._inserting_event, [event for event in events if event["image_id"] in added]
            return added

        return await self._db.run(script, durable=False)
