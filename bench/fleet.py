"""How busy many workers stay, and what they cost PostgreSQL.

bench/README.md has the method.
"""

import asyncio
import os
import signal
import tempfile
import time
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import asyncpg
from rich.console import Console
from rich.table import Column, Table

from bench.results import show, write_results
from bench.running import Running, running
from bench.systems import OurSystem
from tests.support.files.pictures import jpeg, photo
from tests.support.servers import wire

SIZES = (1, 4, 16, 40)
BACKLOG_PER_WORKER = 5
IDLE_SECONDS = 6
TIMEOUT_SECONDS = 120
MAX_BATCHES = 12
PLUGIN = """import time
from image_processor_plugin import Integer, Step

class Pause(Step):
    name, description, examples, arguments = "pause", "Sleeps.", ("pause:1",), (Integer("ms", 0, 9000),)

    def draw(self, image, ms):
        time.sleep(ms / 1000)
        return image

class Costly(Pause):
    name, examples, milliseconds_per_megapixel = "costly", ("costly:1",), 39_000
"""
UNFINISHED = "SELECT count(*) FROM renditions WHERE state IS NOT NULL OR failure_code IS NOT NULL"
CONNECTIONS = """SELECT count(*) FROM pg_stat_activity
WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()"""


def run(out: Path, sizes: list[int], render_seconds: float) -> None:
    console = Console(width=140)
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), gateways=0, workers=0, worker_processes=1) as system,
    ):
        system.environment |= install_pause_step(system.folder) | {
            "DEFAULT_PROCESSING": f"pause:{round(1000 * render_seconds)}"
        }
        system.start_gateway()
        rows = asyncio.run(_measure(system, sorted(set(sizes)), render_seconds, console))
    show(console, out, "fleet", [_table(rows, render_seconds)])
    console.print(f"Written: {write_results(out, 'fleet', rows, x='workers', y='busy', by='render_seconds')}")


def install_pause_step(folder: Path) -> dict[str, str]:
    """Writes a plugin with the step `pause:MS`, and returns the environment in which programs find it.

    `costly:MS` sleeps too, but the scheduler expects it to take 3 seconds for 320 x 240 pixels.
    """
    (info := folder / "pause-1.dist-info").mkdir()
    (info / "METADATA").write_text("Name: pause\nVersion: 1\n", encoding="utf-8")
    (info / "entry_points.txt").write_text(
        "[image_processor.steps]\npause = pause:Pause\ncostly = pause:Costly\n", encoding="utf-8"
    )
    (folder / "pause.py").write_text(PLUGIN, encoding="utf-8")
    return {"PYTHONPATH": os.pathsep.join(filter(None, [str(folder), os.environ.get("PYTHONPATH")]))}


async def _measure(system: Running, sizes: list[int], render_seconds: float, console: Console) -> list[dict[str, Any]]:
    """Grows one fleet through all sizes.

    Its workers reach PostgreSQL through a proxy that counts their statements.
    """
    url = urlsplit(system.environment["POSTGRES_URL"])
    rows = []
    async with (
        asyncpg.create_pool(url.geturl(), min_size=1, max_size=1) as database,
        wire.counted(url.hostname or "localhost", url.port or 5432, wire.postgres) as proxy,
    ):
        proxied = url._replace(netloc=f"{url.netloc.rpartition('@')[0]}@{proxy.address}", query="sslmode=disable")
        # The pool's size is that of the deployments.
        system.environment |= {"POSTGRES_URL": proxied.geturl(), "POSTGRES_POOL_SIZE": "4"}
        for size in sizes:
            began = time.monotonic()
            while missing := min(size - len(system.workers), 2 * _cores()):
                await asyncio.gather(*(asyncio.to_thread(system.start_worker) for _ in range(missing)))
            console.print(f"Workers: {size}, ready after {time.monotonic() - began:.0f} s")
            async with asyncio.timeout(TIMEOUT_SECONDS):
                await _upload_backlog(system, database)
                row = await _watch_backlog(system, database, render_seconds)
            proxy.calls.clear()
            await asyncio.sleep(IDLE_SECONDS)
            rows.append(row | {"idle_queries_per_second": proxy.calls.total() / IDLE_SECONDS / size})
        for worker in system.workers:
            worker.send(signal.SIGTERM)
        for worker in system.workers:
            await asyncio.to_thread(worker.wait)
    return rows


async def _upload_backlog(system: Running, database: Any) -> None:
    picture = jpeg(photo(64, 48))
    async with OurSystem(system).clients() as clients:
        wanted = BACKLOG_PER_WORKER * len(system.workers)
        # Workers complete images meanwhile, so uploading only what is missing would never fill the backlog.
        for _ in range(MAX_BATCHES):
            await asyncio.gather(*(clients.upload(picture + os.urandom(8)) for _ in range(min(wanted, 64))))
            if await database.fetchval(UNFINISHED) >= 0.8 * wanted:
                return


async def _watch_backlog(system: Running, database: Any, render_seconds: float) -> dict[str, Any]:
    size = len(system.workers)
    connections = 0
    began = time.time()
    cpu_before = sum(OurSystem(system).cpu_seconds().values()) + time.process_time()
    while await database.fetchval(UNFINISHED):
        connections = max(connections, await database.fetchval(CONNECTIONS))
        await asyncio.sleep(0.25)
    cpu_seconds = sum(OurSystem(system).cpu_seconds().values()) + time.process_time() - cpu_before
    ends = [row["updated_at"].timestamp() for row in await database.fetch("SELECT updated_at FROM renditions")]
    return {
        "workers": size,
        "render_seconds": render_seconds,
        "busy": _mean_renders(ends, began, render_seconds) / size,
        "connections": connections,
        "cpu_share": cpu_seconds / (time.time() - began) / _cores(),
    }


def _mean_renders(ends: list[float], began: float, render_seconds: float) -> float:
    """Returns how many renders ran at once on average, from `began` until the last one started."""
    until = max(ends) - render_seconds
    return sum(max(0, min(end, until) - max(end - render_seconds, began)) for end in ends) / (until - began)


def _cores() -> int:
    return len(os.sched_getaffinity(0))


def _table(rows: list[dict[str, Any]], render_seconds: float) -> Table:
    figures = {
        "workers": "{workers}",
        "busy": "{busy:.0%}",
        "connections": "{connections}",
        "an idle worker's queries a second": "{idle_queries_per_second:.1f}",
        "the machine's CPU": "{cpu_share:.0%}",
    }
    title = f"Workers with one process, whose renders sleep for {render_seconds:g} s"
    table = Table(*(Column(name, justify="right") for name in figures), title=title, title_justify="left")
    for row in rows:
        table.add_row(*(figure.format_map(row) for figure in figures.values()))
    return table
