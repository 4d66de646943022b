"""Logs the errors that reach the event loop."""

import asyncio
import socket
from typing import Any

from common.observability.telemetry import log


def log_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """An exception handler that logs as the default one does, except for a name lookup that fails after its caller has left.

    When a connection attempt times out, uvloop doesn't cancel the future of its lookup, and nobody else can reach that future. This
    happens when a service's container stops, because its name then takes seconds to fail. The caller has reported the outage."""
    error = context.get("exception")
    if isinstance(error, socket.gaierror) and type(context.get("future")) is asyncio.Future:
        log.debug("an abandoned name lookup failed", reason=str(error))
    else:
        loop.default_exception_handler(context)
