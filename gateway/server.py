"""Limits for connections, which uvicorn doesn't have: how slowly a client may read its answer, and how many files and bytes all
connections may take."""

import asyncio
import socket
from contextlib import suppress
from functools import partial
from typing import Any, ClassVar
from weakref import WeakKeyDictionary

from starlette.types import Message, Send
from uvicorn.protocols.http.httptools_impl import RequestResponseCycle
from uvicorn.server import ServerState

from common.config.settings import Settings
from common.runtime.serving import most_connections
from gateway.middleware import USUAL_HEAD_BYTES
from gateway.parsing import HEADER_BYTES, ParsingProtocol
from gateway.places import abandon
from gateway.room import Connection, Memory, make_room
from gateway.socket_buffers import ClosedConnection, buffers_of, empty_on_close

# A client has to read about 128 KiB of its answer in this time. Half of that is in the system's buffer (common/runtime/serving.py).
UNREAD_SECONDS = 30.0
# The memory of a connection and of a running request, beside what the client has sent.
CONNECTION_BYTES = 8 * 1024
REQUEST_BYTES = 40 * 1024
# What a download holds beside the bytes that it has written.
STREAM_BYTES = 128 * 1024


class LimitedProtocol(ParsingProtocol):
    """One connection of a gateway."""

    max_memory_bytes: ClassVar[int] = Settings.model_fields["max_connections_bytes"].default
    _memories: ClassVar[WeakKeyDictionary[ServerState, Memory]] = WeakKeyDictionary()

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        # The latest body of an answer. All of it stays in memory while any of it is unread.
        self._body_bytes = 0
        self._buffer_bytes = 0
        self._is_aborted = False
        self._unread_timer: asyncio.TimerHandle | None = None
        self._task: asyncio.Task[Any] | None = None
        self.used_at = self.loop.time()
        self.is_new = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn's
        super().connection_made(transport)
        # Any unread byte pauses the writing, and starts its timer. Otherwise `close` could wait for the client for ever.
        transport.set_write_buffer_limits(0)
        self._socket: socket.socket = transport.get_extra_info("socket")
        self._memory = self._memories.setdefault(self.server_state, Memory(self.max_memory_bytes))
        if len(self.connections) > most_connections() and len(alive := self._alive()) > most_connections():
            make_room(dict.fromkeys(alive, 1), most_connections(), "open files")
        self._memory.count(self)

    def _alive(self) -> list[Connection]:
        connections: set[Any] = self.connections  # those of this class, and closed ones
        return [each for each in connections if each.is_alive]

    @property
    def is_alive(self) -> bool:
        """A connection that is closing keeps its file and memory until the client has read its answer."""
        return self.flow.write_paused or not self.transport.is_closing()

    @property
    def memory_bytes(self) -> int:
        size: int = CONNECTION_BYTES + self._unparsed_bytes + len(self.flow.held) + HEADER_BYTES * len(self.headers or ())
        size += self._buffer_bytes
        if self.flow.write_paused:
            size += max(self._body_bytes, self.transport.get_write_buffer_size())
        if self.cycle:
            size += self.cycle.scope["state"]["head_bytes"]
        if not self.is_idle:
            size += REQUEST_BYTES + len(self.cycle.body) + (STREAM_BYTES if self.cycle.expected_content_length else 0)
        return size

    @property
    def subgroup(self) -> str | None:
        if self.group:
            return str(self.cycle.scope["path"])
        if self.is_new:  # those of a similar size count together, so that large ones don't push out the others
            return f"{self.memory_bytes.bit_length()} bits"
        return "" if self.cycle is None and self.memory_bytes <= CONNECTION_BYTES + USUAL_HEAD_BYTES else None

    @property
    def is_at_work(self) -> bool:
        """Never for a stranger, because an idle one may be a caller who has only just connected."""
        if self.group is None or self.flow.is_stalled:
            return False
        return not self.is_idle or self.flow.write_paused or buffers_of(self._socket).unsent_bytes > 0

    def abort(self) -> None:
        self._is_aborted = True
        self.transport.abort()
        self._drop_request()
        self.flow.resume_writing()

    def _drop_request(self) -> None:
        """Frees its memory at once. uvicorn would leave that to the garbage collector."""
        self.flow.held = b""
        if self.cycle:
            self.cycle.disconnected |= not self.is_idle
            self.cycle.body.clear()
            self.cycle.message_event.set()

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        self._memory.count(self)

    def measure_buffers(self) -> None:
        self._buffer_bytes = sum(buffers_of(self._socket))

    def on_response_complete(self) -> None:
        self.used_at = self.loop.time()
        self.cycle.body.clear()
        super().on_response_complete()
        self._memory.count(self)

    def _start_asgi_task(self, cycle: RequestResponseCycle, app: Any) -> None:
        async def after_reading(scope: Any, receive: Any, send: Any) -> None:
            self._task, self.is_new = asyncio.current_task(), False
            # Otherwise a second answer would wait in memory, where it isn't counted.
            await self.flow.drain()
            cycle.disconnected |= self.transport.is_closing()
            if not cycle.disconnected:
                await app(scope, receive, partial(self._send, send))

        self.is_new = cycle.scope["state"]["head_bytes"] <= USUAL_HEAD_BYTES
        # If the check of its token or link has to wait, it counts as a stranger's. It must not be the oldest of them.
        self.used_at = self.loop.time()
        super()._start_asgi_task(cycle, after_reading)

    async def _send(self, send: Send, message: Message) -> None:
        # A view of a part keeps the whole in memory.
        whole = memoryview(message.get("body", b"")).obj
        self._body_bytes = memoryview(whole).nbytes
        if self.flow.write_paused:
            self._memory.count(self)
        await super()._send(send, message)

    def pause_writing(self) -> None:
        self._unread_timer = self.loop.call_later(UNREAD_SECONDS, self.abort)
        super().pause_writing()
        self._memory.count(self)

    def resume_writing(self) -> None:
        self.used_at = self.loop.time()
        if self._unread_timer:
            self._unread_timer.cancel()
        super().resume_writing()
        self._memory.count(self)

    def shutdown(self) -> None:
        """uvicorn calls this when the server stops. Answers that are held back (`Prefer: wait`) are then sent at once."""
        if stopping := self.app_state.get("stopping"):
            stopping.set()
        super().shutdown()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._unread_timer:
            self._unread_timer.cancel()
        self._drop_request()
        super().connection_lost(exc)
        self._memory.forget(self)
        self._leave_nothing_uncounted()
        # It refers to this object, and would keep it with all its headers.
        self.cycle = None  # type: ignore[assignment]  # as uvicorn's first value
        if self._task:
            abandon(self._task)

    def _leave_nothing_uncounted(self) -> None:
        """The system would keep the buffers for minutes after the socket is closed."""
        buffers = buffers_of(self._socket)
        # With unread bytes, the system resets the connection in any case.
        if buffers.unsent_bytes and not buffers.unread_bytes and not self._is_aborted:
            with suppress(OSError):
                self._memory.count(ClosedConnection(self._socket, self, self.connections, UNREAD_SECONDS))
                return
        empty_on_close(self._socket)
