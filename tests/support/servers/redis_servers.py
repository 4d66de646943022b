"""Servers that stand in for Redis: the real one behind a proxy, and ones that respond wrongly."""

import asyncio
import atexit
import fcntl
import os
import re
import time
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path
from tempfile import gettempdir
from urllib.parse import urlsplit

import pytest
from redis import Redis

from tests.support.servers.sockets import Handler, proxy_to

_COMMAND = re.compile(rb"\*\d+\r\n\$\d+\r\n([A-Z]+)\r\n")
_UNTIL_EXIT = ExitStack()
atexit.register(_UNTIL_EXIT.close)


@contextmanager
def claimed_database(url):
    """Yields the URL of an empty database that nobody else on this machine gets meanwhile.

    Two stacks must never share one: the workers of each would take the other's render calls, and not find their files.
    """
    parts = urlsplit(url)
    with Redis.from_url(url) as server:
        count = int(server.config_get("databases")["databases"])
    for number in range(count - 1, 0, -1):
        with Path(gettempdir(), f"image-processor-redis-{os.getuid()}-{parts.port}-{number}.lock").open("a") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            if _has_clients(url, number):  # the programs of a run that was killed
                continue
            with Redis.from_url(own := parts._replace(path=f"/{number}").geturl()) as database:
                database.flushdb()
            yield own
            return
    pytest.fail(f"All {count} databases of Redis are in use. Start it with more, as in `--databases 64`.")


def _has_clients(url, number):
    with Redis.from_url(url) as server:
        return any(int(client["db"]) == number for client in server.client_list())


@cache
def own_database(url: str) -> str:
    """The URL of a database for this process's tests that run one after another.

    No stack of `own_services` uses it.
    """
    return _UNTIL_EXIT.enter_context(claimed_database(url))


def proxy_to_redis(url: str) -> Handler:
    parts = urlsplit(url)
    return proxy_to(parts.hostname or "localhost", parts.port or 6379)


def counted(handler: Handler, connections: list[float]) -> Handler:
    """Notes when each connection came."""

    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(time.monotonic())
        await handler(reader, writer)

    return handle


class Tap:
    """Forwards the client's commands to a proxy and records them.

    Once `frozen`, it forwards nothing.
    """

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self.commands: list[str] = []
        self.frozen = asyncio.Event()

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        passed = asyncio.StreamReader()
        copying = asyncio.ensure_future(self._copy(reader, passed))
        try:
            await self._handler(passed, writer)
        finally:
            copying.cancel()
            await asyncio.wait([copying])

    async def _copy(self, reader: asyncio.StreamReader, passed: asyncio.StreamReader) -> None:
        while data := await reader.read(65536):
            self.commands += [found.decode() for found in _COMMAND.findall(data)]
            if not self.frozen.is_set():
                passed.feed_data(data)
        passed.feed_eof()


async def says_that_it_is_loading(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while await reader.read(65536):
        writer.write(b"-LOADING Redis is loading the dataset in memory\r\n" * 3)


async def speaks_no_redis(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")
    await reader.read(65536)


async def hangs_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.read(1)


async def says_ok(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """To whatever is asked."""
    while data := await reader.read(65536):
        writer.write(b"+OK\r\n" * len(_COMMAND.findall(data)))


async def confirms_no_subscription(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Responds to every other command."""
    while data := await reader.read(65536):
        writer.write(b"+OK\r\n" * sum(name != b"SUBSCRIBE" for name in _COMMAND.findall(data)))
