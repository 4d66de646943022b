"""Loads many images into an empty database, much faster than its triggers and indexes allow."""
# ruff: noqa: S608 - all SQL is put together from constants

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from sqlalchemy.ext.asyncio import AsyncConnection

_TABLES = "('images', 'image_tags', 'image_folders', 'image_texts')"
# For each index and trigger, the statements that remove it and bring it back.
_SLOWING = {
    "postgresql": f"""
        SELECT 'DROP INDEX ' || indexname, indexdef FROM pg_indexes WHERE tablename IN {_TABLES} \
AND indexname !~ '_pkey'
        UNION ALL SELECT concat('ALTER TABLE ', tablename, ' DISABLE TRIGGER USER'),
            concat('ALTER TABLE ', tablename, ' ENABLE TRIGGER USER')
        FROM pg_tables WHERE tablename IN {_TABLES}
        UNION ALL SELECT concat('ALTER TABLE ', conrelid::regclass, ' DROP CONSTRAINT ', conname),
            concat('ALTER TABLE ', conrelid::regclass, ' ADD ', pg_get_constraintdef(oid))
        FROM pg_constraint WHERE contype = 'p' AND conrelid::regclass::text IN {_TABLES}""",
    "sqlite": f"""
        SELECT 'DROP ' || type || ' ' || name, sql FROM sqlite_master
        WHERE tbl_name IN {_TABLES} AND type <> 'table' AND sql > '' ORDER BY rowid""",
}
_BEFORE = {
    "postgresql": ["SET maintenance_work_mem = '512MB'", "SET jit = off", "SET statement_timeout = 0"],
    "sqlite": ["PRAGMA journal_mode = OFF", "PRAGMA synchronous = OFF", "PRAGMA mmap_size = 2000000000"],
}
# Like `serve`, this gathers no statistics in SQLite.
_AFTER = {
    "postgresql": ["VACUUM ANALYZE " + _TABLES.strip("()").replace("'", "")],
    "sqlite": ["INSERT INTO image_trigrams (image_trigrams) VALUES ('rebuild')", "PRAGMA journal_mode = WAL"],
}
_TOTALS = """INSERT INTO totals (owner, tag, images, jobs, size_bytes)
    SELECT owner, '', count(*) - count(upload_id), count(*),
        sum(CASE WHEN upload_id IS NULL THEN size_bytes ELSE 0 END + coalesce(result_size_bytes, 0)) \
FROM images GROUP BY owner
    UNION ALL SELECT owner, tag, count(*), 0, 0 FROM image_tags GROUP BY owner, tag"""


@asynccontextmanager
async def bulk_load(database: AsyncConnection) -> AsyncIterator[None]:
    """Builds the indexes and totals afterwards.

    The caller inserts the tags, folders and searched texts that it needs.
    """
    dialect = database.dialect.name
    execute = database.exec_driver_sql
    removing, restoring = zip(*await execute(_SLOWING[dialect]), strict=True)
    for statement in (*_BEFORE[dialect], *removing):
        await execute(statement)
    yield
    for statement in (*restoring, *_AFTER[dialect], _TOTALS):
        await execute(statement)
