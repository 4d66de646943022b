"""Serves an ASGI application with uvicorn."""

import asyncio
import contextlib
import os
import re
import resource
import socket
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Literal

import uvicorn

from common.errors import WrongConfiguration
from common.observability.telemetry import LOOP_LAG_SECONDS, log
from common.runtime.freed_memory import keep_until_idle

# uvicorn's own, or "MODULE:CLASS".
Protocol = type[asyncio.Protocol] | str

BACKLOG = 2048
ACCEPTED_AT_ONCE = 16
# Longer than the 60 s of most proxies. Otherwise a proxy could send a request just as its connection closes.
IDLE_SECONDS = 75
LAG_INTERVAL_SECONDS = 0.5
# How much of a response the kernel may hold for a client that doesn't read. The default is megabytes, which hides slow
# readers.
UNSENT_BYTES = 64 * 1024
# The same for what a client has sent and isn't read yet. Linux doubles it. By default it grows to megabytes with a fast
# upload.
RECEIVED_BYTES = 256 * 1024
# A third of this is more connections than the default settings let callers use. macOS allows no more than 10,240.
OPEN_FILES = 10_240 if sys.platform == "darwin" else 65_536
# uvicorn replaces a process that doesn't respond for so long. A new one takes some seconds on a busy machine.
HEALTH_CHECK_SECONDS = 20


class _Server(uvicorn.Server):
    """Leaves signals to the caller, who may have more to stop."""

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


def listen(host: str, port: int, variable: str, *, once_served: bool = False) -> socket.socket:
    """Opens a listening socket; port 0 takes any free one.

    Raises WrongConfiguration naming `variable` if that is impossible.

    `once_served`: it only takes the port, and refuses connections until a server listens on it.
    """
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    # Connections inherit these two from their listener.
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVED_BYTES)
    if hasattr(socket, "TCP_NOTSENT_LOWAT"):
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, UNSENT_BYTES)
    try:
        listener.bind((host, port))
        if not once_served:  # clients that connect before the server is ready wait for it instead of being refused
            listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise WrongConfiguration(variable, f"cannot listen on {host}:{port}: {error.strerror or error}") from None
    return listener


def warn_of_platform_port(port: int, variable: str) -> None:
    """Warns if PORT, which hosting platforms set, names another port.

    Obeying it could move an existing installation's port.
    """
    value = os.getenv("PORT", "").strip()
    if re.fullmatch("[0-9]{1,5}", value) and 0 < int(value) <= 65_535 and int(value) != port:
        log.warning(
            f"PORT is {value}, but this program ignores it and listens on {port or 'a free port'}. "
            f"If your platform expects it on {value}, set {variable}={value}."
        )


def duplicate_sockets(listener: socket.socket) -> list[socket.socket]:
    """Returns the sockets for a server, which closes them.

    uvloop accepts one connection from each in a turn of the event loop. With only one, new connections would wait for
    seconds while the open ones keep the loop busy.
    """
    return [listener, *(listener.dup() for _ in range(ACCEPTED_AT_ONCE - 1))]


def allow_open_files() -> None:
    """Increases this process's limit on open files, which begins at 1024 on many systems and at 256 on macOS."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < OPEN_FILES:
        limit = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))


def max_connections() -> int:
    """A third of the files that this process may have open.

    Each request may need one more, and the services need theirs.
    """
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft // 3


def server_config(
    app: Callable[..., Any],
    drain_seconds: float,
    protocol: Protocol = "httptools",
    lifespan: Literal["on", "off"] = "off",
    processes: int = 1,
) -> uvicorn.Config:
    """Returns uvicorn's configuration for serving `app`.

    `drain_seconds`: how long running requests may take after the server was told to stop.
    """
    return uvicorn.Config(
        app,
        http=protocol,
        lifespan=lifespan,
        workers=processes,
        ws="none",
        log_config=None,
        access_log=False,
        server_header=False,
        proxy_headers=False,
        timeout_keep_alive=IDLE_SECONDS,
        timeout_graceful_shutdown=max(1, int(drain_seconds)),
        timeout_worker_healthcheck=HEALTH_CHECK_SECONDS,
    )


async def serve(
    app: Callable[..., Any],
    listener: socket.socket,
    stop: asyncio.Event,
    drain_seconds: float,
    protocol: Protocol = "httptools",
    further_listeners: Sequence[socket.socket] = (),
) -> None:
    """Serves until `stop` is set, then finishes running requests, for `drain_seconds` at most."""
    allow_open_files()
    server = _Server(server_config(app, drain_seconds, protocol))
    with watching_process():
        serving = asyncio.create_task(server.serve([*duplicate_sockets(listener), *further_listeners]))
        stopping = asyncio.create_task(stop.wait())
        try:
            await asyncio.wait([serving, stopping], return_when=asyncio.FIRST_COMPLETED)
        finally:
            stopping.cancel()
            server.should_exit = True
            await serving
            listener.close()


@contextlib.contextmanager
def watching_process() -> Iterator[None]:
    """Measures the event loop's lag and releases freed memory during the block.

    Needs a running event loop.
    """
    tasks = asyncio.create_task(_measure_lag()), asyncio.create_task(keep_until_idle())
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()


async def _measure_lag() -> None:
    """Whatever blocks the event loop delays every request of this process."""
    loop = asyncio.get_running_loop()
    while True:
        due = loop.time() + LAG_INTERVAL_SECONDS
        await asyncio.sleep(LAG_INTERVAL_SECONDS)
        LOOP_LAG_SECONDS.observe(max(0.0, loop.time() - due))
