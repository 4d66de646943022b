"""Upgrades a database to this program's revision, with the package `migrations`.

An upgrade happens completely or not at all. Concurrent upgrades wait for each other, and one of them does it.
Only an upgrade imports alembic, which would take memory and time in every gateway and worker.
"""

import asyncio
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING

from sqlalchemy import Connection, inspect, text

from common.adapters.sql.engine import connected, open_engine
from common.adapters.sql.events import renumber_restored_events
from common.errors import NotMigrated

if TYPE_CHECKING:
    from alembic.config import Config

# How long another upgrade may hold SQLite's lock.
_PATIENCE_SECONDS = 60
# For PostgreSQL's advisory locks: any number that nothing else in the database uses.
_LOCK = 7_240_113


def upgrade(url: str, ca_file: Path | None = None) -> None:
    """Upgrades the database. Raises Unavailable, WrongConfiguration, or NotMigrated if it is of a later version than this
    program."""
    asyncio.run(_upgrade(url, ca_file))


async def _upgrade(url: str, ca_file: Path | None) -> None:
    engine = open_engine(url, 1, _PATIENCE_SECONDS, ca_file)
    try:
        async with connected(engine, None) as connection:
            await connection.run_sync(_upgrade_alone)
    finally:
        await engine.dispose()


def _upgrade_alone(connection: Connection) -> None:
    """Upgrades in one transaction. If it fails, closing the connection undoes it."""
    from alembic import command
    from alembic.util import CommandError

    if connection.dialect.name == "sqlite":
        connection.exec_driver_sql("BEGIN IMMEDIATE")
    else:
        connection.exec_driver_sql("BEGIN")
        connection.exec_driver_sql(f"SELECT pg_advisory_xact_lock({_LOCK})")
    try:
        command.upgrade(config_for(connection), "head")
    except CommandError as error:
        raise NotMigrated(f"The database cannot be migrated: {error}. Is it of a later version than this program?") from error
    if connection.dialect.name == "postgresql":
        renumber_restored_events(connection)
    connection.exec_driver_sql("COMMIT")


def config_for(connection: Connection | None) -> "Config":
    """Returns the configuration for alembic's commands. Those that only read the revisions' files need no connection."""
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
