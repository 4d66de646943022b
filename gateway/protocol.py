"""Limits for connections, which uvicorn doesn't have: the size of a request's head and the time it may take, how slowly a client
may read its answer, and how many files and bytes all connections may take. Malformed HTTP is answered with a problem.

The limits for complete headers are in middleware.py, and the pauses between reads in slow_reads.py.
"""

import asyncio
from functools import partial
from typing import Any, ClassVar, NoReturn
from weakref import WeakSet

from starlette.types import Message, Send
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle

from common.ids import uuid7
from common.serving import most_connections
from common.settings import Settings
from common.telemetry import HTTP_REQUESTS, log
from gateway.places import abandon
from gateway.problems import BAD_REQUEST, HEADERS_TOO_LARGE, Kind, problem
from gateway.room import make_room
from gateway.slow_reads import PausingFlow

# Both limits are higher than the middleware's, because its answer explains more. The headers of pipelined requests count together.
MAX_HEAD_BYTES = 64 * 1024
MAX_HEADERS = 250
# In an address. Both are decoded before the token is checked, and thousands of them take milliseconds.
MAX_ESCAPES = 1500
MAX_PARAMETERS = 100
# In the paths of a request and those that are pipelined before it. These are decoded even before a request has its turn.
MAX_PATH_ESCAPES = 300
HEAD_SECONDS = 15.0
# A client has to read about 128 KiB of its answer in this time. Half of that is in the system's buffer (common/serving.py).
UNREAD_SECONDS = 30.0
# The memory of a connection, a running request and a header, beside what the client has sent.
CONNECTION_BYTES = 8 * 1024
REQUEST_BYTES = 40 * 1024
HEADER_BYTES = 140
# What a download holds beside the bytes that it has written.
STREAM_BYTES = 128 * 1024
# Every chunk of a body takes time, however short it is, and so does every pipelined request. One read of the socket can bring tens
# of thousands of them.
SHORT_CHUNK_BYTES = 64
MAX_SHORT_CHUNKS = 4096
MAX_REQUESTS_AHEAD = 10
# The parser can't be stopped, so it gets a read in pieces: so many bytes, and then up to where the next chunk may begin.
PIECE_BYTES = 256
# On all connections together. Otherwise a flood has its requests parsed much faster than they are answered, and the garbage
# collector stops everybody to search them again and again.
MOST_PIPELINED = 100
# The parser obeys these even after a chunked body, where a proxy doesn't. Source: RFC 9110, section 6.5.1.
_NEVER_TRAILERS = (b"connection", b"proxy-connection", b"upgrade", b"content-length", b"transfer-encoding")


def _has_body(headers: list[tuple[bytes, bytes]]) -> bool:
    return any(name == b"transfer-encoding" or (name == b"content-length" and value != b"0") for name, value in headers)


def _group_of(request: RequestResponseCycle | None) -> str | None:
    group = request.scope["state"].get("group") if request else None
    return group.subject if group else None


class LimitedProtocol(HttpToolsProtocol):
    """uvicorn's protocol with the limits above. uvicorn creates an object for each connection."""

    flow: PausingFlow
    max_memory_bytes: ClassVar[int] = Settings.model_fields["max_connections_bytes"].default
    # All connections take at most this much: what was last counted, and all that was added since.
    _memory_bound: ClassVar[int] = 0
    # The requests that wait for an earlier one of their connection. Those of a lost connection are freed, and so leave the set.
    _pipelined: ClassVar[WeakSet[RequestResponseCycle]] = WeakSet()

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        # Bytes of a head, or of a chunked body's trailers, that the parser is still collecting.
        self._unparsed_bytes = 0
        # What is left of a read while the connection pauses, and how much of a body with Content-Length is still to come.
        self._held, self._announced_bytes = b"", 0
        self._short_chunks = 0
        # The latest body of an answer. All of it stays in memory while any of it is unread.
        self._body_bytes = 0
        self._unread_timer: asyncio.TimerHandle | None = None
        # The request that is being answered. `cycle` may be a later one.
        self._answering: RequestResponseCycle | None = None
        self._task: asyncio.Task[Any] | None = None
        self._used_at = self.loop.time()

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn's
        super().connection_made(transport)
        self.flow = PausingFlow(transport)
        # Any unread byte pauses the writing, and starts its timer. Otherwise `close` could wait for the client for ever.
        transport.set_write_buffer_limits(0)
        self._head_timer = self.loop.call_later(HEAD_SECONDS, transport.close)
        if len(self.connections) > most_connections() and len(alive := self._alive()) > most_connections():
            make_room(alive, lambda _: 1, most_connections(), "open files")
        self._grown(CONNECTION_BYTES)

    def _alive(self) -> list["LimitedProtocol"]:
        return [each for each in self.connections if isinstance(each, LimitedProtocol) and each.is_alive]

    @property
    def is_alive(self) -> bool:
        """A connection that is closing keeps its file and memory until the client has read its answer."""
        return self.flow.write_paused or not self.transport.is_closing()

    def _grown(self, size_bytes: int) -> None:
        """Notes that this connection may take so much more memory, and makes room if all may take too much."""
        bound = self._memory_bound + size_bytes
        if bound > self.max_memory_bytes:
            bound = make_room(self._alive(), lambda each: each.memory_bytes, self.max_memory_bytes, "MAX_CONNECTIONS_BYTES")
        LimitedProtocol._memory_bound = bound

    @property
    def memory_bytes(self) -> int:
        size: int = CONNECTION_BYTES + self._unparsed_bytes + len(self._held) + HEADER_BYTES * len(self.headers or ())
        if self.flow.write_paused:
            size += max(self._body_bytes, self.transport.get_write_buffer_size())
        if (cycle := self._answering) is None:
            return size
        size += cycle.scope["state"]["head_bytes"]
        if self.is_idle:
            return size
        size += REQUEST_BYTES + len(cycle.body)
        for later, _ in self.pipeline:
            size += CONNECTION_BYTES + later.scope["state"]["head_bytes"] + len(later.body)
        return size + (STREAM_BYTES if cycle.expected_content_length else 0)

    @property
    def group(self) -> str | None:
        return _group_of(self._answering)

    @property
    def worth(self) -> tuple[bool, float]:
        """Idle connections go first, and then old ones. But an idle stranger may be a caller who has only just connected."""
        return not self.is_idle and self.group is not None, self._used_at

    def abort(self) -> None:
        self.transport.abort()
        self._drop_requests()
        self.flow.resume_writing()

    def _drop_requests(self) -> None:
        """Frees their memory at once. uvicorn would leave that to the garbage collector, and tell only the last of a pipeline."""
        self.pipeline.clear()
        self._held = b""
        for cycle in filter(None, (self._answering, self.cycle)):
            cycle.disconnected |= not cycle.response_complete
            cycle.body.clear()
            cycle.message_event.set()

    @property
    def sender(self) -> str | None:
        return _group_of(self.cycle) if self.cycle and (self.cycle.more_body or not self.is_idle) else None

    @property
    def is_idle(self) -> bool:
        return self.cycle is None or self.cycle.response_complete

    def on_response_complete(self) -> None:
        self._used_at = self.loop.time()
        if self._answering:
            self._answering.body.clear()
        super().on_response_complete()
        if self.cycle and self.is_idle and not self.cycle.more_body:
            self._close_if_last()
        self._close_if_in_vain()

    def _close_if_in_vain(self) -> None:
        """The chunks of a stranger who has the answer would wait for their turns long after the client has left."""
        if self._held and self.is_idle and not self.sender:
            self.transport.close()

    def _start_asgi_task(self, cycle: RequestResponseCycle, app: Any) -> None:
        async def after_reading(scope: Any, receive: Any, send: Any) -> None:
            self._task = asyncio.current_task()
            # Otherwise a second answer would wait in memory, where it isn't counted.
            await self.flow.drain()
            cycle.disconnected |= self.transport.is_closing()
            if not cycle.disconnected:
                await app(scope, receive, partial(self._send, cycle, send))

        self._pipelined.discard(cycle)
        self._answering = cycle
        # It counts as a stranger's until its token or link is checked, and must not be the oldest of them.
        self._used_at = self.loop.time()
        super()._start_asgi_task(cycle, after_reading)

    @property
    def _may_be_reused(self) -> bool:
        return not (self._is_last or self.cycle.more_body or self.flow.pausing)

    async def _send(self, cycle: RequestResponseCycle, send: Send, message: Message) -> None:
        if message["type"] == "http.response.start" and cycle is self.cycle and not self._may_be_reused:
            # A proxy would use it for another client, whose request would wait for this one's pauses, or be lost.
            self._is_last = True
            await send({**message, "headers": [*message["headers"], (b"connection", b"close")]})
            cycle.keep_alive = True  # until the body has been read
            return
        # A view of a part keeps the whole in memory.
        whole = memoryview(message.get("body", b"")).obj
        self._body_bytes = memoryview(whole).nbytes
        if self.flow.write_paused:
            self._grown(self._body_bytes)
        await send(message)

    def pause_writing(self) -> None:
        self._unread_timer = self.loop.call_later(UNREAD_SECONDS, self.transport.abort)
        super().pause_writing()
        self._grown(self.memory_bytes)

    def resume_writing(self) -> None:
        if self._unread_timer:
            self._unread_timer.cancel()
        super().resume_writing()

    def shutdown(self) -> None:
        """uvicorn calls this when the server stops. Answers that are held back (`Prefer: wait`) are then sent at once."""
        if stopping := self.app_state.get("stopping"):
            stopping.set()
        super().shutdown()

    def connection_lost(self, exc: Exception | None) -> None:
        for timer in filter(None, (self._head_timer, self._unread_timer, self.timeout_keep_alive_task)):
            timer.cancel()
        if self.flow.pausing:
            self.flow.pausing.cancel()
        self._drop_requests()
        super().connection_lost(exc)
        # They refer to this object, and would keep it with all its headers.
        self._answering = self.cycle = None  # type: ignore[assignment]  # as uvicorn's first value
        if self._task:
            abandon(self._task)

    def data_received(self, data: bytes) -> None:
        before = self.memory_bytes
        data, parsed_bytes = self._held + data, 0
        while parsed_bytes < len(data) and not self.flow.has_had_enough(self) and not self.transport.is_closing():
            end = data.find(b"\r\n", parsed_bytes + max(PIECE_BYTES, self._announced_bytes))
            piece = data[parsed_bytes : end if end >= 0 else None]
            parsed_bytes += len(piece)
            self._unparsed_bytes += len(piece)
            super().data_received(piece)
            if self._unparsed_bytes > MAX_HEAD_BYTES:
                self._refuse(HEADERS_TOO_LARGE, f"The head of a request may have {MAX_HEAD_BYTES} bytes.")
        self._held = data[parsed_bytes:]
        drops_body = self.is_idle or self.cycle.scope["method"] in ("GET", "HEAD")
        is_unfinished = bool(self._unparsed_bytes or (self.cycle and self.cycle.more_body))
        self.flow.end_read(parsed_bytes, self, drops_body=drops_body, is_unfinished=is_unfinished)
        self._grown(max(0, self.memory_bytes - before))
        self._close_if_in_vain()

    def go_on(self) -> None:
        if self._held:
            self.data_received(b"")

    def _should_upgrade(self) -> bool:
        """There are no WebSockets here. uvicorn would take milliseconds to find that out from a long header."""
        return False

    def _unsupported_upgrade_warning(self) -> None:
        """Any client could fill the log with it."""

    def send_400_response(self, msg: str) -> None:
        self._refuse(BAD_REQUEST, "This is not a valid HTTP/1.1 request (RFC 9112).")

    def on_message_begin(self) -> None:
        if len(self.pipeline) >= MAX_REQUESTS_AHEAD:
            self._stop(f"There may be {MAX_REQUESTS_AHEAD} requests on a connection before the first is answered.")
        # A client that doesn't pipeline may have read a whole answer before the gateway has finished with it.
        if self.cycle and not self.cycle.response_started and len(self._pipelined) >= MOST_PIPELINED:
            self._stop("Too many pipelined requests are waiting.")
        super().on_message_begin()
        self.scope["state"]["head_bytes"] = 0
        self._headers_left = MAX_HEADERS - sum(len([*each.scope["headers"]]) for each, _ in self.pipeline)
        self._short_chunks = 0
        self.flow.begin_request()
        self._head_timer.cancel()
        self._head_timer = self.loop.call_later(HEAD_SECONDS, self.transport.close)

    def on_header(self, name: bytes, value: bytes) -> None:
        super().on_header(name, value)
        is_trailer = self.headers is not self.scope["headers"]
        if is_trailer and name.lower() in _NEVER_TRAILERS:
            self._stop(f"The header {name.decode()} can't come after the body.")
        self.scope["state"]["head_bytes"] += HEADER_BYTES + len(name) + len(value)
        if len(self.headers) > self._headers_left:
            self._stop(f"A request may have {MAX_HEADERS} headers.", HEADERS_TOO_LARGE)

    def on_headers_complete(self) -> None:
        if self.url.count(b"%") > MAX_ESCAPES or self.url.count(b"&") >= MAX_PARAMETERS:
            self._stop(f"An address may have {MAX_PARAMETERS} parameters and {MAX_ESCAPES} percent signs.", HEADERS_TOO_LARGE)
        paths = [self.url.partition(b"?")[0], *(each.scope["raw_path"] for each, _ in self.pipeline)]
        if sum(path.count(b"%") for path in paths) > MAX_PATH_ESCAPES:
            self._stop(f"A path may have {MAX_PATH_ESCAPES} percent signs.", HEADERS_TOO_LARGE)
        # The parser would skip this body, and take it for the next request. Behind a proxy, clients would get each other's answers.
        if self.parser.should_upgrade() and _has_body(self.headers):
            self._stop("A request with a body can't ask for another protocol. Leave out the header Upgrade, and use HTTP/1.1.")
        self._head_timer.cancel()
        self._unparsed_bytes = 0
        self._announced_bytes = next((int(value) for name, value in self.headers if name == b"content-length"), 0)
        # The address is kept as it came, and decoded.
        self.scope["state"]["head_bytes"] += 3 * len(self.url)
        super().on_headers_complete()
        # Trailers are collected in this copy, so that they don't become headers of the request.
        self.headers = list(self.headers)
        if self.pipeline:
            self._pipelined.add(self.cycle)
        # uvicorn would close the connection at the end of the answer, and a client that is still sending its body would lose it.
        self._is_last, self.cycle.keep_alive = not self.cycle.keep_alive, True

    def on_body(self, body: bytes) -> None:
        self._unparsed_bytes = 0
        self._announced_bytes -= len(body)
        self.flow.count_chunk(len(body))
        self._short_chunks += len(body) < SHORT_CHUNK_BYTES
        if self._short_chunks > MAX_SHORT_CHUNKS:
            self._stop(f"The body comes in pieces of less than {SHORT_CHUNK_BYTES} bytes; send larger ones.")
        super().on_body(body)

    def on_message_complete(self) -> None:
        self._unparsed_bytes = 0
        super().on_message_complete()
        if self.is_idle:
            self._close_if_last()

    def _close_if_last(self) -> None:
        """Closes the connection if the client asked for that. By now, its request has been read and answered."""
        if self._is_last:
            self.transport.close()

    def _stop(self, detail: str, kind: Kind = BAD_REQUEST) -> NoReturn:
        """Refuses the request, and stops the parser from reading on."""
        self._refuse(kind, detail)
        raise ConnectionAbortedError

    def _refuse(self, kind: Kind, detail: str) -> None:
        if self.transport.is_closing():
            return
        if not self.is_idle and (self.pipeline or self.cycle.response_started or not self.cycle.more_body):
            # The client would take this for the answer to an earlier request.
            self.transport.abort()
            return
        request_id = str(uuid7())
        headers = {"Connection": "close", "X-Request-ID": request_id, "X-Content-Type-Options": "nosniff"}
        answer = problem({"path": "/", "state": {"request_id": request_id}}, kind, detail, headers)
        head = [f"HTTP/1.1 {kind.status} {kind.title}", *(f"{name}: {value}" for name, value in answer.headers.items())]
        self.transport.write("\r\n".join([*head, "", ""]).encode() + answer.body)
        self.transport.close()
        HTTP_REQUESTS.labels("other", "unparsed", str(kind.status)).inc()
        log.info("request refused", status=kind.status, request_id=request_id)
