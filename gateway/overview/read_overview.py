"""Read the overview, for the API and for `image-processor status`.

Its names and types are part of the contract.
"""

import asyncio
from dataclasses import asdict
from datetime import datetime
from uuid import UUID

from pydantic import BaseModel

from common.domain.accounts.principal import Principal
from common.domain.jobs.figures import FailureCount, JobCounts, Minute
from common.domain.jobs.report import worker_names
from common.errors import Forbidden
from common.ports import Ports
from common.runtime.cache import Cache
from common.runtime.coalescer import Coalescer
from common.usecases.check_dependencies import Dependencies
from gateway.overview.summarize import Summary, differences, running_workers, summarize, workers_wanted

# At least the page's pause between two requests, so that more pages cause no more queries.
CACHE_SECONDS = 5.0
SERVICES_SECONDS = 1.0
# Adding up a source's bytes reads a row for each of its variants.
SOURCES_SECONDS = 60.0


class WorkerResource(BaseModel):
    """A running worker, with a unique `name`. \
`busy` is the share of the last seconds that its processes spent rendering.

    `reaches_store` is null if the worker hasn't checked the object store. `fault` says why it is unfit, if it is.
    `differences`: the fonts, extras, plugins and models that it has and another worker lacks. \
Their wording may change."""

    id: UUID
    name: str
    host: str
    version: str
    processes: int
    busy: float
    is_sandboxed: bool
    reaches_store: bool | None
    fault: str | None
    differences: list[str]
    started_at: datetime
    seen_at: datetime


class WaitingAccount(BaseModel):
    account: str
    waiting: int


class SourceCache(BaseModel):
    """The bytes of a source's variants. Beyond `max_bytes`, the least used ones are dropped."""

    name: str
    cached_bytes: int
    max_bytes: int


class Overview(BaseModel):
    """The workers and their jobs. A job is one rendition. `minutes` has the last 60, and ends with the running one.

    `workers_wanted`: how many workers the busy and the waiting work need. It is null while no worker reports.
    `services`: this gateway's `checks` of `/health/ready`. \
One that takes over a second keeps its last result, or is left out. \
`database` is `locked` while a lock keeps the workers from reporting."""

    summary: Summary
    workers: list[WorkerResource]
    workers_wanted: int | None
    jobs: JobCounts
    accounts: list[WaitingAccount]
    failures: list[FailureCount]
    minutes: list[Minute]
    sources: list[SourceCache]
    services: dict[str, str] = {}


async def read_sources(ports: Ports) -> list[SourceCache]:
    """Returns the sources' cached bytes and their limits.

    Raises Unavailable.
    """
    return [
        SourceCache(
            name=each.name, cached_bytes=await ports.variants.charged_bytes(each.name), max_bytes=each.max_bytes
        )
        for each in ports.sources.all()
    ]


async def read_overview(ports: Ports, sources: list[SourceCache], *, is_one_process: bool) -> Overview:
    """Reads the overview from the database.

    Raises Unavailable.
    """
    figures = await ports.reports.figures()
    names = worker_names(running_workers(figures))
    return Overview(
        summary=summarize(figures, is_one_process=is_one_process),
        workers=[
            WorkerResource(
                **asdict(each) | {"fault": each.why_unfit},
                name=names[each],
                differences=[*own.values()],
                seen_at=figures.reports[each],
            )
            for each, own in differences(figures).items()
        ],
        workers_wanted=workers_wanted(figures),
        jobs=figures.jobs,
        accounts=[WaitingAccount(account=name, waiting=jobs) for name, jobs in figures.accounts.items()],
        failures=figures.failures,
        minutes=figures.minutes,
        sources=sources,
        services={"database": "locked"} if figures.is_locked else {},
    )


class SharedOverview:
    """Lets all of a gateway's requests share one read every few seconds."""

    def __init__(self, ports: Ports, dependencies: Dependencies, *, is_one_process: bool) -> None:
        self._dependencies = dependencies
        self._ports = ports
        self._is_one_process = is_one_process
        self._cache: Cache[int, Overview] = Cache(1, CACHE_SECONDS)
        self._sources: Cache[None, list[SourceCache]] = Cache(1, SOURCES_SECONDS)
        self._reads = Coalescer(self._read)
        self._generation = 0

    async def get(self, caller: Principal) -> Overview:
        """Returns the overview.

        Raises Forbidden unless the caller is an admin, and Unavailable without the database.
        """
        if not caller.is_admin:
            raise Forbidden("Only the role admin may see the overview. `GET /api/v1/usage` describes your own account.")
        overview, services = await asyncio.gather(self._figures(), self._dependencies.latest_checks(SERVICES_SECONDS))
        return overview.model_copy(update={"services": services | overview.services})

    def invalidate(self) -> None:
        """Makes the next request read again, so that an admin sees the effect of a retry."""
        self._generation += 1

    async def _figures(self) -> Overview:
        return self._cache.get(self._generation) or await self._reads.run(self._generation)

    async def _read(self, generation: int) -> Overview:
        sources = self._sources.get(None)
        if sources is None:
            sources = await read_sources(self._ports)
            self._sources.put(None, sources)
        overview = await read_overview(self._ports, sources, is_one_process=self._is_one_process)
        self._cache.put(generation, overview)
        return overview
