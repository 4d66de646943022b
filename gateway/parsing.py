"""Parses the requests of a connection one at a time, and answers malformed or oversized ones with a problem.

The limits for complete headers are in middleware.py, and the pauses between reads in slow_reads.py.
"""

import asyncio
import contextlib
import re
from typing import Any, NoReturn

from httptools import HttpParserError, HttpParserUpgrade
from starlette.types import Message, Send
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from common.domain.ids import uuid7
from common.observability.telemetry import HTTP_REQUESTS, log
from gateway.problems import BAD_REQUEST, HEADERS_TOO_LARGE, Kind, problem
from gateway.slow_reads import PausingFlow

# These three limits are higher than the middleware's, because its answer explains more.
MAX_HEAD_BYTES = 64 * 1024
MAX_HEADERS = 250
MAX_ADDRESS_BYTES = 16 * 1024
# In an address. Both are decoded before the token is checked, and thousands of them take milliseconds.
MAX_ESCAPES = 1500
MAX_PARAMETERS = 100
# Those in the path are decoded even before the request has its turn.
MAX_PATH_ESCAPES = 300
HEAD_SECONDS = 15.0
# The memory of a header, beside its text.
HEADER_BYTES = 140
# Every chunk of a body takes time, however short it is. One read of the socket can bring tens of thousands of them.
SHORT_CHUNK_BYTES = 64
MAX_SHORT_CHUNKS = 4096
# A chunked body is parsed in pieces: so many bytes, and then up to where the next chunk may begin.
PIECE_BYTES = 256
# The parser obeys these even after a chunked body, where a proxy doesn't. Source: RFC 9110, section 6.5.1.
_NEVER_TRAILERS = (b"connection", b"proxy-connection", b"upgrade", b"content-length", b"transfer-encoding")
_LINE_ENDS = re.compile(rb"[\r\n]+")


def _has_body(headers: list[tuple[bytes, bytes]]) -> bool:
    return any(name == b"transfer-encoding" or (name == b"content-length" and value != b"0") for name, value in headers)


class ParsingProtocol(HttpToolsProtocol):
    """uvicorn's protocol with the limits above. uvicorn creates an object for each connection."""

    flow: PausingFlow

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        # Bytes of a head, or of a chunked body's trailers, that the parser is still collecting.
        self._unparsed_bytes = 0
        # How much of a body with Content-Length is still to come.
        self._announced_bytes = 0
        self._short_chunks = 0
        # Whether the connection closes when the current request has been read and answered.
        self._is_last = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn's
        super().connection_made(transport)
        self.flow = PausingFlow(transport)
        self._head_timer = self.loop.call_later(HEAD_SECONDS, transport.close)

    def connection_lost(self, exc: Exception | None) -> None:
        self._head_timer.cancel()
        self._unset_keepalive_if_required()
        if self.flow.pausing:
            self.flow.pausing.cancel()
        super().connection_lost(exc)

    @property
    def is_idle(self) -> bool:
        return self.cycle is None or self.cycle.response_complete

    @property
    def _is_in_body(self) -> bool:
        return self.cycle is not None and self.cycle.more_body

    @property
    def group(self) -> str | None:
        """The group of the latest request, as soon as its token or link is checked."""
        group = self.cycle.scope["state"].get("group") if self.cycle else None
        return group.subject if group else None

    @property
    def sender(self) -> str | None:
        return self.group if self._is_in_body or not self.is_idle else None

    def data_received(self, data: bytes) -> None:
        self._unset_keepalive_if_required()
        data, parsed_bytes = self.flow.held + data, 0
        while parsed_bytes < len(data) and self._may_parse:
            piece = data[parsed_bytes : self._end_of_piece(data, parsed_bytes)]
            parsed_bytes += len(piece)
            self._parse(piece)
        drops_body = self.is_idle or self.cycle.scope["method"] in ("GET", "HEAD")
        self.flow.end_read(parsed_bytes, self, drops_body=drops_body, is_unfinished=bool(self._unparsed_bytes) or self._is_in_body)
        self.flow.hold(data[parsed_bytes:])
        self._close_if_in_vain()
        if self.is_idle:
            self.timeout_keep_alive_task = self.loop.call_later(self.timeout_keep_alive, self.timeout_keep_alive_handler)

    def go_on(self) -> None:
        if self.flow.held and not self.flow.pausing:
            self.data_received(b"")

    @property
    def _may_parse(self) -> bool:
        """A pipelined request waits unparsed. Otherwise a flood would be parsed much faster than it is answered."""
        return (self.is_idle or self._is_in_body) and not self.flow.has_had_enough(self) and not self.transport.is_closing()

    def _end_of_piece(self, data: bytes, start: int) -> int | None:
        """The parser can't be stopped, so it gets a read in pieces, which end where a head or a body does."""
        if self._announced_bytes > 0:
            return start + self._announced_bytes
        if self._is_in_body:
            end = data.find(b"\r\n", start + PIECE_BYTES)
            return end if end >= 0 else None
        # These may end a head that began in the last read.
        if line_ends := _LINE_ENDS.match(data, start, start + MAX_HEAD_BYTES):
            return line_ends.end()
        end = data.find(b"\r\n\r\n", start)
        return end + 4 if end >= 0 else None

    def _parse(self, piece: bytes) -> None:
        self._unparsed_bytes += len(piece)
        try:
            # There are no other protocols here, so a request for one is answered like any other.
            with contextlib.suppress(HttpParserUpgrade):
                self.parser.feed_data(piece)
        except HttpParserError:
            self._refuse(BAD_REQUEST, "This is not a valid HTTP/1.1 request (RFC 9112).")
        if self._unparsed_bytes > MAX_HEAD_BYTES:
            self._refuse(HEADERS_TOO_LARGE, f"The head of a request may have {MAX_HEAD_BYTES} bytes.")

    def _should_upgrade(self) -> bool:
        """uvicorn would take milliseconds to find that out from a long header."""
        return False

    def on_message_begin(self) -> None:
        if self._is_last or not self.is_idle:
            # The last piece of a chunked body reaches into the next request.
            self._stop("Send this request again, on a new connection.")
        super().on_message_begin()
        self.scope["state"]["head_bytes"] = 0
        self._short_chunks = 0
        self.flow.begin_request()
        self._head_timer.cancel()
        self._head_timer = self.loop.call_later(HEAD_SECONDS, self.transport.close)

    def on_header(self, name: bytes, value: bytes) -> None:
        super().on_header(name, value)
        if self._is_in_body and name.lower() in _NEVER_TRAILERS:
            self._stop(f"The header {name.decode()} can't come after the body.")
        self.scope["state"]["head_bytes"] += HEADER_BYTES + len(name) + len(value)
        if len(self.headers) > MAX_HEADERS:
            self._stop(f"A request may have {MAX_HEADERS} headers.", HEADERS_TOO_LARGE)

    def on_headers_complete(self) -> None:
        if len(self.url) > MAX_ADDRESS_BYTES:
            self._stop("The address of this request is too long. Send a shorter one.", HEADERS_TOO_LARGE)
        if self.url.count(b"%") > MAX_ESCAPES or self.url.count(b"&") >= MAX_PARAMETERS:
            self._stop(f"An address may have {MAX_PARAMETERS} parameters and {MAX_ESCAPES} percent signs.", HEADERS_TOO_LARGE)
        if self.url.partition(b"?")[0].count(b"%") > MAX_PATH_ESCAPES:
            self._stop(f"A path may have {MAX_PATH_ESCAPES} percent signs.", HEADERS_TOO_LARGE)
        # The parser would skip this body, and take it for the next request. Behind a proxy, clients would get each other's answers.
        if self.parser.should_upgrade() and _has_body(self.headers):
            self._stop("A request with a body can't ask for another protocol. Leave out the header Upgrade, and use HTTP/1.1.")
        self._head_timer.cancel()
        self._unparsed_bytes = 0
        self._announced_bytes = next((int(value) for name, value in self.headers if name == b"content-length"), 0)
        # The address is kept twice as it came, and once decoded. With one escaped emoji, each decoded character takes four bytes.
        self.scope["state"]["head_bytes"] += (6 if b"%" in self.url else 3) * len(self.url)
        super().on_headers_complete()
        # Trailers are collected in this copy, so that they don't become headers of the request.
        self.headers = list(self.headers)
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
        if self.is_idle and self._is_last:
            self.transport.close()

    async def _send(self, send: Send, message: Message) -> None:
        is_reused = not (self._is_last or self._is_in_body or self.flow.pausing)
        if message["type"] == "http.response.start" and not is_reused and (cycle := self.cycle):
            # A proxy would use the connection for another client, whose request would wait for this one's pauses, or be lost.
            self._is_last = True
            await send({**message, "headers": [*message["headers"], (b"connection", b"close")]})
            cycle.keep_alive = True  # until the body has been read
        else:
            await send(message)

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self._is_last and not self._is_in_body:
            self.transport.close()
        self.go_on()
        self._close_if_in_vain()

    def _close_if_in_vain(self) -> None:
        """The chunks of a stranger who has the answer would wait for their turns long after the client has left."""
        if self.flow.held and self.flow.pausing and self.is_idle and not self.sender:
            self.transport.close()

    def _stop(self, detail: str, kind: Kind = BAD_REQUEST) -> NoReturn:
        """Refuses the request, and stops the parser from reading on."""
        self._refuse(kind, detail)
        raise ConnectionAbortedError

    def _refuse(self, kind: Kind, detail: str) -> None:
        if self.transport.is_closing():
            return
        if not self.is_idle and not self._is_in_body:
            # The client would take a refusal for the answer to its earlier request.
            self._is_last = True
            return
        if not self.is_idle and self.cycle.response_started:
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
