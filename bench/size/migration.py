"""How long `migrate` takes from the last revision of 1.x, on both databases."""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import text
from sqlalchemy.ext.asyncio import AsyncConnection

from bench import processes
from bench.results import show, write_rows
from bench.services import own_database
from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import Settings
from tests.support.servers.old_databases import upgrade_to

REVISION = "0054"
IMAGES = 1_000_000
QUICK_IMAGES = 1000
SAMPLE_SECONDS = 0.1

# Completed uploads of 200 owners, with one rendition each. Every tenth has a key and a tag.
_IMAGES = """
WITH RECURSIVE numbers (n) AS (SELECT CAST(1 AS bigint) UNION ALL SELECT n + 1 FROM numbers WHERE n < :count)
INSERT INTO images (
    id, owner, status, filename, content_type, size_bytes, sha256, width, height, frames, processing, priority,
    fence, attempts, outages, version, is_legacy, created_at, updated_at, completed_at, request_id, key, tags,
    result_key, result_content_type, result_size_bytes, result_sha256, result_width, result_height,
    result_color, result_thumbhash
)
SELECT
    {id}, 'owner-' || (n % 200), 'completed', 'IMG_' || n || '.jpg', 'image/jpeg', 2000000, {hash}, 4000, 3000, 1,
    'grayscale', 'normal', 1, 1, 0, 4, false, {now}, {now}, {now}, CAST({id} AS text),
    CASE WHEN n % 10 = 0 THEN 'products/' || n || '.jpg' END, CASE WHEN n % 10 = 0 THEN '["sale"]' END,
    {id} || '/1', 'image/jpeg', 90000, {hash}, 800, 600, '#808080', '1QcSHQRnh493V4dIh4eXh1h4kJUI'
FROM numbers
"""
_VALUES = {
    "postgresql": {
        "id": "CAST(lpad(to_hex(1700000000000 + n), 12, '0') || '70008000000000000000' AS uuid)",
        "hash": "md5(CAST(n AS text)) || md5(CAST(-n AS text))",
        "now": "now()",
    },
    "sqlite": {
        "id": "printf('%012x70008000000000000000', 1700000000000 + n)",
        "hash": "lower(hex(randomblob(32)))",
        "now": "strftime('%Y-%m-%d %H:%M:%f000', 'now')",
    },
}
_BACKENDS = text("SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    console = Console(width=140)
    rows = []
    table = Table("database", *(Column(title, justify="right") for title in ("images", "seconds", "CPU seconds")))
    for count in sizes or [QUICK_IMAGES if quick else IMAGES]:
        for name, database in (("PostgreSQL", own_database(Settings())), ("SQLite", _own_file())):
            with database as url:
                seconds, cpu_seconds = asyncio.run(_measure(url, count))
            table.add_row(name, f"{count:,}", f"{seconds:.1f}", f"{cpu_seconds:.1f}")
            rows.append({"database": name, "images": count, "seconds": seconds, "cpu_seconds": cpu_seconds})
    show(console, out, "migration", [table])
    console.print(f"Written: {write_rows(out, 'migration', rows)}")


@contextmanager
def _own_file() -> Iterator[str]:
    with TemporaryDirectory(prefix="bench-") as folder:
        yield f"sqlite:///{folder}/images.db"


async def _measure(url: str, count: int) -> tuple[float, float]:
    """Returns the seconds of the upgrade, and the CPU seconds of this process and PostgreSQL together."""
    await upgrade_to(url, REVISION)
    await _fill(url, count)

    began_at = time.monotonic()
    cpu_before = time.process_time()
    migrating = asyncio.create_task(asyncio.to_thread(upgrade, url))
    server_seconds = 0.0 if url.startswith("sqlite") else await _postgres_cpu_seconds(url, migrating)
    await migrating
    return time.monotonic() - began_at, time.process_time() - cpu_before + server_seconds


async def _fill(url: str, count: int) -> None:
    async with _connected(url) as connection:
        await connection.execute(text(_IMAGES.format(**_VALUES[connection.dialect.name])), {"count": count})
        if connection.dialect.name == "postgresql":
            await connection.execute(text("VACUUM ANALYZE"))


async def _postgres_cpu_seconds(url: str, migrating: asyncio.Task[None]) -> float:
    """Samples the database's processes until the upgrade ends, because an ended process has no clock."""
    seconds: dict[int, float] = {}
    async with _connected(url) as connection:
        while not migrating.done():
            for pid in await connection.scalars(_BACKENDS):
                seconds[pid] = max(seconds.get(pid, 0), processes.own_cpu_seconds(pid))
            await asyncio.wait([migrating], timeout=SAMPLE_SECONDS)
    return sum(seconds.values())


@asynccontextmanager
async def _connected(url: str) -> AsyncIterator[AsyncConnection]:
    engine = open_engine(url, 1, 60)
    try:
        async with engine.connect() as connection:
            yield connection
    finally:
        await engine.dispose()
