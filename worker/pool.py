"""Renders in child processes, each with a limit of CPU time and memory. A picture that goes over a limit fails for good.

- If a child hangs, crashes or is killed, only the picture that it rendered loses an attempt.
- No child outlives the worker. A signal to the worker's process group doesn't end what is being rendered.
- A child that keeps too much memory after a picture gives it back.

Only paths and small values travel between the processes. The caller limits how many renders wait.
"""

import asyncio
import os
import signal
from collections.abc import Iterator, Sequence
from concurrent.futures.process import BrokenProcessPool
from contextlib import contextmanager
from multiprocessing import active_children, get_context, resource_tracker
from pathlib import Path
from types import TracebackType
from typing import Self

from pebble import ProcessExpired, ProcessPool

from common.errors import PictureRefused, RenderFailed, RenderInterrupted, Unavailable
from common.formats import Size
from common.images import Failure, FailureCode, Rendered
from common.processing import Processing
from common.settings import Settings
from common.telemetry import CHILDREN_LOST, POOL_RESTARTS, log
from worker.child import Outcome, RenderFunction, become_child, render_in_child
from worker.imaging import render_file
from worker.shared import share_file, shared_beside, shared_processing

# `render_seconds` limits CPU time. A render takes longer on a busy machine, but if it takes this many times as long, it hangs.
HANG_FACTOR = 10
# A crash is reported after this time, in which a new child starts. Otherwise that owner's next picture would end the other child,
# too, and everybody's pictures would wait for starts.
RESTART_SECONDS = 1.0


class RenderPool:
    """A Renderer. Leaving its context ends what is still being rendered."""

    def __init__(self, settings: Settings, render: RenderFunction = render_file, spare_processes: int = 0) -> None:
        self._settings = settings
        self._processes = settings.worker_processes + spare_processes
        self._render = render
        self._pool: ProcessPool
        self._restarting = asyncio.Lock()

    async def __aenter__(self) -> Self:
        self._pool = self._start()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await asyncio.to_thread(_end, self._pool)

    async def render(self, source: Path, target: Path, processing: Processing) -> Rendered:
        """Cancelling this ends the child."""
        for _ in range(2):
            pool = self._pool
            try:
                outcome = await self._run(pool, self._render, source, target, processing)
            except BrokenProcessPool as error:
                # An idle child was killed before it began this render, so a new pool can take it.
                log.warning("render pool broken; starting another", reason=str(error))
                POOL_RESTARTS.inc()
                await self._replace(pool)
                continue
            match outcome:
                case Rendered():
                    return outcome
                case Failure(code=code, detail=detail):
                    raise PictureRefused(code, detail)
                case OSError() as disk_full:
                    raise disk_full
                case traceback:
                    raise RuntimeError(f"in a render process:\n{traceback}")
        raise Unavailable("renderer", "its child processes end before they render anything")

    async def share(self, source: Path, size: Size, wanted: Sequence[Processing]) -> None:
        shared = shared_processing(size, wanted)
        if shared is None:
            return
        try:
            outcome = await self._run(self._pool, share_file, source, shared_beside(source), shared)
        except (BrokenProcessPool, RenderInterrupted):
            return  # each render meets the same, and reports it
        if isinstance(outcome, str):
            log.error("picture not shared between renditions", error=outcome)

    async def _run(
        self, pool: ProcessPool, function: RenderFunction, source: Path, target: Path, processing: Processing
    ) -> Outcome:
        """Translates the pool's exceptions. Raises BrokenProcessPool if no child took the render."""
        settings = self._settings
        try:
            future = pool.schedule(
                render_in_child,
                args=(
                    *(function, source, target, processing.canonical, settings.limits),
                    *(settings.render_seconds, settings.render_memory_bytes, settings.render_resident_bytes),
                ),
                timeout=settings.render_seconds * HANG_FACTOR,
            )
        except RuntimeError as error:
            raise BrokenProcessPool(str(error)) from error
        try:
            return await asyncio.wrap_future(future)
        except TimeoutError:
            CHILDREN_LOST.labels("hung").inc()
            log.error("renderer hung")
            raise RenderInterrupted(
                FailureCode.ATTEMPTS_EXHAUSTED, "The renderer hung on this picture. Try it in another format."
            ) from None
        except ProcessExpired as error:
            lost = self._lost(error)
            await asyncio.sleep(RESTART_SECONDS)
            raise lost from None

    def _lost(self, error: ProcessExpired) -> RenderFailed:
        """Returns what the end of its child means for the picture."""
        if error.exitcode == -signal.SIGPROF:
            CHILDREN_LOST.labels("time-limit").inc()
            detail = (
                f"Rendering this picture takes more than {self._settings.render_seconds:g} seconds of computing. "
                "Send a smaller picture, or ask for fewer steps."
            )
            return PictureRefused(FailureCode.TIME_LIMIT, detail)
        CHILDREN_LOST.labels("crashed").inc()
        log.error("renderer crashed", exit_code=error.exitcode, pid=error.pid)
        return RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, "The renderer crashed on this picture. Try it in another format.")

    async def _replace(self, broken: ProcessPool) -> None:
        """Several renders may find the same pool broken; the first replaces it. The old pool ends before the new one starts, so
        that no two children write to one target."""
        async with self._restarting:
            if self._pool is broken:
                await asyncio.to_thread(_end, broken)
                self._pool = self._start()

    def _start(self) -> ProcessPool:
        """Raises Unavailable. Call this in a thread that outlives the pool: the children die with that thread (see child.py)."""
        # Blocks of up to a kilobyte would go into a cache that doesn't overwrite them (see `keep_freed_memory`).
        os.environ["GLIBC_TUNABLES"] = "glibc.malloc.tcache_count=0"
        pool = ProcessPool(
            max_workers=self._processes,
            max_tasks=self._settings.render_tasks_per_child,
            initializer=become_child,
            initargs=(os.getpid(),),
            context=get_context("spawn"),  # forking a process with threads is unsafe
        )
        try:
            with _signals_blocked():
                if not pool.active:  # asking starts it
                    raise BrokenProcessPool("it ended at once")
        except (BrokenProcessPool, OSError) as error:
            _end(pool)
            raise Unavailable("renderer", f"cannot start child processes: {error}") from error
        return pool


def _end(pool: ProcessPool) -> None:
    """Blocks. Kills the children before the pool closes its pipes and locks: a child that was still starting would complain about
    that on standard error, and the pool would wait for it."""
    pool.stop()  # type: ignore[no-untyped-call] # pebble annotates no function that returns nothing
    for child in active_children():
        child.kill()
    pool.join()


@contextmanager
def _signals_blocked() -> Iterator[None]:
    """The pool's threads inherit the mask, and so do the children that they start. So a signal to the process group can't end a
    child that is still starting. A started child leaves the group and unblocks SIGTERM (see child.py)."""
    resource_tracker.ensure_running()  # the first child would start it, and starting it unblocks both signals
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGINT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
