"""What the gateway adds to uvicorn: a cap on connections, deadlines, and problems for requests that can't be parsed.

The parser is h11. It reads one request at a time, keeps trailers apart from headers, and reads the body of a request
with `Upgrade`. httptools is faster, but takes that body for the next request. Floods are the proxy's job
(docs/operations/limits.md).
"""

import asyncio
import re
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import Any, ClassVar, cast

import h11
from h11 import _readers
from starlette.types import Message, Receive, Scope, Send
from uvicorn.protocols.http.h11_impl import H11Protocol

from common.config.settings import Settings
from common.domain.ids import uuid7
from common.errors import BadRequest, HeadersTooLarge, ImageProcessorError, Unavailable
from common.observability.telemetry import HTTP_REQUESTS, log
from common.runtime.http_server import max_connections
from gateway.http.head_limits import MAX_ADDRESS_BYTES, MAX_CLOUD_ADDRESS_BYTES, MAX_HEADER_BYTES, MAX_HEADERS
from gateway.http.multipart import max_pause_seconds
from gateway.problems import HEADERS_TOO_LARGE, kind_of, problem_of

# These two are higher than the middleware's limits, because its response explains more. A refusal names those limits.
MAX_HEAD_BYTES = 66 * 1024
MAX_PARSED_HEADERS = 250
# Every chunk of a body takes time, however short it is. One read of the socket can bring tens of thousands of them.
SHORT_CHUNK_BYTES = 64
MAX_SHORT_CHUNKS = 4096
HEAD_SECONDS = 15.0
# A client has to read about 128 KiB of a response in this time. Half of that is in the OS's buffer
# (common/runtime/http_server.py).
UNREAD_SECONDS = 30.0
# How long a client may go on sending a body that was refused, at any speed.
DRAIN_SECONDS = 60.0
# A longer drain needs the speed of an upload. It ends at this size, and only this share of the connections may have
# one.
LONG_DRAIN_BYTES = 100 * 1024 * 1024
LONG_DRAIN_SHARE = 0.1
# The memory of a connection with a usual request.
CONNECTION_BYTES = 48 * 1024
_ORIGIN = re.compile(rb"\Ahttps?://[^/?]*/?", re.IGNORECASE)
_TOO_LONG = (
    f"A request may have {MAX_HEADERS} headers, with {MAX_HEADER_BYTES} bytes in all. "
    f"Its address may have {MAX_ADDRESS_BYTES} bytes, or {MAX_CLOUD_ADDRESS_BYTES} in Cloudinary's API."
)


@cache
def _stop_backtracking() -> None:
    """Makes two patterns of h11 give up at once on a line that they can't match.

    They accept the same lines as before.

    Otherwise they take time that grows with the square of the line's blanks, and one request could stop the process for
    minutes. Nothing public shows a trailer or a chunk's first line before h11 matches it.
    """
    _readers.header_field_re = re.compile(rb"(?=[^\0\n\v\f\r]*+\Z)" + _readers.header_field_re.pattern)
    _readers.chunk_header_re = re.compile(rb"(?=[^\n]*+\n\Z)" + _readers.chunk_header_re.pattern)


class _Parser(h11.Connection):
    """Checks what it has parsed, and passes errors to `refuse`.

    uvicorn would respond to them in plain text.
    """

    def __init__(self, refuse: Callable[[ImageProcessorError], None]) -> None:
        super().__init__(h11.SERVER, MAX_HEAD_BYTES)
        _stop_backtracking()
        self._refuse = refuse
        self._short_chunks = 0

    def next_event(self) -> h11.Event | type[h11.NEED_DATA] | type[h11.PAUSED]:
        try:
            event = super().next_event()
            if isinstance(event, h11.Request):
                self._short_chunks = 0
                return _checked(event)
            if isinstance(event, h11.Data):
                self._count(event)
        except h11.RemoteProtocolError as error:
            malformed = BadRequest("This is not a valid HTTP/1.1 request with one Host header (RFC 9112).")
            self._refuse(
                HeadersTooLarge(_TOO_LONG) if error.error_status_hint == HEADERS_TOO_LARGE.status else malformed
            )
        except ImageProcessorError as error:
            self._refuse(error)
        else:
            return event
        return h11.NEED_DATA

    def _count(self, piece: h11.Data) -> None:
        self._short_chunks += piece.chunk_start and len(piece.data) < SHORT_CHUNK_BYTES
        if self._short_chunks > MAX_SHORT_CHUNKS:
            raise BadRequest(f"The body comes in pieces of less than {SHORT_CHUNK_BYTES} bytes; send larger ones.")


def _checked(request: h11.Request) -> h11.Request:
    """Returns the request without `Upgrade`, and with a path as its target.

    See RFC 9110, section 7.8, for the first, and RFC 9112, section 3.2.2, for the second.
    """
    headers = request.headers.raw_items()
    if (
        len(headers) > MAX_PARSED_HEADERS
        or len(request.target) + sum(len(name) + len(value) for name, value in headers) > MAX_HEAD_BYTES
    ):
        raise HeadersTooLarge(_TOO_LONG)
    names = {name.lower() for name, _ in headers}
    # A proxy may see the end of these two elsewhere, and its clients would get each other's responses (RFC 9112,
    # section 6.3).
    if {b"content-length", b"transfer-encoding"} <= names:
        raise BadRequest("Send either Content-Length or Transfer-Encoding.")
    if request.method == b"CONNECT":
        raise BadRequest("This is not a proxy, so it doesn't take CONNECT.")
    if b"upgrade" not in names and request.target.startswith(b"/"):
        return request
    remaining = [(name, value) for name, value in headers if name.lower() != b"upgrade"]
    return h11.Request(
        method=request.method,
        target=_ORIGIN.sub(b"/", request.target),
        headers=remaining,
        http_version=request.http_version,
    )


class JoinedWrites:
    """A transport that sends a response's head with its body.

    That saves a system call and a packet, and wakes the client once.

    The first write waits for the second, but only until the event loop's next iteration: a stream's head isn't delayed.
    """

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._head = b""
        self._has_begun = False

    def write(self, data: bytes) -> None:
        if not self._has_begun:
            self._head = data
            self._has_begun = True
            asyncio.get_running_loop().call_soon(self._send_head)
        elif self._head:
            self._send_head(data)
        else:
            self._transport.write(data)

    def is_closing(self) -> bool:
        return self._transport.is_closing()

    def close(self) -> None:
        self._send_head()
        self._transport.close()

    def _send_head(self, body: bytes = b"") -> None:
        head = self._head
        self._head = b""
        if head and not self._transport.is_closing():
            self._transport.writelines([head, body] if body else [head])


class LimitedProtocol(H11Protocol):
    """One connection of a gateway."""

    max_memory_bytes: ClassVar[int] = Settings.model_fields["max_connections_bytes"].default
    _long_drains: ClassVar[set[LimitedProtocol]] = set()

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.conn, self.app = _Parser(self._refuse), self._respond
        self._deadlines: dict[str, asyncio.TimerHandle] = {}
        self._next_chunk_by = 0.0  # of a body that is being drained

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn's
        super().connection_made(transport)
        # Any unread byte pauses the writing, and starts its deadline. Otherwise `close` could wait for the client for
        # ever.
        transport.set_write_buffer_limits(0)
        self._set_deadline("head", HEAD_SECONDS, transport.close)
        if len(self.connections) > self._max_connections():
            self._refuse(
                Unavailable("gateway", "too many connections", "The gateway has too many connections; try again soon.")
            )

    def data_received(self, data: bytes) -> None:
        if self.conn.their_state is h11.IDLE and not self.conn.trailing_data[0]:
            data = data.lstrip(b"\r\n")  # RFC 9112, section 2.2
        if not data or self.conn.their_state is h11.MUST_CLOSE or self.transport.is_closing():
            return
        super().data_received(data)
        if self.conn.their_state is h11.IDLE:
            self._set_deadline("head", HEAD_SECONDS, self.transport.close)
        else:
            self._clear_deadline("head")
        # Requests that are sent ahead wait in the parser, which has no limit for them.
        if len(self.conn.trailing_data[0]) > MAX_HEAD_BYTES and not self.transport.is_closing():
            self._reset()

    def on_response_complete(self) -> None:
        self.cycle.body.clear()  # or an idle connection would keep a body that nobody has read
        super().on_response_complete()

    def pause_writing(self) -> None:
        self._set_deadline("response", UNREAD_SECONDS, self._reset)
        super().pause_writing()

    def resume_writing(self) -> None:
        self._clear_deadline("response")
        super().resume_writing()

    def shutdown(self) -> None:
        """uvicorn calls this when the server stops.

        Waits and event streams then end at once.
        """
        if stopping := self.app_state.get("stopping"):
            stopping.set()
        if "drain" in self._deadlines or self.transport.is_closing():
            self.transport.close()
        else:
            super().shutdown()

    def connection_lost(self, exc: Exception | None) -> None:
        for name in list(self._deadlines):
            self._clear_deadline(name)
        self._long_drains.discard(self)
        # Given an error, uvicorn would leave its timer running, which keeps this object for as long as an idle
        # connection.
        super().connection_lost(None)
        # These refer back to this object, so its buffers would stay until the garbage is collected. Under overload,
        # collecting it would also take a seventh of the time.
        self.conn = h11.Connection(h11.SERVER)
        self.app = self.config.loaded_app
        if self.cycle:
            self.cycle.conn = self.conn

    async def _respond(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Runs the application.

        If it responds before the body has arrived, this drops the rest and then closes the connection.

        Many clients read only after they have sent everything. Closing earlier would reset the connection and lose the
        response.
        """
        is_early = is_held = False
        cycle = self.cycle

        async def send_response(message: Message) -> None:
            nonlocal is_early, is_held
            while self.transport.is_closing() and (await receive())["type"] != "http.disconnect":
                pass  # uvicorn would write to the closed connection until it notices
            if message["type"] == "http.response.start":
                cycle.transport = cast(asyncio.Transport, JoinedWrites(self.transport))
                if is_early := self.conn.their_state is h11.SEND_BODY:
                    message = {**message, "headers": [*message["headers"], (b"connection", b"close")]}
            elif is_early and not message.get("more_body"):
                message = {**message, "more_body": True}
                is_held = True
            await send(message)

        await self.config.loaded_app(scope, receive, send_response)
        if is_held:
            # The server cancels this if it stops meanwhile.
            with suppress(asyncio.CancelledError):
                await self._drain(receive)
            is_early = False
            await send_response({"type": "http.response.body"})

    async def _drain(self, receive: Receive) -> None:
        """Drops the rest of a refused body.

        Closes the connection if the body exceeds a limit.
        """
        began = self._next_chunk_by = self.loop.time()
        received = 0
        self._set_deadline("drain", DRAIN_SECONDS, self._extend_drain_or_close)
        while self.conn.their_state is h11.SEND_BODY and (message := await receive())["type"] != "http.disconnect":
            # Without `pop`, the chunk would stay in memory until the next one comes.
            received = received + len(message.pop("body"))
            now = self.loop.time()
            self._next_chunk_by = now + max_pause_seconds(received, now - began)
            if received > LONG_DRAIN_BYTES and self in self._long_drains:
                self.transport.close()

    def _extend_drain_or_close(self) -> None:
        seconds_left = self._next_chunk_by - self.loop.time()
        has_slot = self in self._long_drains or len(self._long_drains) < self._max_connections() * LONG_DRAIN_SHARE
        if seconds_left > 0 and has_slot:
            self._long_drains.add(self)
            self._clear_deadline("drain")
            self._set_deadline("drain", seconds_left, self._extend_drain_or_close)
        else:
            self.transport.close()

    def _max_connections(self) -> int:
        return min(max_connections(), self.max_memory_bytes // CONNECTION_BYTES)

    def _set_deadline(self, name: str, seconds: float, end: Callable[[], None]) -> None:
        if name not in self._deadlines and self in self.connections:
            self._deadlines[name] = self.loop.call_later(seconds, end)

    def _clear_deadline(self, name: str) -> None:
        if deadline := self._deadlines.pop(name, None):
            deadline.cancel()

    def _reset(self) -> None:
        """Also empties the system's buffers, which count as the container's memory for minutes after a normal close."""
        with suppress(OSError):
            self.transport.get_extra_info("socket").setsockopt(
                socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
            )
        self.transport.abort()

    def _refuse(self, error: ImageProcessorError) -> None:
        """Responds with a problem, unless a response has begun, and closes the connection."""
        if self.conn.our_state in (h11.IDLE, h11.SEND_RESPONSE) and not self.transport.is_closing():
            request_id = str(uuid7())
            kind = kind_of(error)
            response = problem_of({"path": "/", "state": {"request_id": request_id}}, error)
            response.headers.update(
                {"Connection": "close", "X-Request-ID": request_id, "X-Content-Type-Options": "nosniff"}
            )
            head = [
                f"HTTP/1.1 {kind.status} {kind.title}",
                *(f"{name}: {value}" for name, value in response.headers.items()),
            ]
            self.transport.write("\r\n".join([*head, "", ""]).encode() + response.body)
            HTTP_REQUESTS.labels("other", "unparsed", str(kind.status)).inc()
            log.info("request refused", status=kind.status, request_id=request_id)
        self.transport.close()
