"""Finds out whether PostgreSQL's library for sorting text has changed since the indexes were built."""

from sqlalchemy import text

from common.adapters.sql.connections.database import Database

# PostgreSQL records a database's collation version since version 15.
_IS_RECORDED = text("SELECT current_setting('server_version_num')::int >= 150000").columns()
_CHANGED = text(
    "SELECT quote_ident(datname) FROM pg_database "
    "WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid)"
).columns()
# Those with the same outdated version. Asking for another database's actual version fails if its locale is no longer
# installed.
_CHANGED_OTHERS = text(
    "SELECT quote_ident(datname) FROM pg_database WHERE datname <> current_database() AND datallowconn "
    "AND datcollversion = (SELECT datcollversion FROM pg_database WHERE datname = current_database()) ORDER BY datname"
).columns()


async def databases_with_changed_collation(db: Database) -> list[str]:
    if not db.is_postgres or not (await db.scan(_IS_RECORDED)).scalar_one():
        return []
    name: str | None = (await db.scan(_CHANGED)).scalar()
    return [name, *(await db.scan(_CHANGED_OTHERS)).scalars()] if name else []
