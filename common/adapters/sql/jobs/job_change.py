"""Executes an UPDATE of `renditions`, and returns the jobs that it has changed.

It locks no image. On PostgreSQL, it is one statement, whose RETURNING looks up the image. If it waits for a lock, it
returns the rendition from after the wait, but the image from before. So whoever changes an image also writes the new
version into its jobs, and a job that has another version than the image beside it gets only the file's facts.

SQLite can't return a subquery's whole row, so it reads each job with a second statement of the same transaction.
"""

from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Update, case, func
from sqlalchemy.ext.asyncio import AsyncConnection

from common.adapters.sql.columns import Row
from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.prepared import Parameters, Steps
from common.adapters.sql.images.conversions import to_job
from common.adapters.sql.images.joins import LONG_COLUMNS, has_others, image_half, of_image
from common.adapters.sql.images.rows import selecting_job
from common.adapters.sql.images.tables import IMAGES, IS_FIRST, RENDITIONS
from common.domain.jobs.job import Job

_OF_IMAGE: dict[str, ColumnElement[Any]] = {
    **{name: case((IS_FIRST, column)) if name in LONG_COLUMNS else column for name, column in IMAGES.c.items()},
    "has_others": has_others(),
}
# A tuple, because a subquery in RETURNING has one column. A SELECT around the UPDATE would pass for a read.
_IMAGE_AS_TUPLE = of_image(func.row(*_OF_IMAGE.values())).label("image")


class ChangedJob(NamedTuple):
    """A job, with the rows of its rendition and its image. On PostgreSQL, `row` has all that the UPDATE returns."""

    job: Job
    row: Row
    image_row: Row


class JobChange:
    """A change that runs for every image, so its statements are built once."""

    def __init__(self, db: Database, change: Update) -> None:
        self._db = db
        self._changing = db.prepared(_returning_jobs(db, change))
        self._selecting = db.prepared(selecting_job(is_postgres=False))

    async def run(self, parameters: Parameters) -> list[ChangedJob]:
        if self._db.is_postgres:
            return [_with_own_image(row) for row in await self._db.rows(self._changing, parameters)]
        return await self._db.run(lambda: self.steps(parameters))

    async def jobs(self, parameters: Parameters) -> list[Job]:
        """Returns the changed jobs in the order of their ids."""
        return _by_id(await self.run(parameters))

    def steps(self, parameters: Parameters) -> Steps[list[ChangedJob]]:
        """For a script on SQLite."""
        changed = []
        for row in (yield self._changing, parameters):
            [joined] = yield self._selecting, {"job_id": row["id"]}
            changed.append(_changed_job(joined, image_half(joined)))
        return changed


async def change_jobs(db: Database, change: Update) -> list[Job]:
    """Executes a rarer change as a transaction of its own, and returns the jobs in the order of their ids."""
    if db.is_postgres:
        rows = await db.execute(_returning_jobs(db, change))
        return _by_id([_with_own_image(row) for row in rows.mappings()])
    async with db.transaction() as connection:
        return await change_jobs_in(db, connection, change)


async def change_job(db: Database, change: Update) -> Job | None:
    """Does the same for a change of at most one job."""
    changed = await change_jobs(db, change)
    return changed[0] if changed else None


async def change_jobs_in(db: Database, connection: AsyncConnection, change: Update) -> list[Job]:
    """Does what `change_jobs` does, in the connection's transaction."""
    rows = (await connection.execute(_returning_jobs(db, change))).mappings().all()
    if db.is_postgres:
        return _by_id([_with_own_image(row) for row in rows])
    changed = []
    for row in rows:
        found = await connection.execute(selecting_job(is_postgres=False), {"job_id": row["id"]})
        joined = found.mappings().one()
        changed.append(_changed_job(joined, image_half(joined)))
    return _by_id(changed)


def _returning_jobs(db: Database, change: Update) -> Update:
    return change.returning(RENDITIONS, _IMAGE_AS_TUPLE) if db.is_postgres else change.returning(RENDITIONS.c.id)


def _with_own_image(row: Row) -> ChangedJob:
    return _changed_job(row, dict(zip(_OF_IMAGE, row["image"], strict=True)))


def _changed_job(row: Row, image_row: Row) -> ChangedJob:
    is_outdated = row["image_version"] != image_row["version"]
    job = to_job(row, image_row, has_others=image_row["has_others"], is_outdated=is_outdated)
    return ChangedJob(job, row, image_row)


def _by_id(changed: list[ChangedJob]) -> list[Job]:
    return sorted((each.job for each in changed), key=lambda job: job.id)
