"""Fills PostgreSQL and SQLite with the same images, for `scale`. Indexes are built afterwards, which is much quicker."""

import asyncio
import sqlite3
import time
from contextlib import closing
from pathlib import Path
from typing import Any

from alembic import command

from common.adapters.sql.engine import open_engine
from common.adapters.sql.migrate import config_for, upgrade

# One image a second of 200 owners: of 1,000, one failed and one waits. Ten, of the first 500, are due, however many there are.
# Of each owner's images, half have a key and the tag `common`. Among those are the tags `sale` (one image in 10) and `rare` (one in
# 400). Among the others are `apart` (one in 100) and tags of their own (one in 10).
# Half of the keys are in a folder of their own in `products/`, except a few in `small/`. The others are in `archive/` up to image
# 400,000, and then in `photos/`, a few of them in its three subfolders.
_IMAGES = """
INSERT INTO images (id, owner, status, filename, content_type, size_bytes, sha256, width, height, processing, priority, fence,
                    attempts, outages, version, result_key, failure_code, created_at, updated_at, due_at, request_id, queued_at,
                    key, tags)
SELECT {id}, 'owner-' || (n % 200), status, 'cat.jpg', 'image/jpeg', 1, {sha256}, 1, 1, '', 'normal', 1, 1, 0, 1,
       CASE WHEN status = 'completed' THEN 'a/1' END, CASE WHEN status = 'failed' THEN 'corrupt-image' END, {time}, {time},
       CASE WHEN status = 'queued' THEN {due} END, '', CASE WHEN status = 'queued' THEN CURRENT_TIMESTAMP END,
       CASE WHEN turn % 2 = 1 THEN NULL WHEN turn % 400 = 4 THEN 'small/' || n || '.jpg'
            WHEN turn % 4 = 0 THEN 'products/' || n || '/front.jpg' WHEN n <= 400000 THEN 'archive/' || n || '.jpg'
            WHEN turn % 1000 = 2 THEN 'photos/' || substr('Aaz', CAST(turn % 3 + 1 AS integer), 1) || '/' || n || '.jpg'
            ELSE 'photos/IMG_' || n || '.jpg' END,
       CASE WHEN turn % 400 = 0 THEN '["common","sale","rare"]' WHEN turn % 10 = 0 THEN '["common","sale"]'
            WHEN turn % 2 = 0 THEN '["common"]' WHEN turn % 100 = 1 THEN '["apart"]'
            WHEN turn % 10 = 3 THEN '["product-' || n || '"]' END
FROM (SELECT n, n / 200 AS turn,
             CASE WHEN n % 1000 = 3 THEN 'failed' WHEN n % 1000 = 7 OR n <= 500 AND n % 50 = 9 THEN 'queued'
             ELSE 'completed' END AS status
      FROM {numbers}) AS numbered
"""
_POSTGRES = _IMAGES.format(
    id="(lpad(to_hex(1700000000000 + n * 1000), 12, '0') || '70008000000000000000')::uuid",
    sha256="rpad(lpad(to_hex(n * 2654435761 % 4294967296), 8, '0'), 64, '0')",
    time="to_timestamp(1700000000 + n)",
    due="now() + CASE WHEN n % 50 = 9 THEN - interval '1 s' ELSE interval '1 h' END",
    numbers="generate_series($1::bigint, $2::bigint) AS n",
)
_SQLITE = _IMAGES.format(
    id="printf('%012x70008000000000000000', 1700000000000 + n * 1000)",
    sha256="printf('%08x%056d', n * 2654435761 % 4294967296, 0)",
    time="datetime(1700000000 + n, 'unixepoch')",
    due="datetime('now', '+1 hour')",
    numbers="(WITH RECURSIVE counted(n) AS (SELECT ? UNION ALL SELECT n + 1 FROM counted WHERE n < ?) SELECT n FROM counted)",
)
_TAGS = "INSERT INTO image_tags (owner, tag, image_id) SELECT owner, value, images.id FROM images, {} WHERE tags IS NOT NULL"


def sha256_of(number: int) -> str:
    return f"{number * 2654435761 % 2**32:08x}".ljust(64, "0")


async def fill_folders(url: str) -> float:
    """Fills `image_folders` as an upgrade does, by running its migration again. Returns how many seconds that takes."""
    engine = open_engine(url, 1, 60)
    try:
        async with engine.connect() as connection:
            await connection.run_sync(lambda plain: command.downgrade(config_for(plain), "0021"))
            began = time.perf_counter()
            await asyncio.to_thread(upgrade, url)
            seconds = time.perf_counter() - began
            if engine.dialect.name == "postgresql":
                await connection.exec_driver_sql("VACUUM image_folders")
    finally:
        await engine.dispose()
    return seconds


async def fill_postgres(connection: Any, there: int, count: int, then: str = "") -> None:
    """Adds images to those that are `there`, up to `count`, without their rows in `image_folders`. `then`: SQL to run on them."""
    indexes = await connection.fetch(
        "SELECT indexname, indexdef FROM pg_indexes WHERE tablename IN ('images', 'image_tags') AND indexname NOT LIKE '%pkey'"
    )
    async with connection.transaction():
        await connection.execute("SET LOCAL maintenance_work_mem = '256MB'; SET LOCAL work_mem = '128MB'; SET LOCAL jit = off")
        await connection.execute(f"DROP INDEX {', '.join(name for name, _ in indexes)}")
        await connection.execute("ALTER TABLE images DISABLE TRIGGER USER; TRUNCATE image_tags")
        await connection.execute(_POSTGRES, there + 1, count)
        if then:
            await connection.execute(then)
        await connection.execute(_TAGS.format("json_array_elements_text(tags::json)"))
        await connection.execute("ALTER TABLE images ENABLE TRIGGER USER")
        for _, definition in indexes:
            await connection.execute(definition)
    await connection.execute("VACUUM ANALYZE images, image_tags")


def fill_sqlite(path: Path, there: int, count: int, then: str = "") -> None:
    """The same. Gathers no statistics, because the embedded mode has none either."""
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        connection.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -262144")
        later = connection.execute(
            "SELECT type, name, sql FROM sqlite_master WHERE tbl_name IN ('images', 'image_tags') AND type <> 'table' AND sql > ''"
        ).fetchall()
        for kind, name, _ in later:
            connection.execute(f"DROP {kind} {name}")
        connection.execute(_SQLITE, (there + 1, count))
        connection.execute(then)
        connection.execute("DELETE FROM image_tags")
        connection.execute(_TAGS.format("json_each(tags)"))
        for *_, definition in later:
            connection.execute(definition)
