"""Upgrades a database to this program's revision, with the package `migrations`.

On PostgreSQL, the last release keeps serving meanwhile, and the next upgrade finishes one that was interrupted: see
migrations/online.py. On SQLite, an upgrade happens completely or not at all. Concurrent upgrades wait for each other.
Only an upgrade imports alembic, which would take memory and time in every gateway and worker.
"""

import asyncio
import secrets
from contextlib import AsyncExitStack
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING

from sqlalchemy import Connection, inspect, text
from sqlalchemy.ext.asyncio import AsyncEngine

from common.adapters.sql.connections.database import Database
from common.adapters.sql.connections.engine import connected, keep_journals_in_files, open_engine
from common.adapters.sql.connections.sqlite_files import temporary_files_beside
from common.adapters.sql.events.moved_events import move_batch
from common.adapters.sql.images.keys.image_keys import finish_replacements
from common.adapters.sql.schema.migration_sessions import exclusive_upgrade, logging_progress, remove_timeouts
from common.errors import NotMigrated

if TYPE_CHECKING:
    from alembic.config import Config

# How long another upgrade may hold SQLite's lock.
_SQLITE_TIMEOUT_SECONDS = 60
# One holds the lock, one runs the revisions, and one reads their progress.
_CONNECTIONS = 3
# The time limit of each call after the revisions.
_CALL_SECONDS = 60


def upgrade(url: str, ca_file: Path | None = None) -> None:
    """Upgrades the database.

    Raises Unavailable, WrongConfiguration, or NotMigrated if it is of a later version than this program.
    """
    asyncio.run(_upgrade(url, ca_file))


async def _upgrade(url: str, ca_file: Path | None) -> None:
    engine = open_engine(url, _CONNECTIONS, _SQLITE_TIMEOUT_SECONDS, ca_file)
    try:
        await (_upgrade_sqlite if engine.dialect.name == "sqlite" else _upgrade_postgres)(engine)
    finally:
        await engine.dispose()

    # No revision can do this, because it takes today's rules for keys, and so today's tables.
    database = Database(url, 1, _CALL_SECONDS, ca_file)
    try:
        await finish_replacements(database)
    finally:
        await database.close()


async def _upgrade_sqlite(engine: AsyncEngine) -> None:
    """If it fails, closing the connection undoes it."""
    async with connected(engine, None) as connection, AsyncExitStack() as cleanup:
        if await connection.run_sync(current_revision) not in (None, head_revision()):
            cleanup.enter_context(temporary_files_beside(Path(str(engine.url.database))))
            await keep_journals_in_files(connection)
        await connection.exec_driver_sql("BEGIN IMMEDIATE")
        await connection.run_sync(_run_revisions)
        # By this random number, `backup` tells the database from an earlier one in the same folder.
        if not await connection.scalar(text("PRAGMA user_version")):
            await connection.exec_driver_sql(f"PRAGMA user_version = {1 + secrets.randbelow(2**31 - 1)}")
        await connection.exec_driver_sql("COMMIT")


async def _upgrade_postgres(engine: AsyncEngine) -> None:
    async with exclusive_upgrade(engine), connected(engine, None) as connection, logging_progress(engine):
        await remove_timeouts(connection)
        await connection.run_sync(_run_revisions)
        is_in_order = False
        while not is_in_order:
            await connection.exec_driver_sql("BEGIN ISOLATION LEVEL READ COMMITTED")
            is_in_order = await move_batch(connection)
            await connection.exec_driver_sql("COMMIT")


def _run_revisions(connection: Connection) -> None:
    from alembic import command
    from alembic.util import CommandError

    config = config_for(connection)
    config.attributes["repairs"] = True  # migrations/env.py then builds a missing search index
    try:
        command.upgrade(config, "head")
    except CommandError as error:
        raise NotMigrated(
            f"The database cannot be migrated: {error}. Is it of a later version than this program?"
        ) from error


def config_for(connection: Connection | None) -> Config:
    """Returns the configuration for alembic's commands.

    Those that only read the revisions' files need no connection.
    """
    from alembic.config import Config

    config = Config()
    config.set_main_option("script_location", str(files("migrations")).replace("%", "%%"))
    config.attributes["connection"] = connection
    return config


def current_revision(connection: Connection) -> str | None:
    """Returns the database's revision, or None if it was never migrated."""
    if not inspect(connection).has_table("alembic_version"):
        return None
    revision: str | None = connection.scalar(text("SELECT version_num FROM alembic_version"))
    return revision


@cache
def head_revision() -> str:
    """The name of each migration's file begins with its revision."""
    numbers = (file.name.partition("_")[0] for file in files("migrations").joinpath("versions").iterdir())
    head = max(filter(str.isdigit, numbers), default=None)
    if head is None:
        raise RuntimeError("migrations/versions is not installed")
    return head
