"""The memory of one server, of a gateway with a worker, and of Celery's, after work for one account.

Each renders one picture at a time, and counts with all its child processes. docs/reference/performance.md has the
method.
"""

import asyncio
import tempfile
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Column, Table

from bench import installed, processes
from bench.results import show, write_results
from bench.running import running
from bench.server import one_server, upload
from bench.systems import OurSystem, System, celery
from tests.support.files.pictures import jpeg, photo

UPLOADS = 12
QUICK_UPLOADS = 2
CELERY = "Celery's gateway and worker"


def run(out: Path, *, quick: bool) -> None:
    console = Console()
    picture = jpeg(photo(1920, 1280))
    count = QUICK_UPLOADS if quick else UPLOADS
    with tempfile.TemporaryDirectory(prefix="bench-") as name, console.status("measuring"):
        with one_server(Path(name), worker_processes=1) as server:
            for _ in range(count):
                upload(server, picture)
            rows = [_row("one server", [server.pid])]
        with running(Path(name), worker_processes=1) as stack:
            rows.append(asyncio.run(_after_work("gateway and worker", OurSystem(stack), picture, count)))
        if installed.CELERY.is_installed:
            with celery(Path(name), 1) as system:
                rows.append(asyncio.run(_after_work(CELERY, system, picture, count)))
        else:
            console.print("celery is not installed; scripts/bench peers installs it", style="dim")
    show(console, out, "memory", [_table(rows, count)])
    console.print(f"Written: {write_results(out, 'memory', rows, x='contender', y='pss_mb', by='picture')}")


async def _after_work(contender: str, system: System, picture: bytes, count: int) -> dict[str, Any]:
    async with system.clients() as clients:
        for _ in range(count):
            await clients.completed(await clients.upload(picture))
    return _row(contender, system.pids())


def _row(contender: str, pids: list[int]) -> dict[str, Any]:
    processes.wait_until_idle(*pids)
    return {
        "picture": "1920x1280",
        "contender": contender,
        "processes": len(processes.tree(*pids)),
        "rss_mb": processes.rss_bytes(*pids) / 1e6,
        "pss_mb": processes.pss_bytes(*pids) / 1e6,
    }


def _table(rows: list[dict[str, Any]], count: int) -> Table:
    columns = (Column(title, justify="right") for title in ("processes", "RSS, MB", "PSS, MB", "PSS ÷ Celery's"))
    table = Table("", *columns, title=f"Memory after {count} uploads", title_justify="left")
    base = next((row["pss_mb"] for row in rows if row["contender"] == CELERY), None)
    for row in rows:
        ratio = f"{row['pss_mb'] / base:.2f}" if base else ""
        table.add_row(row["contender"], str(row["processes"]), f"{row['rss_mb']:.0f}", f"{row['pss_mb']:.0f}", ratio)
    return table
