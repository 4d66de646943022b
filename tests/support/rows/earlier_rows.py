"""Writes rows into a database that is at an earlier revision, where `images` also held the renditions and jobs."""

from datetime import UTC, datetime, timedelta

from sqlalchemy import Uuid, column, inspect, table

from common.adapters.sql.columns import UtcDateTime
from common.adapters.sql.connections.engine import open_engine
from common.domain.ids import uuid7

# The columns that make a row a completed one.
COMPLETED = {"status": "completed", "due_at": None, "fence": 1, "attempts": 1, "result_key": "a/1"}
COMPLETED |= {"result_content_type": "image/jpeg", "result_size_bytes": 50, "result_sha256": "f" * 64}
COMPLETED |= {"result_width": 800, "result_height": 600}
_IDS = {"id", "upload_id", "replaces", "trashed_with"}


def old_row(**changes):
    """Returns the columns of a new upload with one rendition. A further rendition's row also has an `upload_id`."""
    now = datetime.now(UTC)
    row = {"id": uuid7(), "owner": "alice", "filename": "cat.jpg", "content_type": "image/jpeg", "size_bytes": 1234}
    row |= {"sha256": "0" * 64, "width": 1600, "height": 1200, "frames": 1, "request_id": "request-1"}
    row |= {"processing": "resize:800", "priority": "normal", "status": "uploaded", "is_legacy": False}
    row |= {"fence": 0, "attempts": 0, "outages": 0, "version": 1}
    return row | {"created_at": now, "updated_at": now, "due_at": now + timedelta(hours=1)} | changes


def old_table(names):
    return table("images", *(column(name, _type_of(name)) for name in names))


def insert_row(connection, row):
    """Leaves out the columns that the database doesn't have yet."""
    present = {each["name"] for each in inspect(connection).get_columns("images")}
    values = {name: row[name] for name in present if row.get(name) is not None}
    connection.execute(old_table(values).insert(), values)


async def add_old_row(url, **changes):
    """Returns its id."""
    row = old_row(**changes)
    await on(url, lambda connection: insert_row(connection, row))
    return row["id"]


async def on(url, work):
    """Returns `work(connection)`."""
    engine = open_engine(url, 1, 30)
    try:
        async with engine.connect() as connection:
            return await connection.run_sync(work)
    finally:
        await engine.dispose()


def _type_of(name):
    if name in _IDS:
        return Uuid()
    return UtcDateTime() if name.endswith(("_at", "_after")) else None
