"""`image-processor gateway`: runs the gateway under uvicorn, in one process or in several that share a port.

With several, the first process is only a supervisor, which starts the others and replaces those that die. The
subclasses of uvicorn's server and supervisor make them stop promptly, even while they are still starting.
"""

import asyncio
import gc
import logging
import multiprocessing
import os
import signal
import sys
import tempfile
import threading
from contextlib import ExitStack, suppress
from importlib import import_module
from types import FrameType

import uvicorn
from starlette.types import ASGIApp, Receive, Scope, Send
from uvicorn.supervisors import Multiprocess

from cli.server.check_start import check_link_key
from common.config.settings import Settings
from common.errors import NotMigrated, Unavailable
from common.observability.log_output import configure_logging, log_loop_error
from common.observability.telemetry import log
from common.observability.tracing import exporting
from common.runtime.http_server import (
    allow_open_files,
    duplicate_sockets,
    listen,
    server_config,
    warn_of_platform_port,
    watching_process,
)
from common.runtime.plugins import load_plugins, plugin_names
from common.runtime.scratch import restore_scratch_folder, scratch_folder
from common.runtime.stop_signals import handling_stop, mark_working, notify_watchdog
from common.usecases.guard_database import DatabaseGuard, watch_for_clone
from common.wiring import open_ports
from gateway.http.metrics_port import listen_for_metrics

# The import path of uvicorn's HTTP protocol class. It is a string, so that the supervisor needn't load the gateway.
PROTOCOL = "gateway.server:LimitedProtocol"
# How long a thread may keep the GIL while another waits. While a thread parses a hostile upload, the event loop waits
# this long after each system call, so Python's default of 0.005 would slow all other requests.
GIL_SWITCH_SECONDS = 0.001
# How long the start waits for the database. On a busy machine, the first connection can take more than a second.
DATABASE_TIMEOUT_SECONDS = 5
SIGTERM_REPEAT_SECONDS = 0.2


def run_gateway(settings: Settings) -> None:
    """Serves until SIGTERM or SIGINT, then finishes running requests.

    Raises WrongConfiguration.

    Starts even while services are unavailable or the database isn't migrated: `/health/ready` says so.
    """
    check_link_key(settings)
    configure_logging(settings.log_level, settings.log_format)
    plugins = plugin_names()
    if plugins:
        log.info("plugins loaded", steps=plugins)
    allow_open_files()
    warn_of_platform_port(settings.gateway_port, "GATEWAY_PORT")

    # Docker Compose puts a container into its DNS before the gateway in it is ready. With `once_served`, the port
    # refuses connections until then, so that a proxy tries another gateway instead of waiting.
    listener = listen(settings.gateway_host, settings.gateway_port, "GATEWAY_PORT", once_served=True)
    # Set up tracing and check the database once before any process starts. Wrong settings then give one error message,
    # and not one from each process.
    with exporting(settings.otel_exporter_otlp_endpoint, "gateway"):
        is_database_verified = asyncio.run(_verify_database(settings))

    processes = settings.gateway_processes
    application = GatewayProcess(settings, is_database_verified)
    config = server_config(application, settings.shutdown_seconds, PROTOCOL, "on", processes)
    sockets = [*duplicate_sockets(listener), *listen_for_metrics(settings)]
    if processes == 1:
        # uvicorn raises the signal again once it has finished. Without this, a normal stop would look like a crash.
        with handling_stop(lambda _: sys.exit(0)):
            _Server(config).run(sockets)
        return
    with scratch_folder() as folder:
        # Each process writes its metrics to files in this folder, so that any of them can report the totals.
        os.environ["PROMETHEUS_MULTIPROC_DIR"] = str(folder)
        logging.getLogger("uvicorn").setLevel(logging.INFO)  # uvicorn reports a dead process at this level.
        _Supervisor(config, sockets).run()


async def _verify_database(settings: Settings) -> bool:
    """Checks that the gateway may serve the database, and returns whether that could be confirmed.

    Returns False if the database is unreachable or not yet migrated. Each process then repeats the check later.

    Raises WrongConfiguration if the gateway must not serve this database.
    """
    async with open_ports(settings) as ports:
        guard = DatabaseGuard(ports, has_development_key=settings.has_development_link_key)
        try:
            async with asyncio.timeout(DATABASE_TIMEOUT_SECONDS):
                await guard.check()
        except NotMigrated as error:
            log.warning("waiting for the migration", reason=error.detail)
        except Unavailable, TimeoutError:
            pass  # Start anyway, because the database may come back.
    return guard.is_verified


class _Server(uvicorn.Server):
    """The server of a gateway with only one process.

    It passes each stop signal on to the watchdog, a thread that ends the process if the signal came during the start.
    """

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        notify_watchdog(sig)
        super().handle_exit(sig, frame)


class _StopRequested(BaseException):
    """Raised by the signal handler, to break out of the supervisor's loop at once.

    uvicorn's own handler only queues the signal, and acts on it after every starting process has passed a health check.
    """


class _Supervisor(Multiprocess):
    """Starts the gateway's processes, replaces dead ones, and stops them all as soon as a signal arrives."""

    def run(self) -> None:
        def interrupt(number: int) -> None:
            # Python ignores the exception if the signal interrupts a `__del__`, so also queue it for uvicorn.
            self.signal_queue.append(number)
            raise _StopRequested

        mark_working()
        try:
            with handling_stop(interrupt):
                super().run()
        except _StopRequested:
            self.terminate_all()
            self.join_all()

    def join_all(self) -> None:
        """Waits for the processes to end, and sends them SIGTERM again and again.

        One signal isn't enough: if it arrives just before a process loads the gateway, uvicorn only notes it, and goes
        through the whole slow start. The next signal reaches the gateway's own handler, which exits at once.
        """
        while children := multiprocessing.active_children():
            for child in children:
                child.terminate()
            children[0].join(SIGTERM_REPEAT_SECONDS)

    def keep_subprocess_alive(self) -> None:
        """Replaces dead processes. uvicorn calls this regularly.

        A cleaner of temporary files may have removed the folder with the processes' metrics. A running process can't
        reopen its metrics files, so in that case all processes are restarted with a new folder.
        """
        with suppress(OSError):
            restore_scratch_folder()  # If it has to make a new folder, `gettempdir` returns that from then on.
        has_new_folder = os.environ["PROMETHEUS_MULTIPROC_DIR"] != tempfile.gettempdir()
        if has_new_folder and not self.should_exit.is_set():
            log.warning("the temporary folder was emptied, so the gateway's processes are replaced one by one")
            os.environ["PROMETHEUS_MULTIPROC_DIR"] = tempfile.gettempdir()
            self.restart_all()
        super().keep_subprocess_alive()

    def terminate_all(self) -> None:
        """Closes the port and stops the processes. New clients are then refused, instead of waiting for nothing."""
        for listener in self.sockets:
            listener.close()
        super().terminate_all()


class GatewayProcess:
    """The gateway as an application that uvicorn starts and stops in each of its processes."""

    _app: ASGIApp

    def __init__(self, settings: Settings, is_database_verified: bool = False) -> None:
        self._settings = settings
        self._is_database_verified = is_database_verified

    def __setstate__(self, state: dict[str, object]) -> None:
        """Unpickles this object in a new process, and uses that early moment to import the protocol's module.

        The import is slow. Here, SIGTERM still ends the process at once. Later, uvicorn would have installed its own
        handler, which defers the signal until the import is done.
        """
        import_module(PROTOCOL.partition(":")[0])
        vars(self).update(state)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handles an ASGI call: a request, or the one "lifespan" call that lasts from the start to the shutdown."""
        if scope["type"] != "lifespan":
            await self._app(scope, receive, send)
            return
        try:
            with ExitStack() as exit_on_signal:
                # Until the gateway has started, there is nothing to finish, so a signal ends the process at once.
                exit_on_signal.enter_context(handling_stop(lambda _: os._exit(0)))
                await self._run_lifespan(scope, receive, send, exit_on_signal)
        except Exception as error:  # noqa: BLE001 - whatever it was, the other processes go on
            # Exit instead of raising: for an exception uvicorn would end all processes, but it replaces one that exits.
            log.error("gateway process failed", exc_info=error)
            os._exit(1)

    async def _run_lifespan(self, scope: Scope, receive: Receive, send: Send, exit_on_signal: ExitStack) -> None:
        """Opens the services before the first request, and closes them after the last one.

        Closes `exit_on_signal` when the gateway is ready, so that uvicorn handles signals from then on.
        """
        # These imports take seconds. At the top of the module, they would run before this process can answer the
        # supervisor's health checks.
        from gateway.app import create_app
        from gateway.server import LimitedProtocol
        from gateway.tickets.routes.bucket_cors import applying_bucket_cors
        from gateway.url_settings import served_sources
        from gateway.watch_erasures import watching_erasures

        settings = self._settings
        _set_up_process(settings)
        sources = served_sources(settings).values()
        LimitedProtocol.max_memory_bytes = settings.max_connections_bytes
        # The server sets this event when it begins to stop.
        stopping = asyncio.Event()
        scope["state"]["stopping"] = stopping

        with scratch_folder(), exporting(settings.otel_exporter_otlp_endpoint, "gateway"), watching_process():
            async with (
                open_ports(settings, sources=sources, shares_keys=True) as ports,
                applying_bucket_cors(settings, ports.blobs),
            ):
                guard = DatabaseGuard(
                    ports, has_development_key=settings.has_development_link_key, is_verified=self._is_database_verified
                )
                app = self._app = create_app(settings, ports, stopping=stopping, guard=guard)
                # The objects so far live as long as the process. Scanning them for garbage would only delay requests.
                gc.freeze()

                await receive()  # lifespan.startup
                exit_on_signal.close()
                mark_working()
                log.info("gateway started", host=settings.gateway_host, port=settings.gateway_port)
                await send({"type": "lifespan.startup.complete"})

                database_watches = [asyncio.create_task(guard.watch()), asyncio.create_task(watch_for_clone(ports))]
                async with (
                    watching_erasures(ports, app.state.gateway.limits.erasing),
                    app.state.gateway.names.writing(),
                ):
                    await receive()  # lifespan.shutdown
                for watch in database_watches:
                    watch.cancel()
                await asyncio.wait(database_watches)
                await app.state.gateway.sources.flush()
        log.info("gateway stopped")
        await send({"type": "lifespan.shutdown.complete"})


def _set_up_process(settings: Settings) -> None:
    """Applies the process-wide setup, which a new process doesn't inherit from the supervisor."""
    configure_logging(settings.log_level, settings.log_format)
    asyncio.get_running_loop().set_exception_handler(log_loop_error)
    _end_with_parent()
    load_plugins()
    sys.setswitchinterval(GIL_SWITCH_SECONDS)


def _end_with_parent() -> None:
    """Stops this process when its parent has died.

    Otherwise the orphan would keep serving, and the next gateway couldn't open the port.
    """
    parent = multiprocessing.parent_process()
    if parent is None:
        return

    def wait() -> None:
        parent.join()
        os.kill(os.getpid(), signal.SIGTERM)

    threading.Thread(target=wait, daemon=True).start()
