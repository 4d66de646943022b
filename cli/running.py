"""Runs a program on the event loop, with logs, traces, signals and a scratch folder for its temporary files."""

import asyncio
import gc
from collections.abc import Awaitable, Callable, Coroutine
from typing import TYPE_CHECKING, Any

import uvloop

from cli.installation import configure_logging
from cli.messages import EXPECTED_ERRORS
from common.observability.tracing import exporting
from common.runtime.scratch import scratch_folder
from common.runtime.stop_signals import handling_stop, notify_watchdog

if TYPE_CHECKING:
    from common.config.settings import Settings


def run(name: str, settings: Settings, program: Callable[[asyncio.Event], Awaitable[None]]) -> None:
    """Runs a program to its end.

    SIGTERM and SIGINT set the event that it gets. `name` is the service's name in traces.

    Until the program calls `mark_working`, a signal also ends the process a second later.
    """
    configure_logging(settings.log_level, settings.log_format)
    from common.observability.log_output import log_loop_error  # here, because `configure_logging` imports it faster

    gc.freeze()  # what the imports made stays anyway, and searching it for garbage stops everything else
    gc.enable()  # `cli.start` turns it off for the commands that call the API

    async def until_signal() -> None:
        loop = asyncio.get_running_loop()
        stop = asyncio.Event()
        loop.set_exception_handler(log_loop_error)

        def request_stop(number: int) -> None:
            notify_watchdog(number)
            loop.call_soon_threadsafe(stop.set)

        # The loop's own handlers would run only after the imports that block it.
        with handling_stop(request_stop):
            await program(stop)

    try:
        with scratch_folder(), exporting(settings.otel_exporter_otlp_endpoint, name):
            uvloop.run(until_signal())
    except ExceptionGroup as group:
        _, unexpected = group.split(EXPECTED_ERRORS)
        if unexpected is not None:
            raise
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        raise error from None


async def finishes(work: Coroutine[Any, Any, None], stop: asyncio.Event) -> bool:
    """Runs the work and raises what it raises.

    If `stop` is set first, cancels it and returns False.
    """
    working = asyncio.create_task(work)
    stopping = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait([working, stopping], return_when=asyncio.FIRST_COMPLETED)
        if working.done():
            working.result()
        return working.done()
    finally:
        working.cancel()
        stopping.cancel()
        await asyncio.wait([working, stopping])
