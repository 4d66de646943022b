"""A TCP proxy that does to connections what networks and dying services do.

It can cut, freeze, delay, throttle, and lose one direction.

It runs in a thread with an event loop of its own, so that tests with and without one use it alike. Its methods return
once what they ask for is in force.
"""

import asyncio
import random
import socket
import struct
import threading
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Literal, Self
from weakref import WeakSet

Direction = Literal["to_server", "from_server"]

CHUNK_BYTES = 64 * 1024
UNAVAILABLE_RESPONSE = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


class Proxy:
    """A context manager: listens on a free port of loopback while it is open.

    `passed_bytes`: by direction.

    `distance_seconds`: how much later each piece of a response arrives. It is no fault, so `heal` leaves it.
    """

    def __init__(self, upstream_port: int, host: str = "127.0.0.1") -> None:
        self._upstream = (host, upstream_port)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name=f"proxy-to-{upstream_port}", daemon=True)
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.Task[None]] = set()
        self._writers: set[asyncio.StreamWriter] = set()
        self.port = 0
        self.distance_seconds = 0.0
        self.passed_bytes: Counter[Direction] = Counter()
        self._passing: asyncio.Event | None = None
        self._refuses = self._is_unavailable = False
        self._lost: Direction | None = None
        self._delay_seconds = 0.0
        self._to_hold: bytes | None = None
        self._released = asyncio.Event()
        self._bytes_per_second: float | None = None
        self._withheld: dict[asyncio.Event, Sequence[bytes]] = {}
        self._silenced: WeakSet[asyncio.StreamWriter] = WeakSet()
        self._stalls: Callable[[], float] | None = None

    def __enter__(self) -> Self:
        self._thread.start()
        self._call(self._open)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._call(self._close)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()

    def _run(self) -> None:
        """Runs the proxy's event loop.

        The runner ends what is still under way when the loop is stopped, such as connections that were just accepted.
        """
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.get_loop().run_forever()

    def heal(self) -> None:
        """Passes everything, what was held too: as at the start."""
        self._call(self._heal)

    def cut(self) -> None:
        """Resets all connections, and refuses new ones until it is healed."""
        self._call(self._cut)

    def reset(self) -> None:
        """Resets all connections; lets new ones through."""
        self._call(self._reset)

    def freeze(self) -> None:
        """Open and silent: bytes are held in both directions until it is healed."""
        self._call(self._freeze)

    def silence_old(self) -> None:
        """The open connections pass nothing any more, as if a NAT had forgotten them.

        New ones work. `heal` doesn't end this.

        The server sees such a connection end when its client closes it.
        """
        self._call(self._silence_old)

    def stall(self, share: float, seconds: float, seed: int = 0) -> None:
        """Holds this share of the pieces for so long, in both directions."""
        dice = random.Random(seed)
        self._stalls = lambda: seconds * (dice.random() < share)

    def lead_to(self, port: int) -> None:
        """New connections go to another port, as after a change in DNS."""
        self._upstream = (self._upstream[0], port)

    def swallow(self, direction: Direction) -> None:
        """Bytes of one direction are lost; those of the other pass."""
        self._lost = direction

    def delay(self, seconds: float) -> None:
        """Each piece is passed on that much later."""
        self._delay_seconds = seconds

    def hold(self, containing: bytes) -> None:
        """Holds the next piece that contains these bytes until it is healed.

        Other connections go on.
        """
        self._released = asyncio.Event()
        self._to_hold = containing

    @contextmanager
    def withholding(self, marks: Sequence[bytes]) -> Iterator[None]:
        """Holds each piece for the server that contains a mark.

        Its connection is reset in the end, so it never arrives.

        `heal` doesn't end this, so it can be there together with another fault.
        """
        ended = asyncio.Event()
        self._loop.call_soon_threadsafe(self._withheld.__setitem__, ended, marks)
        try:
            yield
        finally:
            self._loop.call_soon_threadsafe(self._withheld.pop, ended)
            self._loop.call_soon_threadsafe(ended.set)

    def throttle(self, bytes_per_second: float) -> None:
        self._bytes_per_second = bytes_per_second

    def respond_503(self) -> None:
        """Responds to connections as an overloaded HTTP service does."""
        self._call(self._be_unavailable)

    @property
    def connections(self) -> int:
        """How many are open."""
        return len(self._connections)

    def _call[T](self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        return asyncio.run_coroutine_threadsafe(work(), self._loop).result(30)

    async def _open(self) -> None:
        self._passing = asyncio.Event()
        self._passing.set()
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]

    async def _close(self) -> None:
        if self._server is not None:
            # asyncio leaks a connection that it accepts just before the close. Three iterations bring one to `_accept`.
            self._loop.remove_reader(self._server.sockets[0].fileno())
            for _ in range(3):
                await asyncio.sleep(0)
            self._server.close()
        await self._reset()

    async def _heal(self) -> None:
        self._refuses = self._is_unavailable = False
        self._lost = None
        self._delay_seconds = 0.0
        self._bytes_per_second = None
        self._to_hold = self._stalls = None
        self._released.set()
        if self._passing is not None:
            self._passing.set()

    async def _cut(self) -> None:
        self._refuses = True
        await self._reset()

    async def _be_unavailable(self) -> None:
        self._is_unavailable = True
        await self._reset()

    async def _silence_old(self) -> None:
        self._silenced.update(self._writers)

    async def _freeze(self) -> None:
        if self._passing is not None:
            self._passing.clear()

    async def _reset(self) -> None:
        for writer in list(self._writers):
            _send_reset(writer)
        connections = list(self._connections)
        for connection in connections:
            connection.cancel()
        if connections:
            await asyncio.wait(connections)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """A task that is cancelled before it has begun closes nothing, so that is done here."""

        def end(task: asyncio.Task[None]) -> None:
            self._connections.discard(task)
            self._writers.discard(writer)
            writer.close()

        self._writers.add(writer)
        task = self._loop.create_task(self._carry(reader, writer))
        self._connections.add(task)
        task.add_done_callback(end)

    async def _carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            if self._refuses:
                _send_reset(writer)
            elif self._is_unavailable:
                # Closing with unread bytes would reset the connection before the client sees the response.
                await reader.read(CHUNK_BYTES)
                writer.write(UNAVAILABLE_RESPONSE)
                await writer.drain()
            else:
                await self._connect(reader, writer)
        except OSError:
            _send_reset(writer)

    async def _connect(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        there, to_server = await asyncio.open_connection(*self._upstream)
        self._writers.add(to_server)
        try:
            async with asyncio.TaskGroup() as ways:
                ways.create_task(self._pass_on(reader, to_server, "to_server"))
                ways.create_task(self._pass_on(there, writer, "from_server"))
        except* OSError:
            while writer in self._silenced and await reader.read(CHUNK_BYTES):  # nor does the server's reset arrive
                pass
            _send_reset(writer)
            _send_reset(to_server)
        finally:
            self._writers.discard(to_server)
            to_server.close()

    async def _pass_on(self, source: asyncio.StreamReader, target: asyncio.StreamWriter, direction: Direction) -> None:
        """Copies bytes until the end of the stream, and passes that on too."""
        while chunk := await source.read(CHUNK_BYTES):
            if direction == "to_server" and (ended := self._end_of_withholding(chunk)):
                await ended.wait()
                raise ConnectionResetError
            if self._to_hold and self._to_hold in chunk:
                self._to_hold = None
                await self._released.wait()
            if self.distance_seconds and direction == "from_server":
                await asyncio.sleep(self.distance_seconds)
            if self._stalls:
                await asyncio.sleep(self._stalls())
            if self._delay_seconds:
                await asyncio.sleep(self._delay_seconds)
            if self._bytes_per_second:
                await asyncio.sleep(len(chunk) / self._bytes_per_second)
            if self._passing is not None:
                await self._passing.wait()
            if self._lost != direction and target not in self._silenced:
                target.write(self._passed(chunk))
                self.passed_bytes[direction] += len(chunk)
                await target.drain()
        if self._passing is not None:
            await self._passing.wait()
        if target.can_write_eof() and (direction == "to_server" or target not in self._silenced):
            target.write_eof()

    def _end_of_withholding(self, chunk: bytes) -> asyncio.Event | None:
        return next((ended for ended, marks in self._withheld.items() if any(mark in chunk for mark in marks)), None)

    def _passed(self, chunk: bytes) -> bytes:
        return chunk


class KafkaProxy(Proxy):
    """Kafka's responses tell clients its address.

    This puts the proxy's port there, so that they don't go around it.
    """

    def _passed(self, chunk: bytes) -> bytes:
        host, port = self._upstream
        return chunk.replace(host.encode() + port.to_bytes(4), host.encode() + self.port.to_bytes(4))


def _send_reset(writer: asyncio.StreamWriter) -> None:
    """Closing with no time to linger sends RST in place of FIN."""
    connection = writer.get_extra_info("socket")
    if connection is not None and connection.fileno() >= 0:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()
