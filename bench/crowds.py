"""Many connections to one port of this machine, from a process of their own, for `bench.floods`."""

import asyncio
import time
from collections import Counter
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import Literal

import uvloop

from common.runtime.http_server import allow_open_files

# The proxy's limits count by address, and the honest client has 127.0.0.1.
SOURCE = "127.0.0.2"
REPEAT_SECONDS = 0.5
RAMP_SECONDS = 2.0


@dataclass(frozen=True)
class Crowd:
    """A connection for each of the `requests`. All end after `seconds` at the latest.

    `once` sends its request and reads the response. The others connect again when they are cut off: `idle` sends nothing, `slow` a
    byte a second after its request, `deaf` never reads, and `again` repeats its request every REPEAT_SECONDS."""

    manner: Literal["once", "idle", "slow", "deaf", "again"]
    requests: list[bytes]
    seconds: float


def run(crowd: Crowd, port: int) -> tuple[Counter[int], float]:
    """Returns the responses by status, and how many seconds they took."""
    allow_open_files()
    began = time.monotonic()
    return uvloop.run(_run(crowd, port)), time.monotonic() - began


async def _run(crowd: Crowd, port: int) -> Counter[int]:
    statuses: Counter[int] = Counter()

    async def client(number: int, request: bytes) -> None:
        if crowd.manner != "once":
            await asyncio.sleep(RAMP_SECONDS * number / len(crowd.requests))
        while True:
            with suppress(ConnectionError, asyncio.IncompleteReadError):
                await _connect(crowd.manner, request, port, statuses)
            if crowd.manner == "once":
                return
            await asyncio.sleep(REPEAT_SECONDS)

    with suppress(TimeoutError):
        async with asyncio.timeout(crowd.seconds), asyncio.TaskGroup() as clients:
            for number, request in enumerate(crowd.requests):
                clients.create_task(client(number, request))
    return statuses


async def _connect(manner: str, request: bytes, port: int, statuses: Counter[int]) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(SOURCE, 0))
    with ExitStack() as ending:
        ending.callback(writer.transport.abort)  # `close` would wait until all is sent
        while not writer.is_closing():
            due = time.monotonic() + REPEAT_SECONDS
            writer.write(request)
            if manner == "deaf":
                await writer.wait_closed()
            elif manner == "slow":
                request = b"x"
                await asyncio.sleep(1)
            else:
                statuses[await _status(reader)] += 1
                if manner != "again":
                    return
                await asyncio.sleep(due - time.monotonic())


async def _status(reader: asyncio.StreamReader) -> int:
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0]))
    return int(head.split()[1])
