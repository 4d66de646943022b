"""Images a second and memory with the services near and far, beside Celery.

bench/README.md has the method.
"""

import asyncio
import math
import statistics
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.progress import track
from rich.table import Column, Table

from bench import installed, processes
from bench.results import show, write_results
from bench.running import running
from bench.services import FAR_MS, NEAR_MS
from bench.systems import Clients, OurSystem, System, celery
from tests.support.files.pictures import jpeg, photo

# Far away, an image takes a quarter of a second. So this many clients allow 128 images a second.
IN_FLIGHT = 32
ROUNDS = 3
IMAGES = 96
QUICK_IMAGES = 32
WARM_UP_IMAGES = 10
# A Celery task reads and writes an object, reads and writes its result, and waits for the next message.
CELERY_WAITS_MS = 2 * FAR_MS["minio"] + 2 * FAR_MS["redis"] + FAR_MS["rabbitmq"]
# The contender, the distance, and the number of render processes.
Case = tuple[str, str, int]


def run(out: Path, *, quick: bool, rounds: int | None) -> None:
    console = Console(width=140)
    picture = jpeg(photo(1920, 1280))
    with ExitStack() as stack:
        systems = _start(stack, picture)
        rates: dict[Case, list[float]] = {case: [] for case in systems}
        for _ in track(range(rounds or (1 if quick else ROUNDS)), "near and far", console=console):
            for case, system in systems.items():
                rates[case].append(asyncio.run(_steady_rate(system, picture, QUICK_IMAGES if quick else IMAGES)))
        rows = [_row(case, system, rates) for case, system in systems.items()]
    show(console, out, "distance", [_table(rows)])
    console.print(
        f"Written: {write_results(out, 'distance', rows, x='services', y='images_per_second', by='contender')}"
    )


def _start(stack: ExitStack, picture: bytes) -> dict[Case, System]:
    def folder() -> Path:
        return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))

    systems: dict[Case, System] = {
        ("ours", distance, 1): OurSystem(stack.enter_context(running(folder(), delays_ms=delays, worker_processes=1)))
        for distance, delays in (("near", NEAR_MS), ("far", FAR_MS))
    }
    if installed.CELERY.is_installed:
        near = systems["Celery", "near", 1] = stack.enter_context(celery(folder(), 1, NEAR_MS))
        # Enough that one process can always render while the others wait.
        needed = 1 + math.ceil(CELERY_WAITS_MS / asyncio.run(_worker_cpu_ms(near, picture)))
        systems["Celery", "far", needed] = stack.enter_context(celery(folder(), needed, FAR_MS))
    return systems


async def _worker_cpu_ms(system: System, picture: bytes) -> float:
    async with system.clients() as clients:
        await clients.completed(await clients.upload(picture))
        before = system.cpu_seconds()["worker"]
        for _ in range(WARM_UP_IMAGES):
            await clients.completed(await clients.upload(picture))
        return 1000 * (system.cpu_seconds()["worker"] - before) / WARM_UP_IMAGES


async def _steady_rate(system: System, picture: bytes, images: int) -> float:
    """Returns images a second.

    The images that fill the system at first, and those that drain from it, don't count.
    """
    first = IN_FLIGHT // 2
    completions: list[float] = []

    async def keep_uploading(clients: Clients) -> None:
        while len(completions) <= first + images:
            await clients.completed(await clients.upload(picture))
            completions.append(time.monotonic())

    async with system.clients() as clients:
        await asyncio.gather(*(keep_uploading(clients) for _ in range(IN_FLIGHT)))
    return images / (completions[first + images] - completions[first])


def _row(case: Case, system: System, rates: dict[Case, list[float]]) -> dict[str, Any]:
    contender, distance, render_processes = case
    return {
        "contender": contender,
        "services": distance,
        "render_processes": render_processes,
        "images_per_second": statistics.fmean(rates[case]),
        "images_per_second_by_turn": rates[case],
        "to_near": sum(rates[case]) / sum(rates[contender, "near", 1]),
        "rss_mb": processes.rss_bytes(*system.pids()) / 1e6,
        "pss_mb": processes.pss_bytes(*system.pids()) / 1e6,
    }


def _table(rows: list[dict[str, Any]]) -> Table:
    figures = {
        "render processes": "{render_processes}",
        "images a second": "{images_per_second:.1f}",
        "÷ near": "{to_near:.2f}",
        "RSS, MB": "{rss_mb:.0f}",
        "PSS, MB": "{pss_mb:.0f}",
    }
    columns = (Column(title, justify="right") for title in figures)
    table = Table(
        "system",
        "services",
        *columns,
        title="One gateway and one worker, with uploads of 1920 × 1280",
        title_justify="left",
    )
    for row in rows:
        table.add_row(row["contender"], row["services"], *(figure.format_map(row) for figure in figures.values()))
    return table
