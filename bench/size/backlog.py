"""What a backlog costs each image, and how long other work waits beside it.

bench/README.md has the method.
"""

import asyncio
import math
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from uuid import UUID

import httpx
from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import CursorResult, Executable, select, text
from sqlalchemy.ext.asyncio import AsyncConnection

from bench import processes
from bench.fleet import install_pause_step
from bench.results import show, write_results
from bench.running import Running, run_command, running, stopped_by_signals
from bench.server import Figures, one_server
from bench.waiting_jobs import OWNER, PICTURE, WaitingJobs
from common.adapters.sql.connections.engine import open_engine
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.backlog import LIFETIME_PER_JOB
from common.adapters.sql.jobs.states import status_in
from common.adapters.sql.jobs.tables import BACKLOG_COUNTS
from common.adapters.sql.schema.migrate import upgrade
from common.config.settings import Settings
from common.domain.images.image import Priority
from common.domain.jobs.message import JobMessage
from common.ports.blob_store import Bucket
from common.runtime.connections import DIRECT
from common.runtime.overlap import overlap
from common.wiring import open_ports
from gateway.overview.read_overview import CACHE_SECONDS
from tests.support.polling import wait_until
from tests.support.servers.receivers import receiving

SIZES = [1_000, 1_000_000]
QUICK_SIZES = [1_000]
WARM_UP_JOBS = 30
REFILL_JOBS = 100
TIMEOUT_SECONDS = 120
AN_IMAGE = "an image"
SETTINGS: dict[str, Any] = {"worker_processes": 1, "webhook_hosts": "localhost"}
_BACKENDS = text("SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")


@dataclass(frozen=True)
class Effort:
    """How thorough a run is.

    `counts_every`: the workers' MEASURE_INTERVAL_SECONDS. `stored`: the waiting jobs that have an original and a
    message.
    `turns`: for each delay.
    """

    counts_every: float
    stored: int
    turns: int


FULL = Effort(Settings.model_fields["measure_interval_seconds"].default, 1_000, 3)
QUICK = Effort(2, 600, 1)


class Observer:
    """The benchmark's own connection to the database."""

    def __init__(self, runner: asyncio.Runner, connection: AsyncConnection) -> None:
        self._runner = runner
        self._connection = connection
        self._cpu_seconds: dict[int, float] = {}
        self.is_postgres = connection.dialect.name == "postgresql"

    def execute(self, statement: Executable) -> CursorResult[Any]:
        return self._runner.run(self._connection.execute(statement))

    def status(self, job_id: UUID) -> str | None:
        return self.execute(select(status_in(RENDITIONS)).where(RENDITIONS.c.id == job_id)).scalar()

    def wait_for(self, job_id: UUID, status: str) -> None:
        wait_until(lambda: self.status(job_id) == status, f"the job {job_id} to be {status}", TIMEOUT_SECONDS)

    def insert(self, jobs: WaitingJobs) -> None:
        self._runner.run(jobs.insert(self._connection))

    def forbid_parallel_queries(self) -> None:
        """A parallel query's processes end before their CPU time can be read."""
        name = self.execute(text("SELECT current_database()")).scalar_one()
        self.execute(text(f"ALTER DATABASE {name} SET max_parallel_workers_per_gather = 0"))

    def postgres_cpu_seconds(self) -> float:
        """Returns the CPU time of this database's other connections.

        A closed one counts until the last call that saw it.
        """
        for pid in self.execute(_BACKENDS).scalars():
            self._cpu_seconds[pid] = max(self._cpu_seconds.get(pid, 0), processes.own_cpu_seconds(pid))
        return sum(self._cpu_seconds.values())


@dataclass
class Backlog:
    """A full stack with waiting jobs.

    `http` has the API key of their account.
    """

    system: Running
    database: Observer
    http: httpx.Client
    other_key: str
    jobs: WaitingJobs
    stored: int
    replaced: int = 0

    def completed(self) -> int:
        return int(self.database.execute(text("SELECT count(*) FROM events")).scalar_one())

    def counted_at(self) -> object:
        return self.database.execute(select(BACKLOG_COUNTS.c.counted_at)).scalar()

    def totals(self) -> tuple[int, float, float]:
        """Returns the completed images, and the CPU seconds of PostgreSQL and of the worker."""
        return self.completed(), self.database.postgres_cpu_seconds(), processes.cpu_seconds(self.system.workers[0].pid)

    def refill(self) -> None:
        """Replaces the completed jobs, so that the backlog keeps its size."""
        first = self.replaced + 1
        last = self.completed()
        if last >= self.stored + self.replaced:
            raise RuntimeError(
                "the worker ran out of jobs with an original; measure fewer sizes, or on an idle machine"
            )
        if last - self.replaced >= REFILL_JOBS:
            for statement in self.jobs.inserting(self.jobs.count + first, self.jobs.count + last, is_postgres=True):
                self.database.execute(statement)
            asyncio.run(store_and_publish(self.system.settings, self.jobs, self.stored + first, self.stored + last))
            self.replaced = last


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    console = Console(width=140)
    effort = QUICK if quick else FULL
    found = _full_stacks(sorted(set(sizes or (QUICK_SIZES if quick else SIZES))), effort)
    console.print(found)
    for count, figures in found.items():
        with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as folder:
            figures.update(_one_server(Path(folder), count, effort))
    _write(console, out, found)


def _write(console: Console, out: Path, found: dict[int, Figures]) -> None:
    smallest, *larger = found
    titles = [*(f"{count:,}" for count in found), *(f"{count:,} ÷ {smallest:,}" for count in larger)]
    table = Table("waiting jobs", *(Column(title, justify="right") for title in titles))
    for what, base in found[smallest].items():
        # The other rows have too few samples for a ratio.
        ratios = (f"{found[count][what] / base:.2f}" if what.startswith(AN_IMAGE) else "" for count in larger)
        table.add_row(what, *(f"{each[what]:,.1f}" for each in found.values()), *ratios)
    show(console, out, "backlog", [table])
    rows = [
        {"jobs": count, "what": what, "value": value} for count, each in found.items() for what, value in each.items()
    ]
    console.print(f"Written: {write_results(out, 'backlog', rows, x='jobs', y='value', by='what')}")


def _full_stacks(sizes: list[int], effort: Effort) -> dict[int, Figures]:
    """Measures each size on a stack of its own.

    They run at the same time, because a virtual machine's speed drifts.
    """
    with ExitStack() as stack:
        backlogs = [stack.enter_context(_backlog(count, effort)) for count in sizes]
        uncounted = [_overview_ms(each.database, each.http) for each in backlogs]
        cached_until = time.monotonic() + CACHE_SECONDS
        for each in backlogs:
            each.system.start_worker()
        found = _cpu_of_an_image(backlogs, effort)
        time.sleep(max(0, cached_until - time.monotonic()))
        for each, figures, uncounted_ms in zip(backlogs, found, uncounted, strict=True):
            each.refill()
            figures["the overview, PostgreSQL's CPU ms"] = _overview_ms(each.database, each.http)
            figures["the same before a worker runs"] = uncounted_ms
            figures.update(
                _delays(each.database, each.http, each.other_key, each.jobs.job_id(each.stored + each.replaced), effort)
            )
            each.system.workers[0].stop()
        return dict(zip(sizes, found, strict=True))


@contextmanager
def _backlog(count: int, effort: Effort) -> Iterator[Backlog]:
    """Starts a gateway on a database with so many waiting jobs.

    No worker runs yet.
    """
    settings: dict[str, Any] = SETTINGS | {"measure_interval_seconds": effort.counts_every}
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), gateways=0, workers=0, api_keys_only=True, **settings) as system,
    ):
        system.environment |= install_pause_step(system.folder)
        key, other_key = (
            run_command(system.folder, "keys", "add", name, "--role", "admin", environment=system.environment)
            for name in (OWNER, "other")
        )
        jobs = WaitingJobs(count, 0)
        with filled(system.environment["POSTGRES_URL"], jobs) as database:
            database.forbid_parallel_queries()
            asyncio.run(store_and_publish(system.settings, jobs, 1, effort.stored))
            url = system.start_gateway().url
            with httpx.Client(base_url=url, mounts=DIRECT, headers=bearer(key), timeout=TIMEOUT_SECONDS) as http:
                yield Backlog(system, database, http, other_key, jobs, effort.stored)


def _one_server(folder: Path, count: int, effort: Effort) -> Figures:
    """Starts `serve` on a folder with a backlog.

    The open connection keeps the log, so `serve` checks it as after a crash.
    """
    jobs = WaitingJobs(count, 0)
    url = f"sqlite:///{folder}/data/images.db"
    upgrade(url)
    for bucket in Bucket:
        (folder / "data/blobs" / bucket).mkdir(parents=True)
    other_key = run_command(folder, "keys", "add", "other", "--data", "data")
    for number in range(1, effort.stored + 1):
        (folder / "data/blobs" / Bucket.RAW / str(jobs.job_id(number))).write_bytes(PICTURE)
    with filled(url, jobs) as database, one_server(folder, **SETTINGS, **install_pause_step(folder)) as server:
        began = time.perf_counter()
        database.wait_for(jobs.job_id(1), "completed")
        found = {"restart to first image, s": server.start["start, s"] + time.perf_counter() - began}
        found |= _delays(database, server.http, other_key, jobs.job_id(effort.stored), effort)
    return {f"`serve`: {what}": value for what, value in found.items()}


@contextmanager
def filled(url: str, jobs: WaitingJobs) -> Iterator[Observer]:
    with observed(url) as database:
        database.insert(jobs)
        yield database


@contextmanager
def observed(url: str) -> Iterator[Observer]:
    engine = open_engine(url, 1, TIMEOUT_SECONDS)
    with asyncio.Runner() as runner:
        connection = runner.run(engine.connect().start())
        try:
            yield Observer(runner, connection)
        finally:
            runner.run(connection.close())
            runner.run(engine.dispose())


async def store_and_publish(
    settings: Settings, jobs: WaitingJobs, first: int, last: int, picture: bytes = PICTURE
) -> None:
    async with open_ports(settings, for_worker=True) as ports:

        async def add(job_id: UUID) -> None:
            await ports.blobs.put(Bucket.RAW, str(job_id), picture, "image/jpeg")
            await ports.queue.publish(JobMessage(job_id=job_id, request_id="bench"), Priority.NORMAL)

        await ports.blobs.check()
        await overlap(add, [jobs.job_id(number) for number in range(first, last + 1)], 16)


def _cpu_of_an_image(backlogs: list[Backlog], effort: Effort) -> list[Figures]:
    """Measures for the time between two recounts of the last and largest backlog, and until one of them has ended."""
    largest = backlogs[-1]
    intervals = math.ceil((largest.jobs.count * LIFETIME_PER_JOB).total_seconds() / effort.counts_every)
    for each in backlogs:
        each.database.wait_for(each.jobs.job_id(WARM_UP_JOBS), "completed")
    counted_at = largest.counted_at()
    starts = [each.totals() for each in backlogs]
    began = time.monotonic()
    period = intervals * effort.counts_every

    def has_ended() -> bool:
        time.sleep(0.2)
        for each in backlogs:
            each.database.postgres_cpu_seconds()  # it can't be read once a connection is closed
            each.refill()
        # A small backlog is counted in every interval, and its count may not be stored.
        return time.monotonic() - began >= period and (intervals == 1 or largest.counted_at() != counted_at)

    wait_until(has_ended, "a recount", period + TIMEOUT_SECONDS)
    seconds = time.monotonic() - began
    found = []
    for each, start in zip(backlogs, starts, strict=True):
        images, postgres, worker = (after - before for before, after in zip(start, each.totals(), strict=True))
        parts = {"PostgreSQL's CPU ms": postgres, "the worker's CPU ms": worker, "both": postgres + worker}
        times = {f"{AN_IMAGE}, {what}": 1000 * used / images for what, used in parts.items()}
        found.append(times | {"images a second": images / seconds})
    return found


def _overview_ms(database: Observer, http: httpx.Client) -> float:
    before = database.postgres_cpu_seconds()
    http.get("/api/v1/overview").raise_for_status()
    return 1000 * (database.postgres_cpu_seconds() - before)


def _delays(database: Observer, http: httpx.Client, other_key: str, last_stored: UUID, effort: Effort) -> Figures:
    """Returns the median time until each kind of work is done.

    `http` has the API key of the backlog's account.
    """
    seconds: dict[str, list[float]] = {}

    @contextmanager
    def timed(what: str) -> Iterator[None]:
        began = time.perf_counter()
        yield
        seconds.setdefault(f"{what}, s", []).append(time.perf_counter() - began)

    def upload(**request: Any) -> None:
        image = http.post("/api/v1/images", files={"image": PICTURE}, **request).raise_for_status().json()
        database.wait_for(UUID(image["id"]), "completed")

    with receiving() as (url, received):
        http.post("/api/v1/webhooks", json={"url": url}, headers=bearer(other_key)).raise_for_status()
        for _ in range(effort.turns):
            received.clear()
            with timed("another account's upload"):
                upload(headers=bearer(other_key))
            with timed("its webhook"):
                wait_until(lambda: received, "the webhook", TIMEOUT_SECONDS)
            with timed("an urgent upload"):
                upload(data={"priority": "high"})
    if database.status(last_stored) != "queued":
        raise RuntimeError(f"the worker ran out of jobs with an original, because these took too long: {seconds}")
    return {what: statistics.median(each) for what, each in seconds.items()}


def bearer(key: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {key}"}
