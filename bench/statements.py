"""What reading one row costs this process: directly on the driver, through SQLAlchemy, and without prepared statements."""

import asyncio
import time
from collections import defaultdict
from contextlib import AsyncExitStack
from pathlib import Path
from statistics import median
from uuid import uuid4

from rich.console import Console
from rich.table import Table
from sqlalchemy import bindparam, select

from bench.results import show
from bench.services import own_names
from common.adapters.sql.database import Database
from common.adapters.sql.tables import IMAGES
from common.config.settings import load

TURNS, READS = 9, 200
STATEMENT = select(IMAGES).where(IMAGES.c.id == bindparam("wanted"))


def run(out: Path) -> None:
    with own_names(load()) as names:
        seconds = asyncio.run(_measure(names["POSTGRES_URL"]))
    table = Table("a lookup by id", "CPU ms", "ratio")
    for way, each in seconds.items():
        table.add_row(way, f"{each * 1000:.3f}", f"{each / seconds['on the driver']:.2f}")
    show(Console(), out, "statements", [table])


async def _measure(url: str) -> dict[str, float]:
    turns = defaultdict(list)
    async with AsyncExitStack() as stack:
        direct, pooled = Database(url, 1, 30), Database(f"{url}{'&' if '?' in url else '?'}pgbouncer=true", 1, 30)
        stack.push_async_callback(direct.close)
        stack.push_async_callback(pooled.close)
        for _ in range(TURNS):
            turns["on the driver"].append(await _cpu_seconds(direct, on_driver=True))
            turns["through SQLAlchemy"].append(await _cpu_seconds(direct, on_driver=False))
            turns["on the driver, as behind a pooler"].append(await _cpu_seconds(pooled, on_driver=True))
    return {way: median(each) for way, each in turns.items()}


async def _cpu_seconds(database: Database, *, on_driver: bool) -> float:
    """Of one lookup in an empty table, with taking a connection from the pool."""
    prepared, parameters = database.prepared(STATEMENT), {"wanted": uuid4()}
    await database.one_job(prepared, parameters)
    began = time.process_time()
    for _ in range(READS):
        if on_driver:
            await database.one_job(prepared, parameters)
        else:
            (await database.execute(STATEMENT, parameters)).mappings().one_or_none()
    return (time.process_time() - began) / READS
