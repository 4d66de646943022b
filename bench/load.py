"""A load generator in its own process.

Each connection sends its next request as soon as it has a response.

Requests are prepared in advance, and httptools parses the responses, so the client needs a fraction of the server's CPU
time. It counts responses by status.
"""

import asyncio
import itertools
import json
import subprocess
import sys
import time
from collections import Counter
from dataclasses import asdict, dataclass
from typing import cast
from urllib.parse import urlsplit

import httptools
import uvloop

# How long to wait for the last responses.
RESPONSE_TIMEOUT_SECONDS = 60


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The load to put on a server.

    `paths` are asked for in turn, over and over, for so many seconds.
    """

    url: str
    paths: list[str]
    connections: int
    seconds: float


@dataclass(frozen=True, kw_only=True)
class Load:
    """The result of a plan."""

    statuses: dict[str, int]
    seconds: float

    @property
    def responses(self) -> int:
        return sum(self.statuses.values())


def run(plan: Plan) -> Load:
    program = [sys.executable, "-m", "bench.load"]
    return Load(**json.loads(subprocess.check_output(program, input=json.dumps(asdict(plan)), text=True)))


class _Asking:
    """What all connections share."""

    def __init__(self, plan: Plan) -> None:
        host = urlsplit(plan.url).netloc
        heads = [f"GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n".encode() for path in plan.paths]
        self._heads = itertools.cycle(heads)
        self._ends_at = time.perf_counter() + plan.seconds
        self.statuses: Counter[int] = Counter()

    def next_head(self) -> bytes | None:
        if time.perf_counter() >= self._ends_at:
            return None
        return next(self._heads)


class _Connection(asyncio.Protocol):
    def __init__(self, asking: _Asking) -> None:
        self._asking = asking
        self._parser = httptools.HttpResponseParser(self)
        self.done = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._ask()

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.done.done():
            self.done.set_exception(exc or ConnectionResetError("the server closed a connection"))

    def on_message_complete(self) -> None:
        """Called by the parser."""
        self._asking.statuses[self._parser.get_status_code()] += 1
        self._parser = httptools.HttpResponseParser(self)
        # Not from within the old parser, which is still running.
        asyncio.get_running_loop().call_soon(self._ask)

    def _ask(self) -> None:
        head = self._asking.next_head()
        if head is None:
            self.done.set_result(None)
            self._transport.close()
            return
        self._transport.write(head)


async def _run(plan: Plan) -> Load:
    loop = asyncio.get_running_loop()
    parts = urlsplit(plan.url)
    asking = _Asking(plan)
    began = time.perf_counter()
    address = parts.hostname or "", parts.port or 80
    connected = [await loop.create_connection(lambda: _Connection(asking), *address) for _ in range(plan.connections)]
    async with asyncio.timeout(plan.seconds + RESPONSE_TIMEOUT_SECONDS):
        await asyncio.gather(*(connection.done for _, connection in connected))
    return Load(
        statuses={str(status): count for status, count in asking.statuses.items()}, seconds=time.perf_counter() - began
    )


if __name__ == "__main__":
    print(json.dumps(asdict(uvloop.run(_run(Plan(**json.load(sys.stdin)))))))  # noqa: T201 - its output
