"""The worker: receives jobs, renders pictures in child processes, and dispatches images that are due."""

import asyncio
import random
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from datetime import timedelta
from functools import partial
from itertools import count

from starlette.applications import Starlette
from starlette.routing import Route

from common.config.settings import Settings
from common.domain.jobs.due_work import DueWork
from common.domain.jobs.job import RetryPolicy
from common.domain.jobs.report import Tally
from common.errors import WrongConfiguration
from common.observability.probes import PROBES
from common.observability.telemetry import STORE_UNCLAIMED, log
from common.ports import Ports
from common.ports.renderer import INSTALL_MODELS, Renderer
from common.runtime.http_server import listen, serve, warn_of_platform_port
from common.usecases.check_dependencies import Dependencies
from common.usecases.fetch_file import MarkFiles
from common.usecases.finish_deletion import finish_due_deletions
from common.usecases.free_results import delete_expired_results
from common.usecases.guard_database import sleep_or_stop, wait_for_database, watch_for_clone
from common.usecases.mark_store import check_store_at_start
from worker.consume import BrokerOutage, consume
from worker.jobs.claimer import Claimer
from worker.jobs.dispatch_due import DispatchPolicy, dispatch_due, refill_queues
from worker.jobs.document_files import DocumentFiles
from worker.jobs.fitness import Fitness
from worker.jobs.held_jobs import HeldJobs
from worker.jobs.policy import ProcessPolicy
from worker.jobs.resume_jobs import Recovery
from worker.jobs.runner import JobRunner
from worker.pool.renderer import RenderPool
from worker.pool.sandbox import SANDBOX_NEEDS
from worker.renders.serve_call import RequestRenderer
from worker.selftest import check_rendering
from worker.upkeep.do_chores import UpkeepPolicy, do_chores, sweep_if_due
from worker.upkeep.erase_accounts import erase_accounts
from worker.upkeep.find_stranded_jobs import find_stranded_jobs
from worker.upkeep.measure_backlog import measure
from worker.upkeep.read_embedded import EmbeddedReader
from worker.upkeep.send_reports import Reporter
from worker.upkeep.watch_due_work import DueWatcher
from worker.watch_fitness import FitnessWatcher
from worker.webhooks.deliver_webhooks import Deliveries, DeliveryPolicy

# The longest pause between two checks of whether the periodic upkeep is due.
LONGEST_TICK_SECONDS = 30.0
# A worker that has messages checks less often whether the queues run out.
BUSY_POLLS_PER_REFILL = 5


@asynccontextmanager
async def open_renderer(settings: Settings) -> AsyncIterator[Renderer]:
    """Starts the pool, with the spare process of `HeldJobs`.

    Raises WrongConfiguration if it is unfit to render.
    """
    async with RenderPool(settings, spare_processes=1) as renderer:
        await check_rendering(renderer)
        renderer.end_idle_processes()
        if not renderer.is_sandboxed:
            if settings.require_sandbox:
                raise WrongConfiguration(
                    "REQUIRE_SANDBOX", f"render processes have no sandbox here. It needs {SANDBOX_NEEDS}."
                )
            # On another system, nobody can do anything about it.
            level = log.warning if sys.platform == "linux" else log.info
            level(f"render processes have no sandbox: it needs {SANDBOX_NEEDS}")
        if not renderer.has_face_models:
            log.info(f"fill:face needs models: run `{INSTALL_MODELS}`", models_dir=str(settings.models_dir))
        yield renderer


def create_health_app(ports: Ports, fault: Callable[[], str | None] = lambda: None) -> Starlette:
    """Serves the probes and Prometheus.

    In /health/ready, `consumer` says whether messages reach this worker.
    """
    app = Starlette(routes=[Route(path, endpoint) for path, endpoint in PROBES.items()])
    app.state.dependencies = Dependencies(ports, consumes=True, fault=fault)
    return app


async def run_worker(
    settings: Settings, ports: Ports, renderer: Renderer, stop: asyncio.Event, *, with_health: bool = True
) -> None:
    """Works until `stop` is set, and then finishes the running jobs.

    First waits until the database is available and migrated. Raises WrongConfiguration for another database's store.

    `with_health=False` if a gateway in the same process serves the health checks.
    """
    drained = asyncio.Event()
    worker = _Worker(settings, ports, renderer, stop)
    async with asyncio.TaskGroup() as tasks:
        if with_health:
            warn_of_platform_port(settings.worker_port, "WORKER_PORT")
            listener = listen(settings.worker_host, settings.worker_port, "WORKER_PORT")
            tasks.create_task(serve(create_health_app(ports, lambda: worker.reporter.fault), listener, drained, 1))
        try:
            # Health checks are served meanwhile, so that nobody restarts a worker that only waits.
            await wait_for_database(ports, stop)
            if not stop.is_set():
                if not settings.is_one_process:
                    await check_store_at_start(ports)
                await worker.run()
        finally:
            drained.set()
    log.info("worker stopped")


class _Worker:
    """A worker's parts, and the loops that run them."""

    def __init__(self, settings: Settings, ports: Ports, renderer: Renderer, stop: asyncio.Event) -> None:
        self._settings = settings
        self._ports = ports
        self._renderer = renderer
        self._stop = stop
        self._held = HeldJobs(settings.worker_processes)
        self._fitness = Fitness()
        self._claimer = Claimer(self._held, self._fitness)
        self._marks = MarkFiles()
        self._tally = Tally()
        self._recovery = Recovery()
        self._due = DueWatcher(ports.upkeep)
        self.reporter = Reporter(ports, renderer, self._held.renders, self._held.claim_ids, self._tally)

    async def run(self) -> None:
        """Runs all loops until the stop, and then waits for the running jobs."""
        settings = self._settings
        ports = self._ports
        stop = self._stop
        outage = BrokerOutage(ports.messages, self._due.wakeups(DueWork.WAITING))
        health = FitnessWatcher(ports, self.reporter, self._fitness, self._recovery, is_alone=settings.is_one_process)

        async with self.reporter.reporting(), asyncio.TaskGroup() as tasks:
            # A worker that can't use its store must know that before it takes any work.
            watching_health = tasks.create_task(health.run())
            await health.has_decided.wait()
            tasks.create_task(stop.wait()).add_done_callback(lambda _: watching_health.cancel())

            tasks.create_task(self._serve_render_calls(health))
            tasks.create_task(stop.wait()).add_done_callback(lambda _: self._held.stop())
            tasks.create_task(self._do_due_work(outage))
            tasks.create_task(_repeat(stop, settings.measure_interval_seconds, self._measure_backlog))
            chores = self._start_chores(tasks)

            try:
                await self._run_jobs(outage)
            finally:
                stop.set()
                # A sweep may take longer than a worker has to stop. Like a crash, this does no harm.
                for task in chores:
                    task.cancel()

    async def _do_due_work(self, outage: BrokerOutage) -> None:
        """Polls the database for rows that are due, and runs a loop for each kind of them until the stop."""
        settings = self._settings
        ports = self._ports
        stop = self._stop
        policy = DispatchPolicy(stale_after=timedelta(seconds=settings.stale_seconds), retry=retry_policy(settings))
        stranded_interval = policy.stale_after / 10
        deliveries = Deliveries(ports, delivery_policy(settings))

        async with asyncio.TaskGroup() as tasks:
            # Jobs that need a message.
            refilling = tasks.create_task(self._refill_queues(policy))
            find_stranded = partial(find_stranded_jobs, ports, stranded_interval)
            tasks.create_task(_repeat(stop, stranded_interval.total_seconds(), find_stranded))
            tasks.create_task(self._dispatch(policy, outage))

            # Deletions, erasures and webhooks.
            tasks.create_task(self._whenever(DueWork.JOBS, partial(finish_due_deletions, ports)))
            tasks.create_task(self._whenever(DueWork.ERASURES, partial(erase_accounts, ports, stop)))
            tasks.create_task(deliveries.run(self._due.wakeups(DueWork.DELIVERIES), stop))

            # Files that no job reads.
            reader = EmbeddedReader(ports, self._renderer, self._held.renders)
            reading = tasks.create_task(self._whenever(DueWork.FILES, reader.read_due_files))

            # The poll starts last, so that the other loops already wait for its first result.
            tasks.create_task(_repeat(stop, settings.dispatch_interval_seconds, self._due.poll))

            await stop.wait()
            self._due.stop()
            refilling.cancel()
            reading.cancel()

    async def _run_jobs(self, outage: BrokerOutage) -> None:
        """Consumes messages and runs their jobs until the stop."""
        settings = self._settings
        ports = self._ports
        claimer = self._claimer
        policy = _process_policy(self._settings)
        documents = DocumentFiles()
        runner = JobRunner(
            ports,
            self._renderer,
            policy,
            claimer,
            marks=self._marks,
            documents=documents,
            tally=self._tally,
            recovery=self._recovery,
        )

        log.info("worker started", processes=settings.worker_processes, capacity=claimer.prefetch)
        with closing(documents):
            await consume(
                ports.messages,
                runner,
                outage,
                self._fitness,
                self._stop,
                prefetch=claimer.prefetch,
                shutdown_seconds=settings.shutdown_seconds,
            )

    async def _serve_render_calls(self, health: FitnessWatcher) -> None:
        """Renders pictures for gateways that wait for them. Those have no job and no message."""
        requests = RequestRenderer(self._ports, self._renderer, self._held.renders, self._marks, self._tally)
        await self._ports.renders.serve(
            requests.render, self._settings.worker_processes, self._stop, health, requests.kind
        )

    async def _measure_backlog(self) -> None:
        self._claimer.record_jobless_messages(await measure(self._ports, self._tally))

    def _start_chores(self, tasks: asyncio.TaskGroup) -> list[asyncio.Task[None]]:
        """Gives each chore a loop of its own, so that none waits for another."""
        upkeep = upkeep_policy(self._settings)
        pause = partial(_pause, self._stop)
        often = min(LONGEST_TICK_SECONDS, self._settings.sweep_interval_seconds / 2)
        chores = (
            partial(do_chores, self._ports, upkeep),
            partial(sweep_if_due, self._ports, upkeep, pause),
            partial(delete_expired_results, self._ports),
        )
        watch = tasks.create_task(watch_for_clone(self._ports, STORE_UNCLAIMED.set))
        return [watch, *(tasks.create_task(_repeat(self._stop, often, chore)) for chore in chores)]

    async def _refill_queues(self, policy: DispatchPolicy) -> None:
        """Sends new messages if jobs wait while the queues are running out."""
        polls = count()
        async for _ in self._due.wakeups(DueWork.WAITING):
            if self._claimer.is_idle or next(polls) % BUSY_POLLS_PER_REFILL == 0:
                await refill_queues(self._ports, policy.stale_after, is_idle=self._claimer.is_idle)

    async def _dispatch(self, policy: DispatchPolicy, outage: BrokerOutage) -> None:
        """Sends messages for due jobs, such as retries and the jobs of dead workers."""
        # The first round doesn't wait for a poll. It gives up a picture that kills workers, before that picture's old
        # message makes this worker claim it.
        await dispatch_due(self._ports, self._tally, policy, self._stop.is_set)
        async for _ in self._due.wakeups(DueWork.JOBS):
            await dispatch_due(self._ports, self._tally, policy, self._stop.is_set, outage.is_ongoing)

    async def _whenever(self, kind: DueWork, work: Callable[[], Awaitable[None]]) -> None:
        async for _ in self._due.wakeups(kind):
            await work()


async def _repeat(stop: asyncio.Event, seconds: float, work: Callable[[], Awaitable[None]]) -> None:
    while not stop.is_set():
        await work()
        # A random pause, so that many workers don't ask at the same moment.
        await sleep_or_stop(stop, seconds * random.uniform(0.5, 1.5))  # noqa: S311 - not for security


async def _pause(stop: asyncio.Event, seconds: float) -> bool:
    await sleep_or_stop(stop, seconds)
    return not stop.is_set()


def _process_policy(settings: Settings) -> ProcessPolicy:
    lease = timedelta(seconds=settings.lease_seconds)
    stale_after = timedelta(seconds=settings.stale_seconds)
    return ProcessPolicy(
        lease=lease,
        retry=retry_policy(settings),
        database_timeout=lease,
        stale_after=stale_after,
        limits=settings.limits,
        render_seconds=settings.render_seconds,
    )


def upkeep_policy(settings: Settings) -> UpkeepPolicy:
    presets = [*settings.named_processings.values(), *settings.default_renditions.values()]
    return UpkeepPolicy(
        sweep_every=timedelta(seconds=settings.sweep_interval_seconds),
        paces_sweep="sweep_interval_seconds" not in settings.model_fields_set,
        grace=timedelta(seconds=settings.sweep_grace_seconds),
        retention_rules=settings.retention_rules(),
        has_one_clock=settings.is_one_process,
        remembers_names=settings.remember_names,
        trash_for=settings.retention.trash_for,
        keep_events_for=timedelta(days=settings.event_days),
        keep_audit_for=timedelta(days=settings.audit_days),
        preset_marks=frozenset(mark_id for preset in presets for mark_id in preset.marks),
    )


def delivery_policy(settings: Settings) -> DeliveryPolicy:
    return DeliveryPolicy(
        link_of=lambda row: settings.link(row.image_id, row.processing),
        link_keys=settings.signing_keys,
        max_renditions=settings.max_renditions,
        retention=settings.retention,
    )


def retry_policy(settings: Settings) -> RetryPolicy:
    return RetryPolicy(
        max_attempts=settings.max_attempts,
        max_outages=settings.max_outages,
        waits_for_files=settings.missing_files_may_return,
    )
