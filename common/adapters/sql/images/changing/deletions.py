"""The rows of `deletions`: each says which objects are still to be removed, and when to try that."""

from collections.abc import Iterable
from dataclasses import asdict, fields
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from sqlalchemy import ColumnElement, Insert, Integer, any_, bindparam, delete, func, insert, select, update

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Steps
from common.adapters.sql.images.tables import DELETIONS, IMAGES
from common.adapters.sql.index_order import InIndexOrder
from common.adapters.sql.jobs.scheduler import ONE
from common.domain.images.deletion import Deletion

_D = DELETIONS.c
_ID = bindparam("of_deletion", type_=_D.id.type)
_OLDEST_FIRST = select(_D.id).select_from(InIndexOrder(DELETIONS)).order_by(_D.due_at, _D.id)
_REMOVING = delete(DELETIONS).where(_D.id == _ID)
_REMOVING_IMAGE = delete(IMAGES).where(IMAGES.c.id == _ID, IMAGES.c.deleted)


def inserting_deletions(db: Database) -> Insert:
    """Returns the statement whose parameters `deletion_rows` gives."""
    return insert(DELETIONS).inline().values(due_at=db.due())


def deletion_rows(db: Database, deletions: Iterable[Deletion], due_in: timedelta) -> list[dict[str, Any]]:
    return [asdict(each) | {"due_in": db.due_in(due_in)} for each in deletions]


def earliest_deletion() -> ColumnElement[datetime]:
    """Returns the time from which `take_due` finds a deletion."""
    return _OLDEST_FIRST.with_only_columns(_D.due_at).limit(ONE).scalar_subquery()


class PendingDeletions:
    def __init__(self, db: Database) -> None:
        self._db = db
        # A CTE, because PostgreSQL may execute a subquery more than once, and lock other rows each time.
        due = (
            _OLDEST_FIRST.where(_D.due_at <= db.current_time())
            .limit(bindparam("at_most", type_=Integer))
            .with_for_update(skip_locked=True)
            .cte("due")
        )
        # With IN, PostgreSQL may join the ids with the whole table.
        due_ids = select(due.c.id).scalar_subquery()
        is_taken = _D.id == any_(func.array(due_ids)) if db.is_postgres else _D.id.in_(due_ids)
        self._taking = db.prepared(update(DELETIONS).where(is_taken).values(due_at=db.due()).returning(DELETIONS))
        self._removing_image = db.prepared(_REMOVING_IMAGE)
        self._removing = db.prepared(_REMOVING.add_cte(_REMOVING_IMAGE.cte("image")) if db.is_postgres else _REMOVING)

    async def take_due(self, limit: int, hold: timedelta) -> list[Deletion]:
        rows = await self._db.rows(self._taking, {"at_most": limit, "due_in": self._db.due_in(hold)})
        return sorted(map(_to_deletion, rows), key=lambda deletion: deletion.id)

    async def remove(self, deletion_id: UUID) -> None:
        parameters = {"of_deletion": deletion_id}
        if self._db.is_postgres:
            await self._db.rows(self._removing, parameters)
            return

        # SQLite's CTEs can't write.
        def script() -> Steps[None]:
            yield self._removing_image, parameters
            yield self._removing, parameters

        await self._db.run(script)


def _to_deletion(row: Row) -> Deletion:
    return Deletion(**{field.name: row[field.name] for field in fields(Deletion)})
