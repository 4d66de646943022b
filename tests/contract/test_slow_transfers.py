"""A transfer whose bytes are moving isn't given up or sent twice.

On a full line, fewer run at once.

The servers move the event loop's clock, so a slow transfer takes no real time.
"""

import asyncio
import socket
import sys
from contextlib import suppress

import pytest

from common.ports.blob_store import Bucket
from tests.contract.scripted_s3 import DONE, store_at
from tests.support.by_path.origin_places import at_server, origin_at
from tests.support.servers.sockets import Server, http_response

PIECE = bytes(4096)
PIECES = 30
FILES = 24


class SteppedLoop(asyncio.SelectorEventLoop):
    now = 0.0

    def time(self):
        return self.now


def run(scenario):
    with asyncio.Runner(loop_factory=SteppedLoop) as runner:
        return runner.run(scenario)


async def spend(seconds):
    asyncio.get_running_loop().now += seconds
    for _ in range(5):
        await asyncio.sleep(0)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports the acknowledged bytes")
def test_a_put_that_drains_slowly_from_the_kernel_is_sent_once():
    async def put(listener):
        loop = asyncio.get_running_loop()
        received = b""
        async with store_at(f"127.0.0.1:{listener.getsockname()[1]}", seconds=10) as store:
            putting = asyncio.create_task(store.put(Bucket.RAW, "key", PIECE * 100 + b"end", "image/png"))
            with (await loop.sock_accept(listener))[0] as connection:
                listener.close()  # a second attempt would fail
                while not received.endswith(b"end") and (piece := await loop.sock_recv(connection, len(PIECE))):
                    received += piece
                    await spend(0.2)
                await loop.sock_sendall(connection, DONE)
                await putting
        return loop.time()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        # With a small window, the bytes wait on the sender's side, as they do on a real line.
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, len(PIECE))
        listener.setblocking(False)
        assert run(put(listener)) > 10


class SharedLine:
    """Sends files over a line that takes 1.5 seconds for each."""

    def __init__(self):
        self.requests = 0
        self.line = asyncio.Lock()

    async def __call__(self, reader, writer):
        with suppress(asyncio.IncompleteReadError):
            while await reader.readuntil(b"\r\n\r\n"):
                self.requests += 1
                writer.write(http_response("200 OK", length=len(PIECE) * PIECES))
                for _ in range(PIECES):
                    async with self.line:
                        await spend(1.5 / PIECES)
                    writer.write(PIECE)
                    await writer.drain()


@pytest.mark.parametrize("kind", ["web", "s3"])
def test_fetches_that_would_all_be_late_together_wait_for_each_other(kind):
    async def read(origin):
        async with origin.open("a.jpg") as file:
            return b"".join([chunk async for chunk in file.chunks])

    async def read_all(site):
        async with Server(site) as server, origin_at(at_server(kind, server.address), import_seconds=30) as origin:
            return await asyncio.gather(*(read(origin) for _ in range(FILES)))

    assert run(read_all(site := SharedLine())) == [PIECE * PIECES] * FILES
    assert site.requests == FILES


def test_calls_wait_for_a_connection_while_bytes_move():
    async def read_all():
        async with Server(SharedLine()) as server, store_at(server.address, seconds=10) as store:
            return await asyncio.gather(*(store.read(Bucket.RAW, "key", 1 << 20) for _ in range(FILES)))

    assert run(read_all()) == [PIECE * PIECES] * FILES


async def test_a_store_that_is_slow_to_respond_gets_all_requests_at_once(monkeypatch):
    monkeypatch.setattr("common.adapters.slow_line.RECENT_SECONDS", 0.05)
    together = asyncio.Barrier(FILES)

    async def respond(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        await together.wait()
        writer.write(http_response("200 OK", PIECE))

    async with Server(respond) as server, store_at(server.address, FILES) as store:
        assert await asyncio.gather(*(store.read(Bucket.RAW, "key", 1 << 20) for _ in range(FILES))) == [PIECE] * FILES
