"""Clients that leave their answers unread lose their own connections, and nobody else's."""

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import Mock

import pytest
from uvicorn.server import ServerState

from common.serving import server_config
from gateway.protocol import LimitedProtocol
from tests.support.gateway import ADMIN, ALICE, BOB, World, running
from tests.support.polling import eventually

USAGE = "/api/v1/usage"


class Clients:
    """They read nothing, so the system's buffer is full with the first bytes of an answer."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.server = ServerState()
        self.take_the_head = True

    async def ask(self, path: str, headers: dict[str, str], unread_bytes: int = 70_000, times: int = 1) -> Mock:
        """Returns the connection's transport once the answer is stuck."""
        connection = LimitedProtocol(server_config(self.world.app, 1), self.server, {})
        transport, is_stuck = Mock(asyncio.Transport), asyncio.Event()

        def write(data: bytes) -> None:
            if not (self.take_the_head and data.startswith(b"HTTP/")) and not is_stuck.is_set():
                connection.pause_writing()
                is_stuck.set()

        transport.write = write
        transport.is_closing = lambda: transport.abort.called
        transport.get_extra_info.return_value = None
        transport.get_write_buffer_size.return_value = unread_bytes
        connection.connection_made(transport)
        lines = [f"GET {path} HTTP/1.1", "Host: localhost", *map(": ".join, headers.items()), "", ""]
        connection.data_received("\r\n".join(lines).encode() * times)
        await is_stuck.wait()
        return transport


@pytest.fixture
async def clients(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Clients]:
    monkeypatch.setattr("gateway.protocol.MAX_UNREAD", 6)
    async with running() as world:
        clients = Clients(world)
        yield clients
        for connection in list(clients.server.connections):
            connection.connection_lost(None)
        await asyncio.gather(*clients.server.tasks)


@pytest.mark.parametrize("crowd", [BOB, {}], ids=["caller", "strangers"])
async def test_whoever_leaves_most_answers_unread_loses_them(clients: Clients, crowd: dict[str, str]) -> None:
    image = await clients.world.get("/api/v1/images/{}", await clients.world.completed())
    others = [await clients.ask(USAGE, ALICE), await clients.ask(image.json()["result"]["url"], {})]

    of_crowd = [await clients.ask(USAGE, crowd) for _ in range(7)]

    assert not any(each.is_closing() for each in others)
    assert [each.is_closing() for each in of_crowd] == [True] * 3 + [False] * 4


async def test_large_answers_count_by_their_size(clients: Clients) -> None:
    other = await clients.ask(USAGE, ALICE)

    large = [await clients.ask(USAGE, BOB, unread_bytes=600_000) for _ in range(3)]

    assert [each.is_closing() for each in (other, *large)] == [False, True, True, False]


@pytest.mark.parametrize(("path", "is_in_memory"), [("/api/v1/images/{}", True), ("/api/v1/images/{}/original", False)])
async def test_a_body_behind_an_unread_head_counts_if_it_is_in_memory(
    clients: Clients, monkeypatch: pytest.MonkeyPatch, path: str, is_in_memory: bool
) -> None:
    monkeypatch.setattr("gateway.protocol.UNREAD_BYTES", 10)
    clients.take_the_head = False

    transport = await clients.ask(path.format(await clients.world.completed()), ALICE, unread_bytes=10)

    assert transport.is_closing() is is_in_memory


async def test_no_further_answer_is_made_while_one_is_unread(clients: Clients, monkeypatch: pytest.MonkeyPatch) -> None:
    usage = Mock(wraps=clients.world.images.usage)
    monkeypatch.setattr(clients.world.images, "usage", usage)

    await clients.ask(USAGE, BOB, times=2)
    (connection,) = clients.server.connections
    for caller in (ALICE, ADMIN):
        await clients.ask(USAGE, caller)

    assert usage.call_count == 3
    connection.resume_writing()

    async def is_made() -> bool:
        return usage.call_count == 4

    await eventually(is_made, "the second answer")


async def test_too_many_connections_without_a_token_do_not_end_a_linked_picture(
    clients: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gateway.protocol.most_connections", lambda: 4)
    image = await clients.world.get("/api/v1/images/{}", await clients.world.completed())
    visitor = await clients.ask(image.json()["result"]["url"], {})

    crowd = [await clients.ask("/health", {}) for _ in range(4)]

    assert not visitor.is_closing()
    assert sum(each.is_closing() for each in crowd) == 1
