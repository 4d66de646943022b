"""Renders in child processes, each with a limit of CPU time and memory.

A picture that goes over a limit fails for good.

- A child renders for one owner only, and has none of the worker's secrets. So a decoder that reads beyond its memory
  finds nothing of anybody else. One fork server forks all children (fork_server.py), and idle ones wait for their
  owners (idle_processes.py).
- On Linux, a child is in a sandbox, and the worker checks its responses. So a decoder that is taken over can't read
  others' pictures either.
- If a child hangs or crashes, only the picture that it rendered loses an attempt. If the fork server ends, none does.
- If a child is killed, as when the container's memory runs out, its render is repeated with no other child beside it.
  The picture loses an attempt only if that child is killed too.
- No child outlives the worker. A signal to the worker's process group doesn't end what is being rendered.
- A child that keeps too much memory after a picture releases it.

Only open files and small values travel between the processes. The caller limits how many renders wait.
"""

import asyncio
import os
import signal
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import BinaryIO, Self

from common.config.settings import Settings
from common.domain.images.embedded import Embedded
from common.domain.images.rendition import Failure, FailureCode, Measured, Rendered
from common.domain.jobs import abilities
from common.domain.processings.processing import Processing
from common.domain.processings.render_options import DEFAULT_OPTIONS, RenderOptions
from common.domain.steps.plugin import PluginFailed, PluginStep
from common.errors import PictureRefused, RenderFailed, RenderInterrupted, Unavailable
from common.formats import Format, Size
from common.formats.sniffing import SNIFFED_BYTES, sniff
from common.observability.telemetry import CHILDREN_LOST, CHILDREN_USED, POOL_RESTARTS, log
from common.ports.renderer import FACE_MODELS, INSTALL_MODELS, ResultBuffer
from common.runtime.cgroups import usable_bytes
from common.runtime.cpu_meter import metered
from common.runtime.face_models import are_installed
from common.runtime.plugins import plugin_names
from worker.pool.files import Files
from worker.pool.idle_processes import IdleProcesses, default_idle_bytes
from worker.pool.installed import fonts_and_packages
from worker.pool.process_handles import ForkServer, RenderProcess
from worker.pool.render_process import ChildRequest, DiskFull, Outcome, PluginFault, RenderFunction
from worker.pool.responses import crashed, take_result
from worker.pool.shared_size import shared_processing
from worker.pool.unnamed_files import open_source, open_target, read_only, unnamed_file

# What the children run. The worker only names these functions, because importing them would load the decoders.
RENDER = "worker.imaging.rendering:render"
SHARE = "worker.imaging.shared_decode:share"
READ_EMBEDDED = "worker.imaging.rendering:read_embedded"
MEASURE = "worker.imaging.opening:measure"
# A render may meet a dead idle process, and then a dead fork server, before it gets a new one.
_MAX_PROCESSES_PER_RENDER = 3
# `render_seconds` limits CPU time. A render takes longer on a busy machine, but if it takes this many times as long, it
# hangs.
HANG_FACTOR = 10
# resvg and PDFium abort when they get no memory. The sandbox lets no process send a signal, so there `abort` ends with
# another.
_ABORTS = (signal.SIGABRT, signal.SIGSEGV, signal.SIGTRAP, signal.SIGILL)


class _ProcessLost(Exception):
    """A render process has ended through no fault of the picture, so another one can take the render."""


class _ProcessKilled(Exception):
    """A render process got SIGKILL, which the kernel sends when memory runs out.

    Other processes may have taken that memory.
    """


@dataclass(frozen=True, slots=True)
class _Request:
    """One piece of work for a render process.

    `function` names what the process runs, as `module:name`. `cpu_seconds` is the limit that applies.
    """

    function: str
    files: Files
    processing: Processing
    owner: str
    cpu_seconds: float
    options: RenderOptions = DEFAULT_OPTIONS


class RenderPool:
    """The Renderer that runs each render in a child process.

    Leaving its context ends what is still being rendered.

    `render` is a function of a module, or its name as `module:name`. `is_sandboxed` says whether every child that has
    rendered so far was in the sandbox, and `has_face_models` whether the fork server has loaded them.
    """

    def __init__(self, settings: Settings, render: RenderFunction | str = RENDER, spare_processes: int = 0) -> None:
        self._settings = settings
        self._render = render if isinstance(render, str) else f"{render.__module__}:{render.__name__}"
        self._slots = settings.worker_processes + spare_processes
        idle_bytes = default_idle_bytes() if settings.render_idle_bytes is None else settings.render_idle_bytes
        self._idle = IdleProcesses(self._slots, idle_bytes, settings.render_idle_seconds)
        self._free = asyncio.Semaphore(self._slots)
        self._next_in_queue = asyncio.Lock()
        self._restarting = asyncio.Lock()
        self._is_closed = False
        self.is_sandboxed = True
        self.has_face_models = False
        self._installed: list[str] = []

    async def __aenter__(self) -> Self:
        self._server = await self._start_server()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._is_closed = True
        self._idle.end_all()
        async with self._restarting:
            await self._server.stop()

    def abilities(self) -> str:
        names = list(self._installed)
        if self.has_face_models or are_installed(self._settings.models_dir):
            names.append(abilities.FACE_MODELS)
        return "\n".join(names)

    def end_idle_processes(self) -> None:
        self._idle.end_all()

    async def render(
        self,
        source: Path | bytes,
        target: Path | ResultBuffer,
        processing: Processing,
        owner: str,
        marks: Sequence[Path | bytes] = (),
        shared: BinaryIO | None = None,
        *,
        options: RenderOptions = DEFAULT_OPTIONS,
    ) -> Rendered:
        """Renders in a child, and checks its result. Cancelling this ends the child."""
        if self._settings.keep_copyright:
            options = replace(options, keeps_credit=True)
        if options.reads_embedded:
            options = replace(options, reads_position=self._settings.read_position)
        cpu_seconds = self._cpu_limit(options.cpu_seconds)

        with open_target(target) as written:
            # The inputs are closed first, so that their memory is free before the result is read.
            with ExitStack() as inputs:
                source_file = inputs.enter_context(open_source(source))
                mark_files = [inputs.enter_context(open_source(mark)) for mark in marks]
                files = Files(source_file, written, shared, mark_files)
                request = _Request(self._render, files, processing, owner, cpu_seconds, options)
                rendered = await self._result_of(request)

            if not isinstance(rendered, Rendered):
                raise RuntimeError("a render process responded without a result")
            if rendered.embedded is not None:
                rendered = replace(rendered, embedded=self._as_read(rendered.embedded))
            return await take_result(rendered, written, target, self._settings.max_result_bytes)

    async def measure(
        self, source: Path | bytes, owner: str, cpu_seconds: float, page: int = 1, original_size: Size | None = None
    ) -> Measured:
        with open_source(source) as reading, unnamed_file(0) as unused:
            files = Files(reading, unused)
            options = RenderOptions(original_size=original_size)
            request = _Request(MEASURE, files, Processing(page=page), owner, self._cpu_limit(cpu_seconds), options)
            measured = await self._result_of(request)
        if not isinstance(measured, Measured):
            raise crashed()
        return measured

    async def read_embedded(self, source: Path | bytes, owner: str) -> Embedded:
        with open_source(source) as reading, unnamed_file(0) as unused:
            files = Files(reading, unused)
            options = RenderOptions(reads_position=self._settings.read_position)
            request = _Request(READ_EMBEDDED, files, Processing(), owner, self._settings.render_seconds, options)
            embedded = await self._result_of(request)
        if not isinstance(embedded, Embedded):
            raise crashed()
        return self._as_read(embedded)

    def _as_read(self, embedded: Embedded) -> Embedded:
        """The setting decides whether a position is kept, whatever a render process sends."""
        return embedded.as_read(with_position=self._settings.read_position)

    async def share(
        self, source: Path | bytes, size: Size, requested: Sequence[Processing], owner: str
    ) -> BinaryIO | None:
        shared = shared_processing(size, requested)
        if shared is None:
            return None
        width, height = shared.leading_resize.size_after(size) if shared.leading_resize else size
        options = RenderOptions(original_size=size)
        bytes_per_pixel = 4 if shared.needs_colours else 1

        try:
            with open_source(source) as reading, unnamed_file(width * height * bytes_per_pixel) as pixels:
                await self._result_of(
                    _Request(SHARE, Files(reading, pixels), shared, owner, self._settings.render_seconds, options)
                )
                return read_only(pixels)
        except (Unavailable, RenderFailed, OSError) as error:
            # Without shared pixels, each render decodes the file itself, and reports its own error. Only the time
            # limit is raised here, because each render would use up the whole time again.
            if isinstance(error, PictureRefused) and error.failure_code is FailureCode.TIME_LIMIT:
                raise
        except RuntimeError as error:
            log.error("picture not shared between renditions", error=str(error))
        return None

    def _cpu_limit(self, requested_seconds: float | None) -> float:
        """Returns the CPU time for a render. A caller can only shorten the configured time."""
        configured = self._settings.render_seconds
        return min(requested_seconds or configured, configured)

    async def _result_of(self, request: _Request) -> Rendered | Measured | Embedded | None:
        """Runs the request in a child. Returns its result, or raises the error that the child reports."""
        match await self._outcome_in_slot(request):
            case Failure(code=code, detail=detail, mark_id=mark_id, lacking=lacking):
                raise PictureRefused(code, detail, mark_id, lacking=lacking)
            case DiskFull(errno=number):
                raise OSError(number, os.strerror(number))
            case PluginFault() as fault:
                raise _plugin_failed(fault, request.processing)
            case str() as traceback:  # A child reports an unexpected exception as the text of its traceback.
                raise RuntimeError(f"in a render process:\n{traceback}")
            case rendered:
                return rendered

    async def _outcome_in_slot(self, request: _Request) -> Outcome:
        """Waits for a slot, and returns a child's response. If that child is killed, tries once more alone.

        Raises RenderFailed if the child ends, and Unavailable if none begins or the fork server ends again and again.
        """
        message = self._message_for(request)
        try:
            async with self._occupy(1):
                if request.processing.needs_faces:
                    await self._require_face_models()
                return await self._send_to_live_process(request, message)
        except _ProcessKilled:
            log.warning(
                "render process killed, probably for lack of memory; trying again alone", memory_bytes=usable_bytes()
            )
        return await self._retry_alone(request, message)

    async def _retry_alone(self, request: _Request, message: bytes) -> Outcome:
        """Runs the request while no other child takes any memory."""
        try:
            async with self._occupy(self._slots):
                self._idle.end_all()
                return await self._send_to_live_process(request, message)
        except _ProcessKilled:
            raise _out_of_memory() from None

    def _message_for(self, request: _Request) -> bytes:
        """Returns the request and the operator's limits, as they are sent to a child.

        The open files aren't in these bytes, so senders need both this message and the request.
        """
        return ChildRequest(
            mark_count=len(request.files.marks),
            function=request.function,
            processing=request.processing.canonical,
            options=request.options,
            limits=self._settings.limits,
            cpu_seconds=request.cpu_seconds,
            more_bytes=self._settings.render_memory_bytes,
            resident_bytes=self._settings.render_resident_bytes,
        ).encode()

    @asynccontextmanager
    async def _occupy(self, slots: int) -> AsyncIterator[None]:
        """Holds so many slots.

        Callers get them in order, so one that needs all neither starves nor deadlocks with another.
        """
        with ExitStack() as held:
            async with self._next_in_queue:
                for _ in range(slots):
                    await self._free.acquire()
                    held.callback(self._free.release)
            yield

    async def _send_to_live_process(self, request: _Request, message: bytes) -> Outcome:
        """Runs the request in one of its owner's processes, and in a new one if that process is lost."""
        for number in range(_MAX_PROCESSES_PER_RENDER):
            with suppress(_ProcessLost):
                async with self._process_for(request.owner, must_be_new=number > 0) as process:
                    await self._begin(process, request, message)
                    return await self._wait_for_response(process, request)
        raise Unavailable("renderer", "its child processes end before they render anything")

    async def _begin(self, process: RenderProcess, request: _Request, message: bytes) -> None:
        """Sends the request to the process. Raises _ProcessLost if it doesn't begin to render."""
        if not await process.begins(message, request.files):
            if not self._server.is_lost:
                log.warning("render process lost while idle; starting another")
                POOL_RESTARTS.inc()
            raise _ProcessLost
        self.is_sandboxed &= process.is_sandboxed

    async def _wait_for_response(self, process: RenderProcess, request: _Request) -> Outcome:
        """Returns what the process responds, or raises an error that says why it doesn't."""
        try:
            with metered(process.pid, request.cpu_seconds):
                response = await process.response(self._settings.render_seconds * HANG_FACTOR)
        except EOFError:  # The fork server has ended, and its children with it.
            request.files.empty_target()
            raise _ProcessLost from None
        except TimeoutError:
            CHILDREN_LOST.labels("hung").inc()
            log.error("renderer hung")
            detail = "The renderer hung on this picture. Try it in another format."
            raise RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, detail) from None

        if not isinstance(response, int):
            return response

        # A number is the exit code of a process that has ended without a response. A signal's number is negated.
        exit_code = response
        if exit_code == -signal.SIGKILL:
            CHILDREN_LOST.labels("crashed").inc()
            request.files.empty_target()
            raise _ProcessKilled
        raise _error_for_exit(exit_code, request)

    @asynccontextmanager
    async def _process_for(self, owner: str, *, must_be_new: bool) -> AsyncIterator[RenderProcess]:
        """Lends an idle process of this owner, or a new one.

        Afterwards it waits for the owner's next render, unless the body raises or it has done its share of renders.
        """
        await self._replace_lost_server()
        process = self._idle.take(None if must_be_new else owner)
        kept = None
        try:
            CHILDREN_USED.labels("reused" if process else "new").inc()
            process = process or RenderProcess(self._server, owner)
            yield process
            if process.renders < self._settings.render_tasks_per_child and not self._is_closed:
                kept = process
        finally:
            self._idle.release(kept)
            if process and not kept:
                process.end()

    async def _start_server(self) -> ForkServer:
        settings = self._settings
        installed = fonts_and_packages(settings.fonts_dir)
        self._installed = [*installed, *abilities.NEW_STEPS, *map(abilities.of_plugin, plugin_names())]
        self.has_face_models = are_installed(settings.models_dir)
        models_dir = settings.models_dir if self.has_face_models else None
        return await ForkServer.start(self._render.partition(":")[0], settings.fonts_dir, models_dir)

    async def _require_face_models(self) -> None:
        """Checks that the face models are loaded, or raises Unavailable.

        If they were installed meanwhile, a new fork server loads them.

        The renders that end with the old one are repeated, and lose no attempt.
        """
        async with self._restarting:
            if self.has_face_models:
                return
            if not are_installed(self._settings.models_dir):
                reason = f"fill:face and redact:faces need models that the worker lacks. Run `{INSTALL_MODELS}` on it."
                raise Unavailable(FACE_MODELS, reason, lacking=abilities.FACE_MODELS)
            log.info("face models found; restarting the fork server")
            self._server.kill()

    async def _replace_lost_server(self) -> None:
        async with self._restarting:
            if self._is_closed:
                raise Unavailable("renderer", "it has stopped")
            if self._server.is_lost:
                log.warning("fork server lost; starting another")
                POOL_RESTARTS.inc()
                self._idle.end_all()
                await self._server.stop()
                self._server = await self._start_server()


def _error_for_exit(exit_code: int, request: _Request) -> RenderFailed:
    """Counts a render process that has ended, and returns the error for its picture."""
    if exit_code == -signal.SIGPROF:
        CHILDREN_LOST.labels("time-limit").inc()
        detail = (
            f"Rendering this picture takes more than {request.cpu_seconds:g} seconds of computing. "
            "Send a smaller picture, or ask for fewer steps."
        )
        return PictureRefused(FailureCode.TIME_LIMIT, detail)

    CHILDREN_LOST.labels("crashed").inc()
    log.error("renderer crashed", exit_code=exit_code)
    if -exit_code not in _ABORTS:
        return crashed()

    kinds = {_format_of(file) for file in (request.files.source, *request.files.marks)}
    if Format.PDF in kinds:
        detail = (
            "This page of the PDF takes more memory than a picture may have, or is damaged. Ask for a smaller picture."
        )
        return PictureRefused(FailureCode.MEMORY_LIMIT, detail)
    if Format.SVG in kinds:
        detail = (
            "Drawing this SVG takes more memory than a picture may have. "
            "Simplify its filters, or ask for a smaller picture."
        )
        return PictureRefused(FailureCode.MEMORY_LIMIT, detail)
    return crashed()


def _out_of_memory() -> RenderInterrupted:
    """Logs that a render doesn't fit, and returns its error.

    It isn't final, because another worker may have more memory.
    """
    size = usable_bytes()
    log.error(
        "render process killed although it ran alone; give the container or machine more memory", memory_bytes=size
    )
    detail = (
        f"Memory ran out while rendering this picture: the service's container or machine has {size >> 20} MiB. "
        "Send a smaller picture, or ask the operator for more memory."
    )
    return RenderInterrupted(FailureCode.MEMORY_LIMIT, detail)


def _plugin_failed(fault: PluginFault, processing: Processing) -> RenderInterrupted:
    """Logs a plugin's bug, and returns its error.

    Users don't see the plugin's message, which may reveal details of the machine.
    """
    step = next((each for each in processing.steps if isinstance(each, PluginStep) and each.name == fault.step), None)
    if step is None:
        return crashed()
    log.error("plugin failed", step=step.name, plugin=step.package, error=fault.summary, traceback=fault.traceback)
    detail = f"The plugin's step {step.name} has failed. The picture is not to blame. Tell the operator."
    error = RenderInterrupted(FailureCode.ATTEMPTS_EXHAUSTED, detail)
    error.__cause__ = PluginFailed(step.name, fault.summary)
    return error


def _format_of(file: BinaryIO) -> Format | None:
    return sniff(os.pread(file.fileno(), SNIFFED_BYTES, 0))
