"""What runs in the processes of the pool. It is apart from pool.py so that they import little and start fast.

A fork server loads the decoders, and forks one render process after another. It never sees a picture, so each of them starts
without any. It has no threads, which would make forking unsafe.
"""

import ctypes
import gc
import os
import resource
import signal
import socket
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import NoReturn

from common.errors import DISK_FULL, PictureRefused
from common.formats import Limits
from common.images import Failure, FailureCode, Rendered

# Takes the source, the target, the canonical text of the processing and the limits. Returns what it wrote to the target, or None if
# that isn't a result.
RenderFunction = Callable[[Path, Path, str, Limits], Rendered | None]

_PR_SET_PDEATHSIG = 1
# Source: mallopt(3).
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_PERTURB = -1, -3, -6
_GLIBC = ctypes.CDLL(None) if hasattr(ctypes.CDLL(None), "mallopt") else None


Outcome = Rendered | None | Failure | OSError | str
"""What a child answers: what the function returned, why the picture is refused, that the disk is full, or the traceback of an error
in this program. Not every exception can be pickled."""


def memory_bytes() -> tuple[int, int]:
    """Returns how much address space and how much memory this process has. Works on Linux only."""
    address_space, resident = Path("/proc/self/statm").read_text(encoding="ascii").split()[:2]
    return int(address_space) * resource.getpagesize(), int(resident) * resource.getpagesize()


def render_in_child(
    render: RenderFunction,
    source: Path,
    target: Path,
    text: str,
    limits: Limits,
    cpu_seconds: float,
    more_bytes: int,
    resident_bytes: int,
) -> Outcome:
    """Renders a picture within limits.

    If the render takes more than `cpu_seconds` of CPU time, SIGPROF ends this process, even in the middle of C code. The render may
    take `more_bytes` of memory in addition to what earlier ones left here. If this process then has more than `resident_bytes`, it
    gives back what it has freed."""
    _limit_memory(more_bytes)
    signal.setitimer(signal.ITIMER_PROF, cpu_seconds)
    try:
        return render(source, target, text, limits)
    except PictureRefused as error:
        return Failure(code=error.failure_code, detail=error.detail)
    except MemoryError:
        return Failure(
            code=FailureCode.MEMORY_LIMIT,
            detail="Rendering this picture takes more memory than a picture may have. Send a smaller picture, or ask for less.",
        )
    except Exception as error:  # noqa: BLE001 - whatever it is, it must cross the pipe
        return error if isinstance(error, OSError) and error.errno in DISK_FULL else traceback.format_exc()
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        if _GLIBC is not None and memory_bytes()[1] > resident_bytes:
            _GLIBC.malloc_trim(0)


def serve_forks() -> None:
    """Is the fork server, until the worker ends. The worker's requests come on standard input, which is a socket.

    Each request brings two pipes for a new render process, and ends the one before. The exit code is the last of its answers."""
    os.closerange(3, 1 << 16)  # uvloop leaves a second copy of the socket open
    keep_freed_memory()
    _load_decoders()
    _quieten_decoders()
    gc.freeze()  # otherwise each render process would copy every page that its garbage collector looks at
    worker, server = socket.socket(fileno=0), os.getpid()
    while pipes := socket.recv_fds(worker, 1, 2)[1]:
        # Nothing is written here. It becomes readable when the render process ends.
        ended, alive = os.pipe()
        with Connection(pipes[0], writable=False) as orders, Connection(pipes[1], readable=False) as answers:
            if not (child := os.fork()):
                worker.close()
                _serve_renders(server, orders, answers)
            os.close(alive)
            wait([worker, ended])
            os.close(ended)
            os.kill(child, signal.SIGKILL)
            with suppress(BrokenPipeError):
                answers.send(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))


def _serve_renders(server: int, orders: Connection, answers: Connection) -> NoReturn:
    """Answers each order twice: with None when it begins, and with its outcome."""
    try:
        _die_with(server)
        while True:
            order = orders.recv()
            answers.send(None)
            answers.send(render_in_child(*order))
    finally:
        os._exit(1)


def _die_with(parent: int) -> None:
    """Ends this process if its parent is killed. On other systems than Linux, it ends when it next looks for work."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:
        os._exit(1)


def keep_freed_memory() -> None:
    """Keeps a picture's memory for the next one. By default glibc gives it back at once, and the kernel clears it again, page by
    page. Blocks that are larger than most pictures need still go back. Without glibc this does nothing.

    glibc overwrites what it keeps, so that nobody sees an earlier picture if a decoder ever leaves part of one unwritten."""
    if _GLIBC is not None:
        _GLIBC.mallopt(_M_MMAP_THRESHOLD, 64 << 20)
        _GLIBC.mallopt(_M_TRIM_THRESHOLD, 128 << 20)
        _GLIBC.mallopt(_M_PERTURB, 0xFF)  # for what is freed; new memory comes as zeros


def _load_decoders() -> None:
    """Imports them before any picture, whose memory limit they would count against. numpy's threads for linear algebra would take
    more memory than all else, and are never used."""
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    import numpy  # noqa: F401 - for the first JPEG

    import worker.imaging  # noqa: F401 - for the first picture
    from worker.decoding.png import load_crate

    load_crate()  # for the first PNG


def _quieten_decoders() -> None:
    """Keeps what C and Rust code writes about damaged files out of the log. Errors come back as values."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), 2)


def _limit_memory(more_bytes: int) -> None:
    """Limits the address space to `more_bytes` more than this process has now. Systems other than Linux count differently."""
    if sys.platform == "linux":
        _, most = resource.getrlimit(resource.RLIMIT_AS)
        limit = memory_bytes()[0] + more_bytes
        resource.setrlimit(resource.RLIMIT_AS, (limit if most == resource.RLIM_INFINITY else min(limit, most), most))
