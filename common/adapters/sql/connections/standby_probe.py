"""Finds out whether commits wait for a synchronous standby, and whether it confirms them.

A restricted role can't read the states in pg_stat_replication, and a standby that is cut off stays listed there. So
this commits.
"""

import asyncio
from dataclasses import dataclass
from uuid import uuid4

from sqlalchemy import text

from common.adapters.sql.connections.database import Database

_NAMES = text(
    "SELECT current_setting('synchronous_standby_names') WHERE current_setting('synchronous_commit') NOT IN ('off', "
    "'local')"
)
# Only a transaction that has changed a table waits for the standby.
_WRITES = text("INSERT INTO chores (name, due_at) VALUES (:name, now())"), text("DELETE FROM chores WHERE name = :name")


@dataclass(frozen=True, slots=True, kw_only=True)
class Standby:
    """The standbys that commits wait for, and whether a commit was confirmed.

    `names` has them as the server's configuration does.
    """

    names: str
    confirms: bool


async def probe_standby(db: Database, seconds: float) -> Standby | None:
    if not db.is_postgres or not (names := (await db.scan(_NAMES)).scalar()):
        return None
    row = {"name": f"probe {uuid4()}"}
    try:
        # It ends before the database's own time limit, whose error wouldn't name the standby.
        async with asyncio.timeout(min(seconds, 0.8 * db.time_limit_seconds)), db.transaction() as connection:
            for statement in _WRITES:
                await connection.execute(statement, row)
    except TimeoutError:
        return Standby(names=names, confirms=False)
    return Standby(names=names, confirms=True)
