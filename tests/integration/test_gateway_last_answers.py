"""The end of an answer that is still in the system's buffer when the gateway closes its connection."""

import asyncio
import socket
import sys
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
import uvloop
from fastapi import Response

from gateway import server as protocol
from gateway.socket_buffers import ClosedConnection
from tests.support.gateway_server import Server, serving
from tests.support.polling import eventually

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells the size of its buffers")

# It fits into the gateway's buffer, but not into the client's.
ANSWER = b"a" * 40_000

Run = Callable[[Coroutine[Any, Any, None]], None]


@pytest.fixture(params=[asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"])
def run(request: pytest.FixtureRequest) -> Iterator[Run]:
    """The two event loops hand out different kinds of socket."""
    with asyncio.Runner(loop_factory=request.param) as runner:
        yield runner.run


@asynccontextmanager
async def unread_answer(server: Server) -> AsyncIterator[socket.socket]:
    """Yields the client's socket."""
    server.world.app.add_route("/last", lambda _: Response(ANSWER))
    with socket.socket() as theirs:
        theirs.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        theirs.connect(("127.0.0.1", server.port))
        theirs.sendall(b"GET /last HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        theirs.settimeout(5)
        await asyncio.to_thread(theirs.recv, 1, socket.MSG_PEEK)
        yield theirs


def is_reset(theirs: socket.socket) -> bool:
    return theirs.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != 0


def test_it_counts_as_the_memory_of_connections(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol.LimitedProtocol, "max_memory_bytes", 10 * len(ANSWER))

    async def test() -> None:
        async with serving() as server, AsyncExitStack() as stack:
            oldest, *_, newest = [await stack.enter_async_context(unread_answer(server)) for _ in range(12)]

            await eventually(AsyncMock(side_effect=lambda: is_reset(oldest)), "the oldest answer to be dropped", 5)
            assert not is_reset(newest)

    run(test())


def test_it_is_dropped_if_it_stays_unread(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "UNREAD_SECONDS", 0.2)

    async def test() -> None:
        async with serving() as server, unread_answer(server) as theirs:
            await eventually(AsyncMock(side_effect=lambda: is_reset(theirs)), "the answer to be dropped", 5)

    run(test())


@pytest.mark.parametrize("has_stopped", [False, True])
def test_a_late_reader_gets_all_of_it(run: Run, monkeypatch: pytest.MonkeyPatch, has_stopped: bool) -> None:
    monkeypatch.setattr("gateway.room.BUFFER_SECONDS", 0.01)
    measured = Mock(wraps=ClosedConnection.measure_buffers)
    monkeypatch.setattr(ClosedConnection, "measure_buffers", lambda self: measured(self))

    async def test() -> None:
        async with serving() as server, unread_answer(server) as theirs:
            await eventually(AsyncMock(side_effect=lambda: measured.call_count > 1), "a second look", 5)
            is_forgotten = AsyncMock(side_effect=lambda: not measured.call_args.args[0].is_alive)
            if has_stopped:
                server.stop.set()
                await eventually(is_forgotten, "the server to stop", 5)

            with theirs.makefile("rb") as answer:
                assert (await asyncio.to_thread(answer.read)).endswith(b"\r\n" + ANSWER)
            await eventually(is_forgotten, "the connection to be forgotten", 5)

    run(test())
