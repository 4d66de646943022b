"""Servers that misbehave as real ones do when they break, on free loopback ports."""

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def free_port() -> int:
    """Returns a port that nobody listens on, and that Linux gives to nobody else for a minute.

    A program takes seconds until it listens.

    A closed connection keeps it, in TIME_WAIT. That doesn't hinder a server, which sets SO_REUSEADDR.
    """
    with socket.create_server(("127.0.0.1", 0)) as probe, socket.create_connection(probe.getsockname()):
        probe.accept()[0].close()
        port: int = probe.getsockname()[1]
        return port


def unsent_bytes(port: int) -> list[int]:
    """Returns what waits in the send buffers of a server's connections, for those where something does.

    Only on Linux.
    """
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
    waiting = [int(row[4].partition(":")[0], 16) for row in rows if row[1].endswith(f":{port:04X}")]
    return sorted(filter(None, waiting))


class Server:
    """Serves while it is entered; knows its connections."""

    def __init__(self, handler: Handler, port: int = 0, tls: ssl.SSLContext | None = None) -> None:
        self._handler = handler
        self._port = port
        self._tls = tls
        self._open: set[asyncio.Task[None]] = set()
        self._server: asyncio.Server | None = None

    @property
    def connections(self) -> int:
        return len(self._open)

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self._port}"

    async def __aenter__(self) -> Server:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", self._port, ssl=self._tls)
        self._port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *_: object) -> None:
        assert self._server is not None
        self._server.close()
        await self.cut()
        await self._server.wait_closed()

    async def cut(self) -> None:
        """Ends every connection; new ones are served."""
        tasks = list(self._open)
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.ensure_future(self._handle(reader, writer))
        self._open.add(task)
        task.add_done_callback(self._open.discard)

    async def _handle(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
                await self._handler(reader, writer)
        finally:
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()


async def silence(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Reads everything and never responds."""
    while await reader.read(65536):
        pass


def proxy_to(host: str, port: int) -> Handler:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        upstream, to_upstream = await asyncio.open_connection(host, port)
        copies = [asyncio.ensure_future(_copy(reader, to_upstream)), asyncio.ensure_future(_copy(upstream, writer))]
        try:
            await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for copy in copies:
                copy.cancel()
            # Before any await, where this task may be cancelled.
            to_upstream.close()
            await asyncio.wait(copies)
            with suppress(OSError):
                await to_upstream.wait_closed()

    return handle


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def request_line(reader: asyncio.StreamReader) -> str:
    """Reads one HTTP request whole.

    → its method and target.
    """
    line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().removesuffix("\r\n\r\n").split("\r\n")
    headers = dict(field.lower().split(": ", 1) for field in fields)
    await reader.readexactly(int(headers.get("content-length", "0")))
    return line.removesuffix(" HTTP/1.1")


def http_response(
    status: str, body: bytes = b"", content_type: str = "application/xml", length: int | None = None
) -> bytes:
    """Builds the bytes of an HTTP response.

    `length`: the one announced, where it is not the body's.
    """
    announced = len(body) if length is None else length
    return f"HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {announced}\r\n\r\n".encode() + body


class ScriptedHttp:
    """Sends these responses in order, then ends the connection.

    `requests` records the requests.
    """

    def __init__(self, *responses: bytes) -> None:
        self._responses = list(responses)
        self.requests: list[str] = []

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while self._responses:
            self.requests.append(await request_line(reader))
            writer.write(self._responses.pop(0))
            await writer.drain()
