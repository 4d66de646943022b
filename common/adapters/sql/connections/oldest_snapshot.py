"""Finds the session that holds events back, or keeps PostgreSQL from removing old row versions.

Claims have to skip those versions.
"""

from dataclasses import dataclass

from sqlalchemy import text

from common.adapters.sql.columns import first_as
from common.adapters.sql.connections.database import Database

# The age is in transactions, because a restricted role can't see when another role's transaction began.
# A snapshot counts in this database, or in none, as a replica's does. A vacuum's doesn't count.
# An open write counts in any database. It makes all later snapshots look as old as itself, so it goes first.
_OLDEST = text("""
    SELECT pid, usename AS role, coalesce(application_name, '') AS application, age(held) AS age_transactions,
        is_write AND held = pg_snapshot_xmin(pg_current_snapshot())::xid AND (
            SELECT created_at < now() - interval '1 minute' FROM events
            WHERE position >= pg_snapshot_xmin(pg_current_snapshot())::text::bigint ORDER BY position LIMIT 1
        ) IS TRUE AS delays_events
    FROM pg_stat_activity, LATERAL (VALUES (backend_xid, true), (backend_xmin, false)) AS holds (held, is_write)
    WHERE held IS NOT NULL AND (is_write OR datname IS NULL OR datname = current_database())
        AND usename IS NOT NULL AND pid <> pg_backend_pid() AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
    ORDER BY delays_events DESC, age_transactions DESC, is_write DESC LIMIT 1
""")


@dataclass(frozen=True, slots=True)
class OpenSnapshot:
    """A database session with an open snapshot.

    `age_transactions`: how many writing transactions have begun since.
    """

    pid: int
    role: str
    application: str
    age_transactions: int
    delays_events: bool  # an event has waited a minute for its transaction to end


async def oldest_snapshot(db: Database) -> OpenSnapshot | None:
    if not db.is_postgres:
        return None
    return first_as(lambda row: OpenSnapshot(**row), (await db.scan(_OLDEST)).mappings())
