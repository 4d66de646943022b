"""What requests and an upgrade cost in a large library.

bench/README.md has the method.
"""

import asyncio
import statistics
import tempfile
import time
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import httpx
from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import text

from bench import processes
from bench.results import show, write_results
from bench.running import run_command, running, stopped_by_signals
from bench.server import Figures, one_server
from bench.services import own_database, postpone_sweep
from bench.size.backlog import QUICK_SIZES, SIZES, TIMEOUT_SECONDS, Observer, bearer, observed
from bench.size.stored_images import RARE_IMAGES, RARE_WORD, fill
from bench.size.visibility import measure_visibility
from bench.waiting_jobs import OWNER, PICTURE
from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import load
from common.ports.blob_store import Bucket
from common.runtime.connections import DIRECT

# PostgreSQL may change a statement's plan after five runs.
WARM_UP_TURNS = 6
TURNS = 31
SETTINGS: dict[str, Any] = {"max_stored_bytes": 10**12, "worker_processes": 1}
ADD_USER = ("keys", "add", "user", "--account", OWNER)
_POSTGRES_BYTES = text("SELECT pg_database_size(current_database())")
_SQLITE_BYTES = text("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    found: dict[str, dict[int, Figures]] = {"PostgreSQL": {}, "SQLite": {}}
    for count in sorted(sizes or (QUICK_SIZES if quick else SIZES)):
        with (
            stopped_by_signals(),
            tempfile.TemporaryDirectory(prefix="bench-") as folder,
            own_database(load(api_keys_only=True)) as postgres,
        ):
            sqlite = f"sqlite:///{folder}/data/images.db"
            asyncio.run(fill([postgres, sqlite], count))
            found["PostgreSQL"][count] = _migration(postgres, count) | _gateway(Path(folder), postgres)
            found["SQLite"][count] = _migration(sqlite, count) | _one_server(Path(folder))
    _write(out, found)


def _write(out: Path, found: dict[str, dict[int, Figures]]) -> None:
    console = Console(width=140)
    columns = [(name, count, figures) for name, sizes in found.items() for count, figures in sizes.items()]
    table = Table("images", *(Column(f"{name}, {count:,}", justify="right") for name, count, _ in columns))
    rows: list[dict[str, Any]] = []
    for what in columns[0][2]:
        table.add_row(what, *(f"{each[what]:,.{0 if each[what] >= 100 else 1}f}" for _, _, each in columns))
        rows += [{"images": count, "what": f"{name}: {what}", "value": each[what]} for name, count, each in columns]
    show(console, out, "library", [table])
    console.print(f"Written: {write_results(out, 'library', rows, x='images', y='value', by='what')}")


def _migration(url: str, count: int) -> Figures:
    began = time.perf_counter()
    upgrade(url)
    seconds = time.perf_counter() - began
    with observed(url) as database:
        size_bytes = int(database.execute(_SQLITE_BYTES if url.startswith("sqlite:") else _POSTGRES_BYTES).scalar_one())
    return {"the migration from 1.19.0, s": seconds, "bytes for each image": size_bytes / count}


def _gateway(folder: Path, url: str) -> Figures:
    """Returns PostgreSQL's CPU times.

    No worker runs.
    """
    with (
        running(folder, gateways=0, workers=0, api_keys_only=True, postgres_url=url, **SETTINGS) as system,
        observed(url) as database,
    ):
        user = run_command(folder, *ADD_USER, environment=system.environment)
        database.forbid_parallel_queries()
        with httpx.Client(base_url=system.start_gateway().url, mounts=DIRECT, timeout=TIMEOUT_SECONDS) as http:
            return _requests(http, user, database, database.postgres_cpu_seconds)


def _one_server(folder: Path) -> Figures:
    """Returns the CPU times of the main process of `serve`, in which SQLite runs."""
    for bucket in Bucket:
        (folder / "data/blobs" / bucket).mkdir(parents=True, exist_ok=True)
    url = f"sqlite:///{folder}/data/images.db"
    asyncio.run(postpone_sweep(url, timedelta(hours=1)))
    user = run_command(folder, *ADD_USER, "--data", "data")
    with one_server(folder, **SETTINGS) as server, observed(url) as database:
        return _requests(server.http, user, database, partial(processes.own_cpu_seconds, server.pid))


def _requests(http: httpx.Client, user_key: str, database: Observer, cpu_seconds: Callable[[], float]) -> Figures:
    http.headers.update(bearer(user_key))
    get, post = http.get, http.post

    def search() -> httpx.Response:
        response = get("/api/v1/images", params={"q": RARE_WORD}).raise_for_status()
        if not 0 < len(response.json()["items"]) <= RARE_IMAGES + 1:
            raise RuntimeError(f"the search should find a few images: {response.text[:500]}")
        return response

    requests: dict[str, Callable[[], httpx.Response]] = {
        "`/usage`": lambda: get("/api/v1/usage"),
        "`/tags`": lambda: get("/api/v1/tags"),
        "a search": search,
        "failed images": lambda: get("/api/v1/images?status=failed"),
        "the trash": lambda: get("/api/v1/images?trashed=true"),
        "an upload with a quota": lambda: post("/api/v1/images", files={"image": PICTURE}),
    }
    measure = partial(median_milliseconds, cpu_seconds)
    figures = {f"{what}, CPU ms": measure(request) for what, request in requests.items()}
    return figures | measure_visibility(http, database, measure, WARM_UP_TURNS + TURNS)


def median_milliseconds(cpu_seconds: Callable[[], float], request: Callable[[], httpx.Response]) -> float:
    milliseconds = []
    for _ in range(WARM_UP_TURNS + TURNS):
        before = cpu_seconds()
        request().raise_for_status()
        milliseconds.append(1000 * (cpu_seconds() - before))
    return statistics.median(milliseconds[WARM_UP_TURNS:])
