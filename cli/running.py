"""Runs a program on the event loop, with logs, traces, a scratch folder and signals."""

import asyncio
import gc
import signal
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

import uvloop

from cli.errors import FORESEEN
from cli.installation import configure_logging
from cli.scratch import scratch_folder
from common.observability.tracing import exporting

if TYPE_CHECKING:
    from common.config.settings import Settings


def run(name: str, settings: "Settings", program: Callable[[asyncio.Event], Awaitable[None]]) -> None:
    """Runs a program to its end. SIGTERM and SIGINT set the event that it gets. `name` is the service's name in traces."""
    configure_logging(settings.log_level, settings.log_format)
    gc.freeze()  # what the imports made stays anyway, and searching it for garbage stops everything else

    async def until_signal() -> None:
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        await program(stop)

    try:
        with scratch_folder(), exporting(settings.otel_exporter_otlp_endpoint, name):
            uvloop.run(until_signal())
    except* FORESEEN as group:
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        raise error from None
