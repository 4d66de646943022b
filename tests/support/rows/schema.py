"""Describes a migrated PostgreSQL database as SQL, for migrations/schema.sql.

`scripts/schema` runs this.

It reads the catalogs, because the output of pg_dump differs between versions.
"""

import asyncio
from pathlib import Path

import asyncpg

from common.adapters.sql.schema.migrate import head_revision, upgrade
from common.config.settings import Settings
from tests.support.servers.databases import postgres_database

SCHEMA_FILE = Path(__file__).parents[3] / "migrations" / "schema.sql"
HEADER = """\
-- The PostgreSQL schema at revision {revision}, for reading. scripts/schema writes this file from migrations/versions/.
-- common/adapters/sql/images/tables.py explains the columns."""

_TABLES = """
    SELECT oid, relname, reloptions FROM pg_class
    WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND relname <> 'alembic_version' ORDER BY relname"""
_COLUMNS = """
    SELECT concat_ws(
        ' ', attname, format_type(atttypid, atttypmod),
        (SELECT 'COLLATE ' || quote_ident(collname) FROM pg_collation WHERE oid = attcollation \
AND collname <> 'default'),
        'DEFAULT ' || pg_get_expr(adbin, adrelid, true), CASE WHEN attnotnull THEN 'NOT NULL' END
    )
    FROM pg_attribute LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
    WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""
_CONSTRAINTS = """
    SELECT 'CONSTRAINT ' || conname || ' ' || pg_get_constraintdef(oid, true) FROM pg_constraint
    WHERE conrelid = $1 AND contype IN ('p', 'u', 'f', 'c') ORDER BY conname"""
_INDEXES = """
    SELECT relname, pg_get_indexdef(indexrelid, 0, true) FROM pg_index JOIN pg_class ON oid = indexrelid
    WHERE indrelid = $1 AND indexrelid NOT IN (SELECT conindid FROM pg_constraint) ORDER BY relname"""
_FUNCTIONS = """
    SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace
    AND oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e') ORDER BY proname"""
_TRIGGERS = "SELECT pg_get_triggerdef(oid, true) FROM pg_trigger WHERE NOT tgisinternal ORDER BY tgname"


async def schema_of(url: str) -> str:
    connection = await asyncpg.connect(url)
    try:
        parts = [HEADER.format(revision=head_revision())]
        for table in await connection.fetch(_TABLES):
            parts += await _table(connection, *table)
        parts += [f"{row[0].strip()};" for query in (_FUNCTIONS, _TRIGGERS) for row in await connection.fetch(query)]
    finally:
        await connection.close()
    return "".join(f"{line.rstrip()}\n" for line in "\n\n".join(parts).splitlines())


async def _table(connection: asyncpg.Connection, oid: int, name: str, options: list[str] | None) -> list[str]:
    lines = ",\n".join(
        [f"    {row[0]}" for query in (_COLUMNS, _CONSTRAINTS) for row in await connection.fetch(query, oid)]
    )
    storage = f" WITH ({', '.join(sorted(options))})" if options else ""
    parts = [f"CREATE TABLE {name} (\n{lines}\n){storage};"]
    return parts + [f"{definition};" for _, definition in await connection.fetch(_INDEXES, oid)]


async def _of_new_database() -> str:
    async with postgres_database(Settings().postgres_url.get_secret_value()) as url:
        await asyncio.to_thread(upgrade, url)
        return await schema_of(url)


if __name__ == "__main__":
    SCHEMA_FILE.write_text(asyncio.run(_of_new_database()))
