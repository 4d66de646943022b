"""Sets up the logs' output: their format, and how much the libraries and the event loop may log."""

import asyncio
import json
import logging
import socket
import sys
import time
from functools import lru_cache
from typing import Any, Literal, TextIO

import structlog
from structlog.contextvars import merge_contextvars
from structlog.processors import ExceptionRenderer
from structlog.typing import EventDict, Processor

from common.observability import tracing
from common.observability.logger import NAME, log

# These libraries would repeat with a traceback what the adapters log in one line, or log the content of rows and
# pictures.
QUIETENED = {
    "aio_pika": logging.CRITICAL,
    "aiokafka": logging.CRITICAL,
    "aiormq": logging.CRITICAL,
    "aiohttp": logging.WARNING,
    "aiosqlite": logging.WARNING,
    "alembic": logging.WARNING,
    "asyncio": logging.WARNING,
    "botocore": logging.WARNING,
    "httpcore": logging.WARNING,
    "httpx": logging.WARNING,
    "opentelemetry": logging.WARNING,
    "PIL": logging.WARNING,
    "sqlalchemy": logging.WARNING,
    "urllib3": logging.ERROR,
    "uvicorn": logging.WARNING,
}


class _JsonLine:
    """A structlog processor that adds the context, trace ids, level, timestamp and logger's name, and renders JSON.

    Every request logs a line, and a chain of structlog's processors is slower.
    """

    def __init__(self, render_exception: ExceptionRenderer) -> None:
        self._render_exception = render_exception
        self._encode = json.JSONEncoder(default=repr).encode

    def __call__(self, logger: Any, level: str, event: EventDict) -> str:
        seconds, microseconds = divmod(time.time_ns() // 1000, 1_000_000)
        event = merge_contextvars(logger, level, event)
        event.update(tracing.ids(), level=level, timestamp=f"{_iso_time(seconds)}.{microseconds:06}Z", logger=NAME)
        if "exc_info" in event:
            event = self._render_exception(logger, level, event)
        return self._encode(event)


@lru_cache(maxsize=1)
def _iso_time(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


def log_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """An exception handler that logs as the default one does.

    The exception is a name lookup that fails after its caller has left.

    When a connection attempt times out, uvloop doesn't cancel the future of its lookup, and nobody else can reach that
    future. This happens when a service's container stops, because its name then takes seconds to fail. The caller has
    reported the outage.
    """
    error = context.get("exception")
    if isinstance(error, socket.gaierror) and type(context.get("future")) is asyncio.Future:
        log.debug("an abandoned name lookup failed", reason=str(error))
    else:
        loop.default_exception_handler(context)


class _Lines:
    """Writes lines.

    Like the standard library's handlers, it ignores errors: a closed terminal must not stop any work.
    """

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def msg(self, line: str) -> None:
        try:
            self._stream.write(line + "\n")
            self._stream.flush()
        except OSError, ValueError:
            pass

    debug = info = warning = error = critical = msg


def _add_trace(_: Any, __: str, event: EventDict) -> EventDict:
    return {**event, **tracing.ids()}


def _add_own_name(_: Any, __: str, event: EventDict) -> EventDict:
    event["logger"] = NAME
    return event


def configure_logging(level: str, form: Literal["auto", "json", "text"]) -> None:
    """Logs each event as one line to standard error, as JSON or as text.

    `auto` means text on a terminal.

    Our own events don't go through the standard library's logging, which would take longer than the rest of many
    requests. Those of libraries do.
    """
    text = form == "text" or (form == "auto" and sys.stderr.isatty())
    shared: list[Processor] = [
        merge_contextvars,
        _add_trace,
        structlog.stdlib.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
    ]
    # By default, structlog adds local variables to tracebacks. They could contain tokens and pictures.
    render_exception = ExceptionRenderer(structlog.tracebacks.ExceptionDictTransformer(show_locals=False))
    final: list[Processor] = (
        [structlog.dev.ConsoleRenderer(colors=sys.stderr.isatty(), exception_formatter=structlog.dev.plain_traceback)]
        if text
        else [render_exception, structlog.processors.JSONRenderer()]
    )
    structlog.configure(
        processors=[*shared, _add_own_name, *final] if text else [_JsonLine(render_exception)],
        logger_factory=lambda *_: _Lines(sys.stderr),
        wrapper_class=structlog.make_filtering_bound_logger(level),
        cache_logger_on_first_use=True,
    )
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=[*shared, structlog.stdlib.add_logger_name],
            processors=[structlog.stdlib.ProcessorFormatter.remove_processors_meta, *final],
        )
    )
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name, least in QUIETENED.items():
        logging.getLogger(name).setLevel(least)
    logging.getLogger("uvicorn.access").propagate = False
