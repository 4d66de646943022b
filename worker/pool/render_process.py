"""What runs in a render process.

It is apart from renderer.py so that the fork server imports little and starts fast.

The worker sends each ChildRequest with its open files. The responses are lines of JSON, because the worker doesn't
trust them.
"""

import ctypes
import json
import os
import pickle
import resource
import signal
import socket
import sys
import traceback
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from functools import cache
from pathlib import Path
from typing import NamedTuple, NoReturn, Self
from uuid import UUID

from common.domain.images.embedded import Embedded
from common.domain.images.rendition import Failure, FailureCode, Measured, Rendered
from common.domain.processings.render_options import RenderOptions
from common.domain.steps.plugin import PluginFailed
from common.errors import DISK_FULL, PictureRefused
from common.formats import Limits
from common.formats.tiff_pages import remembering_pages
from worker.pool.files import MAX_FILES, Files
from worker.pool.last_picture import LastPicture
from worker.pool.sandbox import Sandbox

# Takes the files, the canonical text of the processing, the limits and the options. Returns what it wrote to the
# target, or None if that isn't a result, or what it has read.
RenderFunction = Callable[[Files, str, Limits, RenderOptions], Rendered | Measured | Embedded | None]

# The maximum size of a request, and of what is received at once.
MESSAGE_BYTES = 1 << 16
# JSON takes up to 12 bytes for a character of a caption.
RESPONSE_BYTES = 1 << 18
# Begins a process's first line, which has its id.
STARTED = b"@"
# Asks an idle process to release the memory that it has freed. It doesn't respond.
REST = b"-"
# The same, but it frees its last picture first.
FORGET = b"~"
_TRACEBACK_CHARACTERS = 8000
_SUMMARY_CHARACTERS = 500
_PR_SET_PDEATHSIG = 1
# Source: mallopt(3).
_M_TRIM_THRESHOLD = -1
_M_MMAP_THRESHOLD = -3
_M_PERTURB = -6
_GLIBC = ctypes.CDLL(None) if hasattr(ctypes.CDLL(None), "mallopt") else None


class ChildRequest(NamedTuple):
    """What the worker asks of a render process.

    `function` names a RenderFunction, as `module:name`.

    If the render takes more than `cpu_seconds` of CPU time, SIGPROF ends the process, even in the middle of C code. The
    render may take `more_bytes` of memory, in addition to up to `resident_bytes` that earlier ones left there.
    """

    mark_count: int
    function: str
    processing: str
    options: RenderOptions
    limits: Limits
    cpu_seconds: float
    more_bytes: int
    resident_bytes: int

    def encode(self) -> bytes:
        return pickle.dumps(tuple(self))

    @classmethod
    def decode(cls, message: bytes) -> Self:
        return cls(*pickle.loads(message))  # noqa: S301 - from the worker


@dataclass(frozen=True)
class DiskFull:
    errno: int


@dataclass(frozen=True)
class PluginFault:
    """A child's report of a bug in a plugin."""

    step: str
    summary: str
    traceback: str


Outcome = Rendered | Measured | Embedded | None | Failure | DiskFull | PluginFault | str
"""A child's response.

It is the function's result, why the picture is refused, that the disk is full, a plugin's mistake, or the traceback of
an error in this program.
"""


def memory_bytes() -> tuple[int, int]:
    """Returns how much address space and how much memory this process has.

    Works on Linux only.
    """
    address_space, resident = os.pread(_statm(os.getpid()), 100, 0).split()[:2]
    return int(address_space) * resource.getpagesize(), int(resident) * resource.getpagesize()


@cache
def _statm(pid: int) -> int:
    """Stays open, for the time in the sandbox."""
    return os.open("/proc/self/statm", os.O_RDONLY)


def render_in_child(last: LastPicture, descriptors: list[int], request: ChildRequest) -> Outcome:
    """Renders a picture within the request's limits."""
    _limit_memory(request.more_bytes, request.resident_bytes)
    signal.setitimer(signal.ITIMER_PROF, request.cpu_seconds)
    try:
        module, _, name = request.function.partition(":")
        render: RenderFunction = getattr(sys.modules[module], name)
        with ExitStack() as closing:
            files = Files.received(descriptors, request.mark_count, closing, last)
            closing.enter_context(
                remembering_pages(last.keep_document(request.options.document_sha256, files.read_source))
            )
            return render(files, request.processing, request.limits, request.options)
    except PictureRefused as error:
        return error.failure
    except PluginFailed as error:
        return PluginFault(error.step, str(error)[:_SUMMARY_CHARACTERS], _traceback())
    except MemoryError:
        return Failure(
            code=FailureCode.MEMORY_LIMIT,
            detail=(
                "Rendering this picture takes more memory than a picture may have. "
                "Send a smaller picture, or ask for less."
            ),
        )
    except Exception as error:  # noqa: BLE001 - whatever it is, the worker must hear of it
        if isinstance(error, OSError) and error.errno in DISK_FULL:
            return DiskFull(error.errno)
        return _traceback()
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        last.end_render()


def _traceback() -> str:
    return traceback.format_exc()[-_TRACEBACK_CHARACTERS:]


def _release_memory(last: LastPicture, resident_bytes: int) -> None:
    """Releases the memory that this process has freed, if it has more than `resident_bytes`.

    The last picture stays only if it takes nothing from the next render's limit (see `_limit_memory`).
    """
    if sys.platform != "linux":
        return
    address_space, resident = memory_bytes()
    if max(resident, address_space - _first_address_space()) > resident_bytes:
        last.forget()
    if resident > resident_bytes:
        release_freed_memory()


def release_freed_memory() -> None:
    if _GLIBC is not None:
        _GLIBC.malloc_trim(0)


def serve_renders(server: int, channel: socket.socket, sandbox: Sandbox) -> NoReturn:
    """Sends this process's id.

    Then responds twice to each request: when it begins, with whether this process is in the sandbox, and then with its
    outcome.
    """
    try:
        _die_with(server)
        _quieten_decoders()
        if sys.platform == "linux":
            _statm(os.getpid())
            with suppress(OSError):  # when memory runs out, the kernel kills a render process rather than the worker
                Path("/proc/self/oom_score_adj").write_bytes(b"1000")
        is_confined = sandbox.enter()
        respond(channel.fileno(), os.getpid(), STARTED)
        last = LastPicture()
        while True:
            message, descriptors, *_ = socket.recv_fds(channel, MESSAGE_BYTES, MAX_FILES)
            encoded = message.lstrip(REST + FORGET)  # several messages may arrive as one
            if message and not encoded:
                if FORGET in message:
                    last.forget()
                release_freed_memory()
                continue
            respond(channel.fileno(), is_confined)
            request = ChildRequest.decode(encoded)
            outcome = render_in_child(last, descriptors, request)
            _release_memory(last, request.resident_bytes)
            respond(channel.fileno(), outcome)
    finally:
        os._exit(1)


def respond(channel: int, response: Outcome | int, mark: bytes = b"") -> None:
    line = json.dumps(response, default=lambda value: str(value) if isinstance(value, UUID) else asdict(value))
    os.write(channel, mark + line.encode() + b"\n")


def _die_with(parent: int) -> None:
    """Ends this process if its parent is killed.

    On other systems than Linux, it ends when it next looks for work.
    """
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:
        os._exit(1)


def keep_freed_memory() -> None:
    """Keeps a picture's memory for the next one.

    By default glibc releases it at once, and the kernel clears it again, page by page. Blocks that are larger than most
    pictures need still go back. Without glibc this does nothing.

    glibc overwrites what it keeps, so that nobody sees an earlier picture if a decoder ever leaves part of one
    unwritten.
    """
    if _GLIBC is not None:
        _GLIBC.mallopt(_M_MMAP_THRESHOLD, 64 << 20)
        _GLIBC.mallopt(_M_TRIM_THRESHOLD, 128 << 20)
        _GLIBC.mallopt(_M_PERTURB, 0xFF)  # for what is freed; new memory comes as zeros


def _quieten_decoders() -> None:
    """Keeps what C and Rust code writes about damaged files out of the log.

    Errors come back as values.
    """
    nowhere = os.open(os.devnull, os.O_WRONLY)
    for output in (1, 2):
        os.dup2(nowhere, output)


@cache
def _first_address_space() -> int:
    """Before the first render."""
    return memory_bytes()[0]


def _limit_memory(more_bytes: int, resident_bytes: int) -> None:
    """Limits the address space to `more_bytes` more than this process has now.

    Systems other than Linux count differently.

    Earlier growth counts only up to `resident_bytes`. The heap keeps all addresses below its highest block, so crafted
    pictures could otherwise raise the limit step by step.
    """
    if sys.platform == "linux":
        _, hard_limit = resource.getrlimit(resource.RLIMIT_AS)
        limit = min(memory_bytes()[0], _first_address_space() + resident_bytes) + more_bytes
        resource.setrlimit(
            resource.RLIMIT_AS, (limit if hard_limit == resource.RLIM_INFINITY else min(limit, hard_limit), hard_limit)
        )
