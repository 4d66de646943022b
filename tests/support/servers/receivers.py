"""Receivers of webhooks, on loopback."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

from standardwebhooks import Webhook

from tests.support.servers.sockets import http_response


@dataclass(frozen=True)
class Message:
    headers: dict[str, str]
    body: bytes

    @property
    def id(self) -> str:
        return self.headers["webhook-id"]

    def verified(self, secret: str) -> Any:
        """Returns the content as a receiver gets it from the library, which raises if the signature is wrong."""
        return Webhook(secret).verify(self.body, self.headers)


@dataclass
class Receiver:
    """For `Server`.

    `received`: what came, in order. The first responses have these `statuses`, the others 204.
    """

    statuses: list[int] = field(default_factory=list)
    received: list[Message] = field(default_factory=list)

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode().split("\r\n")[1:]
        headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in head if line)}
        self.received.append(Message(headers, await reader.readexactly(int(headers["content-length"]))))
        status = HTTPStatus(self.next_status())
        writer.write(http_response(f"{status} {status.phrase}"))
        await writer.drain()

    def next_status(self):
        return self.statuses.pop(0) if self.statuses else 204

    @property
    def ids(self) -> list[str]:
        return [message.id for message in self.received]

    @property
    def told(self) -> list[tuple[str, str]]:
        """Returns each message's type and image."""
        contents = [json.loads(message.body) for message in self.received]
        return [(content["type"], content["data"]["id"]) for content in contents]


@contextmanager
def receiving() -> Iterator[tuple[str, list[Message]]]:
    """Returns a receiver's address, and what it gets."""
    received: list[Message] = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            received.append(Message({name.lower(): value for name, value in self.headers.items()}, body))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Writes nothing to the terminal."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://localhost:{server.server_port}/hook", received
        finally:
            server.shutdown()
