"""Finds out whether PostgreSQL's rules for text have changed since the indexes were built."""

from sqlalchemy import text

from common.adapters.sql.connections.database import Database
from common.adapters.sql.schema.database_id import has_left_its_place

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
# Trigrams follow the database's locale provider since PostgreSQL 18, and always followed libc before.
_SEARCH_INDEX_WITHOUT_LIBC = text("""
SELECT format('%s.image_trigrams', relnamespace::regnamespace) FROM pg_class, pg_database
WHERE pg_class.oid = to_regclass('image_trigrams') AND datname = current_database()
    AND to_jsonb(pg_database) ->> 'datlocprovider' <> 'c'""").columns()


async def doubtful_search_index(db: Database) -> str | None:
    """`pg_upgrade` keeps an index as it is. Its only trace is that the database has moved, as after a restored dump."""
    if not db.is_postgres:
        return None
    name: str | None = (await db.scan(_SEARCH_INDEX_WITHOUT_LIBC)).scalar()
    return name if name and await has_left_its_place(db) else None


async def databases_with_changed_collation(db: Database) -> list[str]:
    if not db.is_postgres or not (await db.scan(_IS_RECORDED)).scalar_one():
        return []
    name: str | None = (await db.scan(_CHANGED)).scalar()
    return [name, *(await db.scan(_CHANGED_OTHERS)).scalars()] if name else []
