"""The worker's handles on its fork server (see fork_server.py) and on its render processes (see render_process.py)."""

import asyncio
import errno
import os
import socket
import sys
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Self

from common.errors import Unavailable
from worker.pool.files import Files
from worker.pool.fork_server import REQUEST
from worker.pool.memory_usage import PrivateMemory
from worker.pool.render_process import FORGET, MESSAGE_BYTES, RESPONSE_BYTES, REST, STARTED, Outcome
from worker.pool.responses import parse_response

# How long a fork server may take to load the decoders, and to end.
START_SECONDS = 60
STOP_SECONDS = 5
# Children get only the environment variables that begin like this.
INHERITED = ("PYTHON", "PILLOW_", "LD_", "DYLD_", "MALLOC_", "LANG", "LC_")
# From Python 3.15 on, Pillow and the standard library import some modules only at their first use. The sandbox would
# forbid that.
_IMPORT_EAGERLY = (
    "import sys; hasattr(sys, 'set_lazy_imports_filter') and sys.set_lazy_imports_filter(lambda *_: False)"
)


class ForkServer:
    """When it ends, its render processes end too."""

    def __init__(self, process: asyncio.subprocess.Process, requests: socket.socket) -> None:
        self._process = process
        self._requests = requests
        self._numbers = count()
        self._is_killed = False
        self._passed: dict[int, socket.socket] = {}
        self._ended = asyncio.create_task(self._close_passed_at_end())

    @classmethod
    async def start(cls, module: str, fonts_dir: Path | None, models_dir: Path | None = None) -> Self:
        """Doesn't wait until it has loaded the decoders and `module`.

        Raises Unavailable.
        """
        environment = {name: value for name, value in os.environ.items() if name.startswith(INHERITED)}
        environment["PYTHONPATH"] = os.pathsep.join(sys.path)
        # Blocks of up to a kilobyte would go into a cache that doesn't overwrite them (see `keep_freed_memory`).
        environment["GLIBC_TUNABLES"] = "glibc.malloc.tcache_count=0"
        arguments = module, str(fonts_dir) if fonts_dir else None, str(models_dir) if models_dir else None
        program = f"{_IMPORT_EAGERLY}; from worker.pool.fork_server import serve_forks; serve_forks(*{arguments!r})"
        command = sys.executable, "-P", "-c", program
        try:
            ours, theirs = socket.socketpair()
            with ours, theirs:
                process = await asyncio.create_subprocess_exec(
                    *command, stdin=theirs.fileno(), env=environment, start_new_session=True
                )
                requests = socket.socket(fileno=ours.detach())
        except OSError as error:
            raise Unavailable("renderer", f"cannot start child processes: {error}") from error
        requests.settimeout(STOP_SECONDS)  # a send waits only if hundreds of requests are unread
        return cls(process, requests)

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_lost(self) -> bool:
        return self._is_killed or self._process.returncode is not None

    def fork(self, channel: socket.socket) -> int:
        """Asks for a render process that serves `channel`, and returns its number.

        If the server is lost, nobody serves it.

        This side's copy of `channel` stays open until `close_passed`, or until the process or the server ends. macOS
        may destroy a socket that its sender closes before it has arrived. Python's multiprocessing waits for the same
        reason (bpo-14669).
        """
        number = next(self._numbers)
        self._passed[number] = channel
        try:
            socket.send_fds(self._requests, [REQUEST.pack(number)], [channel.fileno()])
        except OSError:
            self.kill()
        if self.is_lost:
            self.close_passed(number)
        return number

    def close_passed(self, number: int) -> None:
        if channel := self._passed.pop(number, None):
            channel.close()

    async def _close_passed_at_end(self) -> None:
        """Lets the render processes' handles see the end of their sockets."""
        await self._process.wait()
        for number in list(self._passed):
            self.close_passed(number)

    def end(self, number: int) -> None:
        """Kills a render process."""
        self.close_passed(number)
        if self._requests.fileno() >= 0 and not self.is_lost:
            try:
                self._requests.sendall(REQUEST.pack(number))
            except OSError:
                self.kill()

    def kill(self) -> None:
        if not self.is_lost:
            self._is_killed = True
            with suppress(ProcessLookupError):
                self._process.kill()

    async def stop(self) -> None:
        """The server ends its render processes first.

        If it doesn't end in time, it is killed.
        """
        self._requests.close()
        with suppress(TimeoutError):
            await asyncio.wait_for(self._process.wait(), STOP_SECONDS)
        self.kill()
        await asyncio.shield(self._ended)


class RenderProcess:
    """Renders for one owner, for all its life."""

    def __init__(self, server: ForkServer, owner: str) -> None:
        self.owner = owner
        self.renders = self.pid = 0
        self.is_sandboxed = True
        self.memory: PrivateMemory | None = None
        self._server = server
        self._unread = b""
        self._rests = set[bytes]()
        self._channel, theirs = socket.socketpair()
        self._channel.setblocking(False)
        self._number = server.fork(theirs)

    def end(self) -> None:
        self._channel.close()
        self._server.end(self._number)

    def rest(self, *, keeps_picture: bool) -> None:
        """Lets an idle process release the memory that it keeps for its next render."""
        message = REST if keeps_picture else FORGET
        if message not in self._rests:
            self._rests.add(message)
            with suppress(OSError):  # its next request finds out
                self._channel.send(message)

    async def begins(self, request: bytes, files: Files) -> bool:
        """Sends an encoded ChildRequest, and returns whether the process has begun with it."""
        self.renders += 1
        self._rests.clear()
        try:
            with suppress(ConnectionError):  # the responses say why
                socket.send_fds(self._channel, [request], files.descriptors)
            if self.memory is None and not await self._starts():
                return False
            response = await self.response(START_SECONDS)
        except EOFError, BlockingIOError, TimeoutError:
            return False
        self.is_sandboxed &= response is not False
        return isinstance(response, bool)

    async def response(self, seconds: float) -> Outcome | int:
        """Returns the next response, or the exit code if the process has ended.

        Raises TimeoutError, and EOFError if the process has ended with its fork server.
        """
        line = await self._line(seconds)
        try:
            return parse_response(line)
        except ValueError:
            return errno.EPROTO  # an invalid response counts as a crash

    async def _starts(self) -> bool:
        """The first line can be trusted, because the process hasn't read a picture yet."""
        try:
            line = await self._line(START_SECONDS)
        except EOFError, TimeoutError:
            self._server.kill()  # it has ended, or it hangs
            return False
        self._server.close_passed(self._number)
        if line.startswith(STARTED):
            self.pid = int(line.removeprefix(STARTED))
            self.memory = PrivateMemory(self.pid)
        return self.memory is not None

    async def _line(self, seconds: float) -> bytes:
        async with asyncio.timeout(seconds):
            while b"\n" not in self._unread and len(self._unread) < RESPONSE_BYTES and (more := await self._receive()):
                self._unread += more
        if not self._unread:
            raise EOFError
        line, _, self._unread = self._unread.partition(b"\n")
        return line

    async def _receive(self) -> bytes:
        try:
            return await asyncio.get_running_loop().sock_recv(self._channel, MESSAGE_BYTES)
        except ConnectionResetError:
            return b""
