"""What runs in the fork server.

It loads the decoders, and forks all of a worker's render processes.

It never reads from a render process's socket, so it sees nobody's picture, and each process starts without any. It has
no threads, which would make forking unsafe. It never waits for a render process that still runs, because all others
would wait too.
"""

import errno
import gc
import os
import select
import signal
import socket
import struct
import sys
from contextlib import suppress
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name
from typing import NamedTuple

from common.formats import Format
from worker.pool.render_process import keep_freed_memory, release_freed_memory, respond, serve_renders
from worker.pool.sandbox import Sandbox

# A request is the worker's number for a render process. If it brings a socket, the process is forked. Otherwise it is
# killed.
REQUEST = struct.Struct("Q")


class _Forked(NamedTuple):
    """A process that the fork server has started.

    `ended` is a pipe that nothing is written to.

    It becomes readable when the process ends.
    """

    pid: int
    channel: int
    ended: int


def serve_forks(module: str, fonts_folder: str | None = None, models_folder: str | None = None) -> None:
    """Runs the fork server until the worker ends.

    `module` has the render function.

    The worker's requests come on standard input, which is a socket. A render process's exit code is the last of its
    responses.
    """
    os.closerange(3, 1 << 16)  # uvloop leaves a second copy of the socket open
    keep_freed_memory()
    gc.disable()  # nearly all objects that the imports create stay alive
    _load_decoders()
    import_module("worker.imaging.svg.resvg_library").load(fonts_folder)
    if models_folder:
        import_module("worker.imaging.faces").load(Path(models_folder))
    import_module("worker.imaging.steps.plugins").prepare_plugins()
    import_module(module)
    _rehearse()
    sandbox = Sandbox()
    gc.freeze()  # otherwise each render process would copy every page that its garbage collector looks at
    gc.enable()
    release_freed_memory()
    _ForkLoop(socket.socket(fileno=0), sandbox).run()


class _ForkLoop:
    def __init__(self, worker: socket.socket, sandbox: Sandbox) -> None:
        self._worker = worker
        self._sandbox = sandbox
        self._forked: dict[bytes, _Forked] = {}

    def run(self) -> None:
        while True:
            numbers = {forked.ended: number for number, forked in self._forked.items()}
            ready = select.select([self._worker.fileno(), *numbers], [], [])[0]
            for ended in numbers.keys() & ready:
                self._reap(numbers[ended])
            if self._worker.fileno() in ready and not self._serve_request():
                break
        for forked in self._forked.values():
            os.kill(forked.pid, signal.SIGKILL)
        for number in list(self._forked):
            self._reap(number)

    def _serve_request(self) -> bool:
        """Returns False if the worker has ended."""
        number, channels, *_ = socket.recv_fds(self._worker, REQUEST.size, 1)
        if channels:
            try:
                self._fork(number, channels[0])
            except OSError:  # too many processes, or too little memory
                _report_end(channels[0], errno.EAGAIN)
        elif number in self._forked:
            os.kill(self._forked[number].pid, signal.SIGKILL)
        return bool(number)

    def _fork(self, number: bytes, channel: int) -> None:
        server = os.getpid()
        (ended, alive) = os.pipe()
        try:
            if not (pid := os.fork()):
                self._become_render_process(server, channel, ended)
        except OSError:
            os.close(ended)
            raise
        finally:
            os.close(alive)
        self._forked[number] = _Forked(pid, channel, ended)

    def _become_render_process(self, server: int, channel: int, ended: int) -> None:
        """Never returns.

        With the server's sockets, the process could take other owners' pictures.
        """
        try:
            self._worker.close()
            os.close(ended)
            for other in self._forked.values():
                os.close(other.channel)
                os.close(other.ended)
            serve_renders(server, socket.socket(fileno=channel), self._sandbox)
        finally:
            os._exit(1)

    def _reap(self, number: bytes) -> None:
        pid, channel, ended = self._forked.pop(number)
        os.close(ended)
        os.kill(pid, signal.SIGKILL)  # it may only have closed its pipe
        _report_end(channel, os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))


def _report_end(channel: int, exit_code: int) -> None:
    os.set_blocking(channel, False)  # the process may have filled its socket
    with suppress(OSError):
        respond(channel, exit_code)
    os.close(channel)


def _load_decoders() -> None:
    """Imports all that a render may need, which it can't do in the sandbox.

    numpy's threads for linear algebra would take more memory than all else, and are never used.
    """
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    for name in (
        "worker.imaging.rendering",
        "PIL.WebPImagePlugin",
        "encodings.ascii",
        "encodings.latin_1",
        "encodings.utf_16_be",
    ):
        import_module(name)
    for traits in (kind.traits for kind in Format):
        if not traits.optional_package or find_spec(traits.optional_package):
            for load in traits.loads:
                resolve_name(load)()
    import_module("worker.imaging.subject.network").load_weights()
    import_module("PIL.Image").preinit()


def _rehearse() -> None:
    """On Linux only: some libraries of macOS don't survive a fork once they were used."""
    if sys.platform == "linux":
        with suppress(Exception):  # the worker's self-test meets the same error, and explains it
            import_module("worker.imaging.rendering").rehearse()
