"""Finds out whether somebody holds SQLite's write lock. Readers don't notice that."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path

from sqlalchemy import text

from common.adapters.sql.connections.database import Database

# Far longer than an ordinary write takes.
WAIT_SECONDS = 1.0


async def is_write_locked(db: Database) -> bool:
    """Whether the lock stays taken for WAIT_SECONDS. PostgreSQL has no such lock."""
    if db.is_postgres:
        return False
    async with db.scanning() as connection:
        path = await connection.scalar(text("SELECT file FROM pragma_database_list WHERE name = 'main'"))
    # A database in memory has no file.
    return bool(path) and await asyncio.to_thread(_is_refused, Path(path))


def _is_refused(path: Path) -> bool:
    """Uses a connection of its own, because this process's writers queue for theirs."""
    address = f"{path.as_uri()}?mode=rw"
    try:
        with closing(sqlite3.connect(address, timeout=WAIT_SECONDS, isolation_level=None, uri=True)) as connection:
            connection.execute("BEGIN IMMEDIATE")
    except sqlite3.Error as error:
        return error.sqlite_errorname.startswith("SQLITE_BUSY")
    return False
