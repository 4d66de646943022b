"""Finds out whether PostgreSQL's library for sorting text has changed since the indexes were built."""

from sqlalchemy import text

from common.adapters.sql.connections.database import Database

# PostgreSQL records a database's collation version since version 15.
_IS_RECORDED = text("SELECT current_setting('server_version_num')::int >= 150000").columns()
_CHANGED = text(
    "SELECT quote_ident(datname) FROM pg_database "
    "WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid)"
).columns()


async def database_with_changed_collation(db: Database) -> str | None:
    if not db.is_postgres or not (await db.scan(_IS_RECORDED)).scalar_one():
        return None
    name: str | None = (await db.scan(_CHANGED)).scalar()
    return name
