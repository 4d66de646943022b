"""Runs a program on the event loop, with logs, traces, signals and a scratch folder for its temporary files."""

import asyncio
import fcntl
import gc
import shutil
import signal
import tempfile
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TextIO

import uvloop

from cli.installation import configure_logging
from cli.messages import FORESEEN
from common.observability.tracing import exporting

if TYPE_CHECKING:
    from common.config.settings import Settings

PREFIX = "image-processor-"
LOCK = "lock"


@contextmanager
def scratch_folder() -> Iterator[Path]:
    """Makes Python put its temporary files into a new folder. If the process is killed, the next one to start removes it.

    The process holds a lock on a file in it, so others know that it is alive."""
    parent = Path(tempfile.gettempdir())
    _remove_dead(parent)
    folder, lock = _locked_folder(parent)
    with lock:
        before, tempfile.tempdir = tempfile.tempdir, str(folder)
        try:
            yield folder
        finally:
            tempfile.tempdir = before
            shutil.rmtree(folder, ignore_errors=True)


def _locked_folder(parent: Path) -> tuple[Path, TextIO]:
    """Tries again if another process removed the folder before it was locked."""
    while True:
        folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
        lock = (folder / LOCK).open("w", encoding="utf-8")
        fcntl.flock(lock, fcntl.LOCK_EX)
        if (folder / LOCK).exists():
            return folder, lock
        lock.close()


def _remove_dead(parent: Path) -> None:
    for lock in parent.glob(f"{PREFIX}*/{LOCK}"):
        # This fails if the folder's process is alive, or if it belongs to another user.
        with suppress(OSError), lock.open(encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(lock.parent, ignore_errors=True)


def run(name: str, settings: "Settings", program: Callable[[asyncio.Event], Awaitable[None]]) -> None:
    """Runs a program to its end. SIGTERM and SIGINT set the event that it gets. `name` is the service's name in traces."""
    from common.observability.log_output import log_loop_error  # here, because the help needs no library for logs

    configure_logging(settings.log_level, settings.log_format)
    gc.freeze()  # what the imports made stays anyway, and searching it for garbage stops everything else

    async def until_signal() -> None:
        asyncio.get_running_loop().set_exception_handler(log_loop_error)
        stop = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        await program(stop)

    try:
        with scratch_folder(), exporting(settings.otel_exporter_otlp_endpoint, name):
            uvloop.run(until_signal())
    except ExceptionGroup as group:  # before Python 3.11.4, `except*` would put the error into a group again
        if group.split(FORESEEN)[1] is not None:
            raise
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        raise error from None


async def finishes(work: Coroutine[Any, Any, None], stop: asyncio.Event) -> bool:
    """Runs the work and raises what it raises. If `stop` is set first, cancels it and returns False."""
    working, stopping = asyncio.create_task(work), asyncio.create_task(stop.wait())
    try:
        await asyncio.wait([working, stopping], return_when=asyncio.FIRST_COMPLETED)
        if working.done():
            working.result()
        return working.done()
    finally:
        working.cancel()
        stopping.cancel()
        await asyncio.wait([working, stopping])
