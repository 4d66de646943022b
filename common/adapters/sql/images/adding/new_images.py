"""Inserts a new image with its renditions, unless its file is hidden. On PostgreSQL, that is one statement.

An image that needs no job is completed at once. No trigger reports an INSERT, so this module writes its event.
"""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any

from sqlalchemy import ARRAY, CTE, Boolean, ColumnElement, Insert, Table, bindparam, case, func, insert, select, true
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, PreparedStatement, Steps
from common.adapters.sql.events.tables import EVENTS
from common.adapters.sql.images.conversions import finished_rendition_row, new_image_row, new_rendition_row
from common.adapters.sql.images.hiding.hidden_files import FORBIDDING_ID, file_parameters
from common.adapters.sql.images.rows import inserting_renditions, new_rendition_rows
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.jobs.scheduler import new_turn
from common.adapters.sql.sources.findings import this_moment
from common.domain.events.event import EventType
from common.domain.ids import uuid7
from common.domain.images.image import Image
from common.domain.jobs.job import jobs_of
from common.domain.jobs.turn_cost import turn_costs

_R = RENDITIONS.c
# The columns in which the renditions of one upload differ. Each is one parameter with an array.
_LISTED_COLUMNS = ("id", "processing", "reserved_bytes", "cost")
INSERTING_EVENT = insert(EVENTS).inline()


class ImageInserter:
    def __init__(self, db: Database) -> None:
        self._db = db
        self._statements: dict[bool, PreparedStatement] = {}
        self._inserting_alone: PreparedStatement | None = None
        self._inserting_rendition = db.prepared(inserting_renditions(db))
        self._inserting_event = db.prepared(INSERTING_EVENT)

    async def try_add(self, image: Image, due_in: timedelta) -> bool:
        """Adds the image in a transaction of its own. Returns False if its file is hidden."""
        parameters = all_parameters(self._db, image, due_in)
        inserting = self._inserting(parameters)
        if self._db.is_postgres:
            return bool(await self._db.rows(inserting, parameters))
        further_writes = list(self._further_writes(image, due_in))

        def script() -> Steps[bool]:
            if not (yield inserting, parameters):
                return False
            for write in further_writes:  # noqa: UP028 - an iterator can't receive the rows
                yield write
            return True

        return await self._db.run(script)

    async def try_insert(self, connection: AsyncConnection, image: Image, due_in: timedelta) -> bool:
        """Does the same in the caller's transaction. Only this takes an image without its original."""
        if not image.has_original:
            return await self._try_insert_finished(connection, image)
        parameters = all_parameters(self._db, image, due_in)
        if await self._inserting(parameters).one(connection, parameters) is None:
            return False
        if not self._db.is_postgres:
            for statement, row in self._further_writes(image, due_in):
                await statement.one(connection, row)
        return True

    async def _try_insert_finished(self, connection: AsyncConnection, image: Image) -> bool:
        """Inserts an image whose renditions have their results already, and so no jobs."""
        parameters = _image_parameters(image)
        if self._inserting_alone is None:
            self._inserting_alone = self._db.prepared(_inserting_image(self._db, parameters))
        if await self._inserting_alone.one(connection, parameters) is None:
            return False
        await connection.execute(insert(RENDITIONS), [finished_rendition_row(job) for job in jobs_of(image)])
        await self._inserting_event.one(connection, completion_event(image))
        return True

    def _inserting(self, parameters: Parameters) -> PreparedStatement:
        form = has_jobs(parameters)
        if form not in self._statements:
            build = inserting_all if self._db.is_postgres else _inserting_image
            self._statements[form] = self._db.prepared(build(self._db, parameters))
        return self._statements[form]

    def _further_writes(self, image: Image, due_in: timedelta) -> Iterator[tuple[PreparedStatement, Parameters]]:
        """For SQLite, whose statements write only one table each."""
        jobs = jobs_of(image)
        if not jobs:
            yield self._inserting_event, completion_event(image)
            return
        for row in new_rendition_rows(self._db, jobs, image.own_version, due_in, by_source=image.is_copy):
            yield self._inserting_rendition, row


def completion_event(image: Image) -> dict[str, Any]:
    """Returns the parameters of INSERTING_EVENT for a new image that needs no job."""
    return {
        "id": uuid7(),
        "type": EventType.IMAGE_COMPLETED,
        "image_id": image.id,
        "row_id": image.id,
        "owner": image.owner,
        "created_at": image.created_at,
    }


def all_parameters(db: Database, image: Image, due_in: timedelta) -> dict[str, Any]:
    """Returns the parameters of `inserting_all`. On SQLite, it returns only those of the image's own row."""
    parameters = _image_parameters(image)
    if not db.is_postgres:
        return parameters

    jobs = jobs_of(image)
    if not jobs:
        return parameters | _prefixed(EVENTS, completion_event(image))
    row = new_rendition_row(jobs[0], image.own_version, by_source=image.is_copy)
    row["id"] = [job.id for job in jobs]
    row["processing"] = [job.rendition.processing for job in jobs]
    row["reserved_bytes"] = [job.rendition.expected_bytes for job in jobs]
    row["cost"] = turn_costs(jobs)
    return parameters | _prefixed(RENDITIONS, row) | {"due_in": db.due_in(due_in)}


def _image_parameters(image: Image) -> dict[str, Any]:
    parameters = new_image_row(image) | file_parameters(image, image.replaces)
    parameters["has_key"] = image.key_state.key is not None
    return parameters


def has_jobs(parameters: Parameters) -> bool:
    """Tells the two forms of `inserting_all` apart."""
    return "renditions_id" in parameters


def inserting_all(db: Database, parameters: Parameters, *conditions: ColumnElement[bool]) -> Insert:
    """Returns PostgreSQL's statement. It adds and returns nothing if the file is hidden or a condition is false."""
    image = _inserting_image(db, parameters, *conditions).cte("new_image")
    if has_jobs(parameters):
        return _inserting_renditions(db, image, parameters)
    values = _placeholders(EVENTS, parameters, prefix="events_")
    return insert(EVENTS).from_select(list(values), select(*values.values()).select_from(image)).returning(EVENTS.c.id)


def _inserting_image(db: Database, parameters: Parameters, *conditions: ColumnElement[bool]) -> Insert:
    values = _placeholders(IMAGES, parameters)
    values["accepted_at"] = case((bindparam("has_key", type_=Boolean), this_moment(db)))
    row = select(*values.values()).where(FORBIDDING_ID.is_(None), *conditions)
    return insert(IMAGES).from_select(list(values), row).returning(IMAGES.c.id)


def _inserting_renditions(db: Database, image: CTE, parameters: Parameters) -> Insert:
    arrays = [bindparam(f"renditions_{name}", type_=ARRAY(_R[name].type)) for name in _LISTED_COLUMNS]
    listed = func.unnest(*arrays).table_valued(*_LISTED_COLUMNS).render_derived("listed")
    values = _placeholders(RENDITIONS, parameters, prefix="renditions_") | dict(listed.c.items())
    values["due_at"] = db.due()
    # Only the first gets a turn.
    turn = new_turn(values["account"], listed.c.cost, is_postgres=True)
    values["turn"] = case((listed.c.id == image.c.id, turn))
    rows = select(*values.values()).select_from(image.join(listed, true()))
    return insert(RENDITIONS).from_select(list(values), rows).returning(_R.id)


def _prefixed(table: Table, row: Mapping[str, Any]) -> dict[str, Any]:
    return {f"{table.name}_{name}": value for name, value in row.items()}


def _placeholders(table: Table, parameters: Parameters, prefix: str = "") -> dict[str, ColumnElement[Any]]:
    """Returns a placeholder for each of the table's columns that has a parameter."""
    return {
        name: bindparam(prefix + name, type_=column.type)
        for name, column in table.c.items()
        if prefix + name in parameters
    }
