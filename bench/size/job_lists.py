"""What a page of each list of jobs costs PostgreSQL beside a backlog.

bench/README.md has the method.
"""

import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
from rich.console import Console
from rich.table import Column, Table
from sqlalchemy import text

from bench.results import show, write_results
from bench.running import run_command, running
from bench.size.backlog import QUICK_SIZES, SIZES, TIMEOUT_SECONDS, Observer, bearer, filled
from bench.waiting_jobs import OWNER, WaitingJobs
from common.adapters.sql.images.tables import RENDITIONS
from common.adapters.sql.jobs.states import NO_JOB
from common.domain.jobs.job import JobState
from common.domain.jobs.job_selection import JobPosition
from common.domain.jobs.report import ListedState
from common.runtime.connections import DIRECT
from gateway.jobs.routes import JOBS
from gateway.requests.cursors import cursor_of_job

# PostgreSQL may change a statement's plan after five calls.
REQUESTS = 10
OTHER_JOBS = 1000
# For each page, its owner and whether it begins in the middle.
PAGES = {
    "first": (None, False),
    "middle": (None, True),
    "`owner`": (OWNER, False),
    "`owner`, middle": (OWNER, True),
    "idle `owner`": ("other", False),
}
_CHANGES: dict[str, dict[str, Any]] = {
    "running": {"state": JobState.RUNNING},
    "delayed": {"state": JobState.DELAYED},
    "failed": {"outcome": "failed", "failure_code": "time-limit", "failure_detail": "Too slow.", **NO_JOB},
}


def run(out: Path, sizes: list[int] | None, *, quick: bool) -> None:
    console = Console(width=140)
    rows = []
    table = Table(
        "PostgreSQL's CPU ms for a page", *(Column(title, justify="right") for title in ("waiting jobs", *PAGES))
    )
    for count in sizes or (QUICK_SIZES if quick else SIZES[-1:]):
        for state, times in _measure(WaitingJobs(count + len(_CHANGES) * OTHER_JOBS, 0), count):
            table.add_row(state, f"{count:,}", *(f"{each:.1f}" for each in times))
            rows += [
                {"jobs": count, "what": f"{state}, {page}", "value": ms} for page, ms in zip(PAGES, times, strict=True)
            ]
    show(console, out, "jobs", [table])
    console.print(f"Written: {write_results(out, 'jobs', rows, x='jobs', y='value', by='what')}")


def _measure(jobs: WaitingJobs, waiting: int) -> Iterator[tuple[str, list[float]]]:
    with (
        tempfile.TemporaryDirectory(prefix="bench-") as folder,
        running(Path(folder), gateways=0, workers=0, api_keys_only=True) as system,
    ):
        key = run_command(system.folder, "keys", "add", OWNER, "--role", "admin", environment=system.environment)
        with filled(system.environment["POSTGRES_URL"], jobs) as database:
            database.forbid_parallel_queries()
            middles = {"waiting": waiting // 2}
            for first, (name, changes) in zip(
                range(waiting + 1, jobs.count, OTHER_JOBS), _CHANGES.items(), strict=True
            ):
                chosen = RENDITIONS.c.id.between(jobs.job_id(first), jobs.job_id(first + OTHER_JOBS - 1))
                database.execute(RENDITIONS.update().where(chosen).values({"queued_at": None, "turn": None} | changes))
                middles[name] = first + OTHER_JOBS // 2
            database.execute(text("ANALYZE renditions"))
            url = system.start_gateway().url
            with httpx.Client(base_url=url, mounts=DIRECT, headers=bearer(key), timeout=TIMEOUT_SECONDS) as http:
                for state in ListedState:
                    row = database.execute(
                        RENDITIONS.select().where(RENDITIONS.c.id == jobs.job_id(middles[state]))
                    ).one()
                    middle = JobPosition(row.due_at, row.id)
                    yield (
                        state,
                        [
                            _page_ms(database, http, state, owner, middle if deep else None)
                            for owner, deep in PAGES.values()
                        ],
                    )


def _page_ms(database: Observer, http: httpx.Client, state: str, owner: str | None, start: JobPosition | None) -> float:
    query = {"state": state, "owner": owner, "cursor": cursor_of_job(start, JOBS, state, owner) if start else None}
    before = database.postgres_cpu_seconds()
    for _ in range(REQUESTS):
        page = http.get(JOBS, params={name: value for name, value in query.items() if value}).raise_for_status().json()
        if len(page["items"]) != (100 if owner in (None, OWNER) else 0):
            raise RuntimeError(f"{query} listed {len(page['items'])} jobs")
    return 1000 * (database.postgres_cpu_seconds() - before) / REQUESTS
