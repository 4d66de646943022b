"""Runs the gateway and the worker in one process, for `serve` and `standalone`."""

import asyncio
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from typing import TYPE_CHECKING

from cli.one_process.earlier_backups import expiring_earlier_backups
from cli.one_process.example_url import example_url
from cli.one_process.source_options import record_sources
from common.config.settings import Settings
from common.errors import Unavailable
from common.observability.telemetry import log
from common.ports import Ports
from common.runtime.http_server import listen, serve
from common.runtime.stop_signals import mark_working
from common.usecases.mark_store import check_store_at_start, keep_only_own_marker
from common.wiring import open_ports
from gateway.app import create_app
from gateway.http.metrics_port import listen_for_metrics
from gateway.server import LimitedProtocol
from gateway.tickets.routes.bucket_cors import applying_bucket_cors
from gateway.url_settings import served_sources
from gateway.watch_erasures import watching_erasures
from worker.app import open_renderer, run_worker
from worker.jobs.dispatch_due import refill_queues

if TYPE_CHECKING:
    from common.adapters.dev_issuer import DevIssuer


@asynccontextmanager
async def running_service(
    settings: Settings,
    stop: asyncio.Event,
    prepare_database: Callable[[Settings], DevIssuer | None],
    listener: socket.socket | None = None,
) -> AsyncIterator[Ports]:
    """Runs the gateway and the worker during the block. The caller holds the folder's lock.

    Args:
        prepare_database: migrates the database, and returns the built-in issuer if there is one.
        listener: the socket for the settings' port, if the caller has opened it.
    """
    sources = served_sources(settings).values()
    listener = listener or listen(settings.gateway_host, settings.gateway_port, "--port")
    record_sources(settings)
    # Prepare the database in a thread while the render processes start, because both take about as long.
    preparing = asyncio.create_task(asyncio.to_thread(prepare_database, settings))
    async with (
        open_renderer(settings) as renderer,
        open_ports(settings, issuer := await preparing, sources=sources, shares_keys=True) as ports,
        applying_bucket_cors(settings, ports.blobs),
    ):
        await _resume_jobs(settings, ports)
        await _prepare_store(settings, ports)
        LimitedProtocol.max_memory_bytes = settings.max_connections_bytes
        # The days count only from here, because whoever can't start on a restored database needs an earlier one.
        async with expiring_earlier_backups(settings.data_dir), asyncio.TaskGroup() as tasks:
            # The worker stops only after the gateway, because the gateway's last requests may still need renders.
            gateway_drained = asyncio.Event()
            tasks.create_task(run_worker(settings, ports, renderer, gateway_drained, with_health=False))
            app = create_app(settings, ports, issuer, stop, example_url=example_url(settings))

            async def serve_and_close() -> None:
                async with (
                    watching_erasures(ports, app.state.gateway.limits.erasing),
                    app.state.gateway.names.writing(),
                ):
                    for_metrics = listen_for_metrics(settings)
                    await serve(app, listener, stop, settings.shutdown_seconds, LimitedProtocol, for_metrics)
                await app.state.gateway.sources.flush()

            mark_working()
            gateway = tasks.create_task(serve_and_close())
            gateway.add_done_callback(lambda _: gateway_drained.set())
            try:
                yield ports
            finally:
                stop.set()


async def _resume_jobs(settings: Settings, ports: Ports) -> None:
    """Queues the jobs that the last run left unfinished."""
    try:
        await ports.dispatch.make_all_due()
        await refill_queues(ports, timedelta(seconds=settings.stale_seconds), claim_within=timedelta(0))
    except Unavailable as error:
        # This fails on a full disk. Start anyway: stored pictures can still be served, and the worker finds the
        # jobs later, when they are due.
        log.warning("unfinished images go on later", reason=error.reason)


async def _prepare_store(settings: Settings, ports: Ports) -> None:
    """Creates a local object store's folders, and marks the store as belonging to this database."""
    if settings.files_are_on_this_disk:
        # `check` creates the buckets' folders. Without them, every read would be reported as an outage of the store.
        with suppress(Unavailable):
            await ports.blobs.check()
    if settings.mode == "server":
        await check_store_at_start(ports)
        return
    # `standalone` takes the store without checking whose it is. Its pictures are always in its own data folder, so
    # another database's marker only means that a developer has deleted the database.
    with suppress(Unavailable):
        await keep_only_own_marker(ports)


def address_of(settings: Settings) -> str:
    """Returns the URL at which commands on this machine reach the service."""
    return f"http://localhost:{settings.gateway_port}"
