"""Clients that cost little CPU time.

Each sends prepared bytes on its own connection, and leaves after a while.
"""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any

import httptools

PATIENCE_SECONDS = 10
# In pieces, so that uploads share their picture's bytes.
Request = tuple[bytes, ...]


@dataclass(frozen=True)
class Reply:
    """How a request ended.

    `status`: HTTP's, `left` if the client gave up, or `broken` if the response was cut short.
    """

    status: str
    began: float
    ended: float

    @property
    def served(self) -> bool:
        return self.status.startswith("2")

    @property
    def seconds(self) -> float:
        return self.ended - self.began


class _Connection(asyncio.Protocol):
    def __init__(self) -> None:
        self._parser = httptools.HttpResponseParser(self)
        self.status: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def connection_lost(self, _: Exception | None) -> None:
        with suppress(asyncio.InvalidStateError):
            self.status.set_result("broken")

    def on_message_complete(self) -> None:
        """Called by the parser."""
        with suppress(asyncio.InvalidStateError):
            self.status.set_result(str(self._parser.get_status_code()))


async def send(port: int, request: Request, timeout_seconds: float = PATIENCE_SECONDS) -> Reply:
    began = time.monotonic()
    try:
        async with asyncio.timeout(timeout_seconds):
            transport, connection = await asyncio.get_running_loop().create_connection(_Connection, "127.0.0.1", port)
            try:
                if not transport.is_closing():
                    transport.writelines(request)
                status = await connection.status
            finally:
                transport.abort()
    except TimeoutError:
        status = "left"
    except ConnectionError:
        status = "broken"
    return Reply(status, began, time.monotonic())


@asynccontextmanager
async def kept_connection(port: int) -> AsyncIterator[Callable[[Request], Awaitable[Reply]]]:
    """Yields a function that sends one request at a time on the same connection, as a proxy does."""
    loop = asyncio.get_running_loop()
    transport, connection = await loop.create_connection(_Connection, "127.0.0.1", port)

    async def send_next(request: Request) -> Reply:
        began = time.monotonic()
        connection.status = loop.create_future()
        if transport.is_closing():
            return Reply("broken", began, began)
        transport.writelines(request)
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                status = await connection.status
        except TimeoutError:
            status = "left"
            transport.abort()
        return Reply(status, began, time.monotonic())

    try:
        yield send_next
    finally:
        transport.abort()


async def at_random(port: int, requests: Iterator[Request], rate: float, start: float, seconds: float) -> list[Reply]:
    """Sends `rate` requests a second from `start` on, however long the responses take."""
    return await at_moments(random_moments(rate, seconds), start, lambda: send(port, next(requests)))


def random_moments(rate: float, seconds: float) -> list[float]:
    """The rate is also the seed, so the same arguments give the same moments."""
    dice = random.Random(rate)  # noqa: S311 - guards nothing
    return sorted(dice.uniform(0, seconds) for _ in range(max(1, round(rate * seconds))))


async def at_moments[T](moments: list[float], start: float, client: Callable[[], Coroutine[Any, Any, T]]) -> list[T]:
    """Starts a client at each moment, in seconds after `start`, and returns their results in that order."""
    tasks = []
    async with asyncio.TaskGroup() as group:
        for moment in moments:
            if (early := start + moment - time.monotonic()) > 0:
                await asyncio.sleep(early)
            tasks.append(group.create_task(client()))
    return [task.result() for task in tasks]


async def steady_rate(port: int, requests: Iterator[Request], clients: int, seconds: float) -> float:
    """Returns the requests served in a second, if each client sends its next one when it has a response."""
    began = time.monotonic()
    replies = []

    async def client() -> None:
        while time.monotonic() < began + seconds:
            replies.append(reply := await send(port, next(requests)))
            if not reply.served:
                await asyncio.sleep(min(1, began + seconds - time.monotonic()))

    await asyncio.gather(*(client() for _ in range(clients)))
    if not (ends := [reply.ended for reply in replies if reply.served]):
        raise RuntimeError(f"none of {clients} clients was served: {sorted({reply.status for reply in replies})}")
    return len(ends) / (max(ends) - began)
