"""Adds a source's further size to an image in the usual case, with few statements and without waiting for the disk."""

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import Integer, Text, bindparam, func, insert, or_, select, update

from common.adapters.earlier_releases import NEEDS_NEWER_WORKER, real_processing
from common.adapters.sql.database import Database
from common.adapters.sql.image_rows import new_rows
from common.adapters.sql.prepared import PreparedStatement, Steps
from common.adapters.sql.rows import IMAGES
from common.adapters.sql.transitions import JOB_ID
from common.adapters.sql.turns import OF_ACCOUNT, new_turn
from common.domain.image import NO_PROCESSING
from common.domain.job import Job

_C = IMAGES.c
_PROCESSING = bindparam("of_processing", type_=Text)
HAS_PROCESSING = _C.processing.in_([_PROCESSING, _PROCESSING + NEEDS_NEWER_WORKER])
# An earlier gateway doesn't find a row that needs a newer worker, and may add a second one.
IS_THE_RENDITION = or_((_C.id == JOB_ID) & _C.upload_id.is_(None), _C.upload_id == JOB_ID) & HAS_PROCESSING & ~_C.deleted


class SizeAdder:
    def __init__(self, database: Database) -> None:
        self._db = database
        first = select(_C.filename, _C.processing, _C.has_more).where(_C.id == JOB_ID, _C.upload_id.is_(None), ~_C.deleted)
        self._locking = database.prepared(first.where(_C.trashed_at.is_(None)).with_for_update())
        self._marking = database.prepared(update(IMAGES).where(_C.id == JOB_ID).values(has_more=True, version=_C.version + 1))
        self._inserting: PreparedStatement | None = None

    async def add(self, new: Job, due_in: timedelta, max_renditions: int, marks: Collection[UUID]) -> Job | None:
        """Returns the stored job. Returns None and changes nothing if the image is gone, trashed or full, or has that rendition."""
        row = new_rows(self._db, [new], due_in, marks)[0]
        values = {f"new_{name}" if name in _C else name: value for name, value in row.items()}
        inserting = self._inserting = self._inserting or self._inserting_if_new([name for name in row if name in _C])
        image = {"of_image": new.image_id}

        def script() -> Steps[Job | None]:
            # A statement of its own, so that the next one sees what the lock's previous holder has added.
            if not (locked := (yield self._locking, image)):
                return None
            first = locked[0]
            max_further = max_renditions - (real_processing(first["processing"]) != NO_PROCESSING)
            given = {"new_filename": first["filename"], "of_processing": new.processing, "max_further": max_further}
            if not (yield inserting, values | image | given):
                return None
            if not first["has_more"]:
                yield self._marking, image
            return replace(new, filename=first["filename"])

        return await self._db.run(script, durable=False)

    def _inserting_if_new(self, names: list[str]) -> PreparedStatement:
        columns: dict[str, Any] = {name: bindparam(f"new_{name}", type_=_C[name].type) for name in names}
        turn = new_turn(OF_ACCOUNT, bindparam("turn_cost", type_=_C.cost.type), is_postgres=self._db.is_postgres)
        columns |= {"due_at": self._db.due(), "turn": turn}
        further = select(func.count()).where(_C.upload_id == JOB_ID).scalar_subquery()
        is_new = ~select(_C.id).where(IS_THE_RENDITION).exists()
        row = select(*columns.values()).where(is_new, further < bindparam("max_further", type_=Integer))
        return self._db.prepared(insert(IMAGES).from_select(list(columns), row).returning(_C.id))
