"""The rate of `renditions update` beside a plain backlog's, and its memory.

The results are in colour, so they take longer than the gray ones of bench/distance.py.
"""

import asyncio
import hashlib
import tempfile
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import ColumnElement, func, select, update

from bench import processes
from bench.results import show, write_results
from bench.running import Running, running
from bench.services import FAR_MS
from bench.size.backlog import Observer, filled, store_and_publish
from bench.waiting_jobs import WaitingJobs
from common.adapters.sql.images.tables import IMAGES, RENDITIONS
from common.adapters.sql.jobs.states import NO_JOB
from tests.support.files.pictures import jpeg, photo
from tests.support.polling import wait_until
from tests.support.running.stack import Process

SIZES = [1_000]
PHOTOS = 300
QUICK_PHOTOS = 10
WIDTH = 1920
HEIGHT = 1280
OLD = "resize:800"
NEW = "resize:801"
TIMEOUT_SECONDS = 900
_C = RENDITIONS.c


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    console = Console(width=140)
    counts = sorted(sizes or SIZES)
    titles = "images", "plain backlog, a second", "`update`, a second", "ratio", "the command's peak RSS, MB"
    table = Table("services", *(Column(title, justify="right") for title in titles))
    rows: list[dict[str, Any]] = []
    for distance, count in [("far", counts[0]), *(("near", count) for count in counts)]:
        delays = FAR_MS if distance == "far" else None
        with (
            tempfile.TemporaryDirectory(prefix="bench-") as folder,
            running(
                Path(folder), gateways=0, workers=0, delays_ms=delays, api_keys_only=True, worker_processes=1
            ) as system,
        ):
            plain, updated, rss_mb = _measure(system, WaitingJobs(count, QUICK_PHOTOS if quick else PHOTOS))
        rows.append({"services": distance, "images": count, "plain": plain, "ratio": updated / plain, "rss_mb": rss_mb})
        console.print(rows[-1])
        table.add_row(
            distance, f"{count:,}", f"{plain:.1f}", f"{updated:.1f}", f"{updated / plain:.2f}", f"{rss_mb:.0f}"
        )
    show(console, out, "update", [table])
    console.print(f"Written: {write_results(out, 'update', rows, x='images', y='ratio', by='services')}")


def _measure(system: Running, jobs: WaitingJobs) -> tuple[float, float, float]:
    """Renders the first images as a backlog, and then updates them.

    The other rows have the new steps already.
    """
    picture = jpeg(photo(WIDTH, HEIGHT))
    last = jobs.job_id(jobs.resized)
    file = {"width": WIDTH, "height": HEIGHT, "size_bytes": len(picture), "sha256": hashlib.sha256(picture).hexdigest()}
    result = {f"result_{name}": value for name, value in (file | {"key": "none", "content_type": "image/jpeg"}).items()}
    done = {"outcome": "completed", "completed_at": func.now(), **NO_JOB}
    with filled(system.environment["POSTGRES_URL"], jobs) as database:
        database.execute(update(IMAGES).where(IMAGES.c.id <= last).values(file))
        database.execute(update(RENDITIONS).where(_C.id <= last).values(processing=OLD))
        database.execute(update(RENDITIONS).where(_C.id > last).values(processing=NEW, **done, **result))
        asyncio.run(store_and_publish(system.settings, jobs, 1, jobs.resized, picture))
        system.start_worker()
        for number in range(jobs.resized, 0, -1):
            database.wait_for(jobs.job_id(number), "completed")
        plain = _rate(database, _C.completed_at, jobs)
        rss_mb = _update(system)
        return plain, _rate(database, _C.remade_at, jobs), rss_mb


def _update(system: Running) -> float:
    """Runs the command, and returns its peak memory in MB."""
    command = Process(["renditions", "update", "default", NEW], system.environment, system.folder / "update.log")
    peak = 0

    def has_ended() -> bool:
        nonlocal peak
        peak = max(peak, processes.peak_rss_bytes(command.pid))
        return not command.is_running()

    try:
        wait_until(has_ended, "the command to end", TIMEOUT_SECONDS)
        if command.wait(1):
            raise RuntimeError(f"the command failed:\n{command.log.read_text()[-2000:]}")
    finally:
        command.kill()
    return peak / 1e6


def _rate(database: Observer, ended_at: ColumnElement[Any], jobs: WaitingJobs) -> float:
    """Returns the pictures a second, after a tenth of them have warmed the worker up."""
    times = sorted(database.execute(select(ended_at).where(_C.id <= jobs.job_id(jobs.resized))).scalars())[
        jobs.resized // 10 :
    ]
    return float((len(times) - 1) / (times[-1] - times[0]).total_seconds())
