"""What one `image-processor serve` holds, when it is empty and with many images.

bench/README.md has the method.
"""

import asyncio
import os
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit
from uuid import UUID

import httpx
from rich.console import Console
from rich.table import Column, Table

from bench import load, processes
from bench.load import Plan
from bench.results import show, write_results
from bench.running import FOR_BENCHMARKS, START_SECONDS, THIS_CHECKOUT, Command, run_command, stopped_by_signals
from bench.scale_rows import fill_sqlite
from common.adapters.sql.schema.migrate import upgrade
from common.ports.blob_store import Bucket
from common.resources import IMAGES
from common.runtime.connections import DIRECT
from tests.support.files.pictures import jpeg, photo
from tests.support.polling import wait_until
from tests.support.running.stack import Process, free_port

Figures = dict[str, float]
UPLOADERS = 4
VISITORS = 16
LISTS = 20
SEARCHES = 3
# So few that they stay in the gateway's cache, however slow the machine is.
POPULAR_LINKS = 10
IDLE_SECONDS = 2
# On a busy machine, the slowest query could reach the usual timeout.
ENVIRONMENT = FOR_BENCHMARKS | {"SERVICE_TIMEOUT_SECONDS": "60"}
# No index serves two letters, so an admin's search that finds nothing reads every row.
SLOWEST_QUERY = f"{IMAGES}?name=zz"
# ext4 allows 65,000.
LINKS_OF_A_FILE = 30_000


@dataclass(frozen=True)
class Effort:
    images: list[int]
    uploads: int
    seconds: float


FULL = Effort([0, 100_000, 1_000_000], 100, 4)
QUICK = Effort([0, 2_000], 10, 0.5)


@dataclass(frozen=True)
class Server:
    """A running server, and a client for it.

    `http` has an admin's key.
    """

    pid: int
    url: str
    http: httpx.Client
    start: Figures


def run(out: Path, images: list[int] | None, *, quick: bool) -> None:
    console = Console()
    effort = QUICK if quick else FULL
    found = {}
    for count in images or effort.images:
        with (
            stopped_by_signals(),
            tempfile.TemporaryDirectory(prefix="bench-") as folder,
            console.status(f"{count:,} images"),
        ):
            found[count] = _measure(Path(folder), count, effort)
        console.print(f"{count:,} images:", {what: round(value, 1) for what, value in found[count].items()})
    table = Table("images at the start", *(Column(f"{count:,}", justify="right") for count in found))
    for what in next(iter(found.values())):
        table.add_row(what, *(f"{each[what]:,.{0 if each[what] >= 100 else 1}f}" for each in found.values()))
    show(console, out, "server", [table])
    rows = [
        {"images": count, "what": what, "value": value} for count, each in found.items() for what, value in each.items()
    ]
    console.print(f"Written: {write_results(out, 'server', rows, x='images', y='value', by='what')}")


def _measure(folder: Path, count: int, effort: Effort) -> Figures:
    data = folder / "data"
    _fill(folder, count)
    with one_server(folder) as server:
        time.sleep(IDLE_SECONDS)
        found = server.start | {"memory before any load, MB PSS": processes.pss_bytes(server.pid) / 1e6}
        uploads, links = _uploads(server, effort.uploads)
        found |= uploads | _stored_links(server, links[:POPULAR_LINKS], effort.seconds)
        found["a list, ms"] = statistics.median(_milliseconds(server, IMAGES) for _ in range(LISTS))
        found["the slowest search, ms"] = statistics.median(
            _milliseconds(server, SLOWEST_QUERY) for _ in range(SEARCHES)
        )
        began = time.perf_counter()
        _back_up(folder)
        found["a nightly backup, s"] = time.perf_counter() - began
    return found | {"database, MB": (data / "images.db").stat().st_size / 1e6}


def _fill(folder: Path, count: int) -> None:
    """Adds images to the data folder, and their files also to the backup, as if it had been made yesterday."""
    database = folder / "data/images.db"
    upgrade(f"sqlite:///{database}")
    for bucket in Bucket:
        (folder / "data/blobs" / bucket).mkdir(parents=True)
    _back_up(folder)
    if not count:
        return
    asyncio.run(fill_sqlite(f"sqlite:///{database}", count))
    with closing(sqlite3.connect(database)) as connection:
        for number, (image_id,) in enumerate(connection.execute("SELECT id FROM images")):
            if number % LINKS_OF_A_FILE == 0:
                (file := folder / f"file-{number}").write_bytes(b"x")
            for place in ("data", "backup"):
                os.link(file, f"{folder}/{place}/blobs/{Bucket.RAW}/{UUID(image_id)}")


def _back_up(folder: Path) -> None:
    run_command(folder, "backup", "--data", "data", "backup")


@contextmanager
def one_server(folder: Path, command: Command = THIS_CHECKOUT, /, **settings: object) -> Iterator[Server]:
    """Runs `serve` on the folder `data` in `folder`.

    `settings`: by the names that they have in Settings.
    """
    data = folder / "data"
    port = free_port()
    key = run_command(folder, "keys", "add", "bench", "--role", "admin", "--data", str(data), command=command)
    environment = ENVIRONMENT | {name.upper(): str(value) for name, value in settings.items()}
    url = f"http://127.0.0.1:{port}"

    def is_ready() -> bool:
        if not process.is_running():
            raise RuntimeError(f"the server ended while it started:\n{process.log.read_text()[-2000:]}")
        try:
            return http.get("/health/ready").is_success
        except httpx.TransportError:
            return False

    with httpx.Client(base_url=url, mounts=DIRECT, headers={"Authorization": f"Bearer {key}"}, timeout=60) as http:
        began = time.perf_counter()
        process = Process(
            ["serve", "--data", str(data), "--url", url, "--port", str(port)], environment, folder / "log", command
        )
        try:
            wait_until(is_ready, "the server to be ready", START_SECONDS)
            start = {"start, s": time.perf_counter() - began}
            yield Server(process.pid, url, http, start)
            process.stop()
        finally:
            process.kill()


def upload(server: Server, picture: bytes) -> str:
    """Returns the result's link, once the image is completed."""
    image = server.http.post(IMAGES, files={"image": picture}).raise_for_status().json()
    image = server.http.get(f"{IMAGES}/{image['id']}", headers={"Prefer": "wait=30"}).raise_for_status().json()
    return str(urlsplit(image["result"]["url"]).path)


def _uploads(server: Server, count: int) -> tuple[Figures, list[str]]:
    """Each uploader waits for its image to be completed.

    Also returns the results' links.
    """
    picture = jpeg(photo(1920, 1280))
    began = time.perf_counter()
    used = processes.cpu_seconds(server.pid)
    with ThreadPoolExecutor(UPLOADERS) as threads:
        links = list(threads.map(lambda _: upload(server, picture), range(count)))
    return _rates("uploads", count, time.perf_counter() - began, processes.cpu_seconds(server.pid) - used), links


def _stored_links(server: Server, links: list[str], seconds: float) -> Figures:
    used = processes.cpu_seconds(server.pid)
    said = load.run(Plan(url=server.url, paths=links, connections=VISITORS, seconds=seconds))
    if set(said.statuses) != {"200"}:
        raise RuntimeError(f"links got {said.statuses}")
    return _rates("stored links", said.responses, said.seconds, processes.cpu_seconds(server.pid) - used)


def _rates(what: str, count: int, seconds: float, cpu_seconds: float) -> Figures:
    return {f"{what} a second": count / seconds, f"{what} a CPU second": count / cpu_seconds}


def _milliseconds(server: Server, path: str) -> float:
    return server.http.get(path).raise_for_status().elapsed.total_seconds() * 1000
