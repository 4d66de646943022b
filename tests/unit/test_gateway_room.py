"""Clients that take too much memory or too many connections lose their own connections, and nobody else's."""

import asyncio
import logging
import sys
import threading
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock, Mock, call, patch

import pytest
from fastapi import Response
from uvicorn.server import ServerState

from common.domain.event import EventType
from common.domain.ids import uuid7
from common.domain.image import Image
from common.domain.principal import Principal
from common.errors import RateLimited
from common.runtime.serving import server_config
from common.usecases.get_image import get_image
from common.usecases.read_events import ToldEvent
from gateway.middleware import STRANGERS_AT_ONCE, Strangers
from gateway.server import LimitedProtocol
from gateway.socket_buffers import Buffers
from gateway.state import ADMITTED_AT_ONCE
from tests.support.gateway import ADMIN, ALICE, BOB, PICTURE, World, running
from tests.support.polling import eventually

MEMORY_BYTES = 1_000_000
USAGE = "/api/v1/usage"


class Clients:
    """They read nothing, so the system's buffer is full with the first bytes of an answer."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.server = ServerState()
        self.take_the_head = True

    def send(self, data: bytes, unread_bytes: int = 0) -> Mock:
        """Opens a connection, and returns its transport."""
        connection = LimitedProtocol(server_config(self.world.app, 1), self.server, {})
        transport = Mock(asyncio.Transport, is_stuck=asyncio.Event(), connection=connection)

        def write(data: bytes) -> None:
            if connection not in self.server.connections:
                return
            if not (self.take_the_head and data.startswith(b"HTTP/")) and not transport.is_stuck.is_set():
                transport.is_stuck.set()
                connection.pause_writing()

        transport.write = write
        transport.is_closing = lambda: transport.abort.called or transport.close.called
        transport.get_extra_info = {"socket": Mock(transport=transport)}.get
        transport.get_write_buffer_size = lambda: unread_bytes if transport.is_stuck.is_set() else 0
        connection.connection_made(transport)
        connection.data_received(data)
        return transport

    async def ask(self, path: str, headers: dict[str, str], unread_bytes: int = 150_000, times: int = 1) -> Mock:
        """Returns the connection's transport once the answer is stuck."""
        transport = self.send(head(path, headers) * times, unread_bytes)
        await transport.is_stuck.wait()
        return transport

    async def have_requests(self, count: int) -> None:
        async def is_so() -> bool:
            return len(self.server.tasks) == count

        await eventually(is_so, f"{count} running requests", 5)


def head(path: str, headers: dict[str, str]) -> bytes:
    return "\r\n".join([f"GET {path} HTTP/1.1", "Host: localhost", *map(": ".join, headers.items()), "", ""]).encode()


@pytest.fixture
async def clients(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Clients]:
    monkeypatch.setattr(LimitedProtocol, "max_memory_bytes", MEMORY_BYTES)
    monkeypatch.setattr("gateway.server.buffers_of", lambda _: Buffers())
    monkeypatch.setattr("gateway.server.empty_on_close", Mock())
    async with running() as world:
        clients = Clients(world)
        yield clients
        for connection in list(clients.server.connections):
            connection.connection_lost(None)
        await asyncio.wait_for(asyncio.gather(*clients.server.tasks), 5)


@pytest.mark.parametrize("crowd", [BOB, {}], ids=["caller", "strangers"])
async def test_whoever_leaves_most_answers_unread_loses_them(clients: Clients, crowd: dict[str, str]) -> None:
    image = await clients.world.get("/api/v1/images/{}", await clients.world.completed())
    others = [await clients.ask(USAGE, ALICE), await clients.ask(image.json()["result"]["url"], {})]

    of_crowd = [await clients.ask(USAGE, crowd) for _ in range(7)]

    assert not any(each.is_closing() for each in others)
    assert [each.is_closing() for each in of_crowd] == [True] * 4 + [False] * 3


async def test_large_answers_count_by_their_size(clients: Clients) -> None:
    other = await clients.ask(USAGE, ALICE)

    large = [await clients.ask(USAGE, BOB, unread_bytes=600_000) for _ in range(3)]

    assert [each.is_closing() for each in (other, *large)] == [False, True, True, False]


@pytest.mark.parametrize("is_in_memory", [True, False])
async def test_a_body_behind_an_unread_head_counts_if_it_is_in_memory(clients: Clients, is_in_memory: bool) -> None:
    clients.world.app.add_route("/large", lambda _: Response(bytes(MEMORY_BYTES)))
    upload = await clients.world.http.post("/upload", headers=ALICE, files={"image": PICTURE + bytes(MEMORY_BYTES)})
    clients.take_the_head = False

    transport = await clients.ask("/large" if is_in_memory else f"{upload.headers['Location']}/original", ALICE, unread_bytes=10)

    assert transport.is_closing() is is_in_memory


async def test_downloads_that_come_and_go_do_not_make_the_gateway_look_at_all_connections(clients: Clients) -> None:
    """That takes milliseconds with thousands of them."""
    idle, looked = clients.send(b"").connection, Mock(wraps=vars(LimitedProtocol)["memory_bytes"].fget)

    with patch.object(LimitedProtocol, "memory_bytes", property(looked)):
        for _ in range(10):
            download = (await clients.ask(USAGE, BOB)).connection
            for _ in range(10):
                download.resume_writing()
                download.pause_writing()
            download.connection_lost(None)

    assert looked.call_args_list.count(call(idle)) < 5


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
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4)
    image = await clients.world.get("/api/v1/images/{}", await clients.world.completed())
    visitor = await clients.ask(image.json()["result"]["url"], {})

    crowd = [await clients.ask("/health", {}) for _ in range(4)]

    assert not visitor.is_closing()
    assert [each.is_closing() for each in crowd] == [True, True, False, False]


async def test_within_a_group_an_answer_that_is_being_read_outlasts_later_requests(
    clients: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4)
    reading, *unread = [await clients.ask(USAGE, BOB) for _ in range(4)]

    reading.connection.resume_writing()
    reading.connection.pause_writing()
    clients.send(b"")

    assert [each.is_closing() for each in (reading, *unread)] == [False, True, False, False]


async def test_within_a_group_an_answer_that_is_not_read_yet_is_not_idle(clients: Clients, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4)
    reading = await clients.ask("/api/v1/images", BOB)

    async with clients.world.app.state.gateway.queries.of(Principal(subject="bob")):
        crowd = [clients.send(head(USAGE, BOB)) for _ in range(3)]
        await eventually(AsyncMock(side_effect=lambda: all(each.connection.group for each in crowd)), "the tokens' checks", 5)
        clients.send(b"")

    assert [each.is_closing() for each in (reading, *crowd)] == [False, True, False, False]


async def test_within_a_group_an_answer_that_the_system_still_sends_is_not_idle(
    clients: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4)
    reading, *idle = [await clients.ask(USAGE, BOB) for _ in range(4)]
    await clients.have_requests(0)
    for each in (reading, *idle):
        each.connection.resume_writing()

    with patch("gateway.server.buffers_of", lambda socket: Buffers(unsent_bytes=socket.transport is reading)):
        clients.send(b"")

    assert [each.is_closing() for each in (reading, *idle)] == [False, True, False, False]


async def test_within_a_group_those_that_have_sent_requests_ahead_go_first(clients: Clients) -> None:
    sent = []
    async with clients.world.app.state.gateway.queries.of(Principal(subject="bob")):
        for times in (1, 3000, 3000, 3000):
            sent.append(clients.send(head(USAGE, BOB) * times))
            await eventually(AsyncMock(side_effect=lambda: sent[-1].connection.group), "the token to be checked", 5)

        await clients.ask(USAGE, ALICE)

        assert [each.is_closing() for each in sent[:2]] == [False, True]


async def test_a_crowd_for_one_link_does_not_end_the_download_of_another(clients: Clients, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4)
    images = [await clients.world.get("/api/v1/images/{}", await clients.world.completed()) for _ in range(2)]
    quiet, crowded = (image.json()["result"]["url"] for image in images)
    visitor = await clients.ask(quiet, {})

    crowd = [await clients.ask(f"{crowded}?{number}", {}) for number in range(10)]

    assert not visitor.is_closing()
    assert sum(not each.is_closing() for each in crowd) <= 3


LONG = {"Padding": "a" * 30_000}
LARGE_REQUESTS = {
    "unfinished head": head(USAGE, LONG)[:-2],
    "head": head(USAGE, BOB | LONG),
    "body": head(USAGE, BOB | {"Content-Length": "200000"}) + bytes(200_000),
    "pipeline": head(USAGE, BOB) + head(USAGE, LONG) * 6,
}


@pytest.mark.parametrize("data", LARGE_REQUESTS.values(), ids=LARGE_REQUESTS)
async def test_requests_that_wait_count_by_their_size(clients: Clients, data: bytes) -> None:
    other, crowd = await clients.ask(USAGE, ALICE), []

    async with clients.world.app.state.gateway.queries.of(Principal(subject="bob")):
        for _ in range(2 * MEMORY_BYTES // len(data)):
            crowd.append(clients.send(data))
            await asyncio.sleep(0)

    assert not other.is_closing()
    assert 0 < sum(len(data) for each in crowd if not each.is_closing()) < MEMORY_BYTES


def post(path: str, headers: dict[str, str]) -> bytes:
    return head(path, headers | {"Content-Length": "9000000"}).replace(b"GET", b"POST", 1)


CONNECTIONS = {
    "body not yet wanted": post("/upload", BOB) + bytes(70_000),
    "pipelined": head(USAGE, BOB) + b"G",
    "with pauses": head(USAGE, BOB | {"Content-Length": "9000000"}) + b"-",
    # Packets that come out of order stay in the buffer of a connection that is read, too.
    "waiting": head(USAGE, BOB),
    "silent": b"",
}


@pytest.mark.parametrize("is_full", [True, False])
@pytest.mark.parametrize("data", CONNECTIONS.values(), ids=CONNECTIONS)
async def test_what_comes_into_the_systems_buffer_counts(
    clients: Clients, monkeypatch: pytest.MonkeyPatch, data: bytes, is_full: bool
) -> None:
    monkeypatch.setattr("gateway.room.BUFFER_SECONDS", 0.01)
    monkeypatch.setattr("gateway.slow_reads.PAUSE_SECONDS", 60)
    other, buffered = await clients.ask(USAGE, ALICE, unread_bytes=1), Mock(return_value=0)
    monkeypatch.setattr("gateway.server.buffers_of", lambda socket: Buffers(0 if socket.transport is other else buffered()))

    gateway, bob = clients.world.app.state.gateway, Principal(subject="bob")
    async with AsyncExitStack() as turns:
        for _ in range(ADMITTED_AT_ONCE):
            await turns.enter_async_context(gateway.admissions.of(bob))
        crowd = [clients.send(data) for _ in range(2)]
        await eventually(AsyncMock(side_effect=lambda: buffered.call_count > 2), "a second look", 5)
        buffered.reset_mock()
        buffered.return_value = MEMORY_BYTES // 2 * is_full
        await eventually(AsyncMock(side_effect=lambda: buffered.call_count > 2), "further looks", 5)

        assert not other.is_closing()
        assert sum(each.is_closing() for each in crowd) == is_full


async def test_the_systems_buffer_counts_while_a_closing_connection_has_an_unread_answer(
    clients: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gateway.room.BUFFER_SECONDS", 0.01)
    closing = await clients.ask(USAGE, {"Connection": "close"}, unread_bytes=1)
    await clients.have_requests(0)
    assert closing.close.called

    monkeypatch.setattr("gateway.server.buffers_of", lambda _: Buffers(MEMORY_BYTES))

    await eventually(AsyncMock(side_effect=lambda: closing.abort.called), "the connection to be closed", 5)


async def test_an_upload_that_is_being_read_is_not_stalled(clients: Clients) -> None:
    form = {"Content-Type": "multipart/form-data; boundary=x", "Expect": "100-continue"}
    upload = clients.send(post("/upload", BOB | form))
    await eventually(AsyncMock(side_effect=lambda: not upload.connection.cycle.waiting_for_100_continue), "the first read", 5)

    upload.connection.data_received(bytes(70_000))

    assert not upload.connection.flow.is_stalled


PIPELINED = head(USAGE, ALICE)


@pytest.mark.parametrize("first_read", [1, *range(len(PIPELINED) - 5, len(PIPELINED) + 2)])
async def test_a_pipelined_request_waits_unparsed(clients: Clients, first_read: int) -> None:
    """Otherwise a flood has its requests parsed much faster than they are answered."""
    requests = PIPELINED * 3
    transport = clients.send(requests[:first_read])

    transport.connection.data_received(requests[first_read:])

    assert transport.connection.flow.held == PIPELINED * 2
    assert not transport.is_closing()


async def test_nothing_more_is_read_while_a_pipelined_request_waits(clients: Clients) -> None:
    transport = clients.send(PIPELINED * 2)
    transport.resume_reading.reset_mock()

    transport.connection.flow.pause_reading()
    transport.connection.flow.resume_reading()

    assert transport.pause_reading.called
    assert not transport.resume_reading.called


async def test_pipelines_of_others_do_not_close_a_connection(clients: Clients, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LimitedProtocol, "max_memory_bytes", 1000 * MEMORY_BYTES)
    for _ in range(200):
        clients.send(head(USAGE, {}) * 6)

    assert not clients.send(PIPELINED * 3).is_closing()


@pytest.mark.parametrize("has_waited", [False, True])
async def test_a_request_whose_client_has_left_does_not_wait_for_a_turn(clients: Clients, has_waited: bool) -> None:
    async with clients.world.app.state.gateway.queries.of(Principal(subject="bob")):
        leaving, staying = (clients.send(head(USAGE, BOB)) for _ in range(2))
        await (clients.ask(USAGE, ALICE) if has_waited else asyncio.sleep(0))

        leaving.connection.connection_lost(None)

        await clients.have_requests(1)
    await staying.is_stuck.wait()


@pytest.mark.parametrize(
    ("headers", "at_once"),
    [(BOB, 1), ({}, STRANGERS_AT_ONCE), ({"Accept": "a" * 3000}, STRANGERS_AT_ONCE)],
    ids=["beyond the rate limit", "no token", "long header"],
)
async def test_a_refusal_whose_client_has_left_does_not_wait_for_a_turn(
    clients: Clients, monkeypatch: pytest.MonkeyPatch, headers: dict[str, str], at_once: int
) -> None:
    going_on, gateway = asyncio.Event(), clients.world.app.state.gateway
    gateway.ports = replace(gateway.ports, limiter=AsyncMock(**{"admit.side_effect": RateLimited(1, 60, 1)}))
    monkeypatch.setattr(Strangers, "_give_way", lambda _: going_on.wait())
    monkeypatch.setattr(logging.getLogger("uvicorn.error"), "error", logged := Mock())
    crowd = [clients.send(head(USAGE, headers)) for _ in range(10)]
    await asyncio.sleep(0)

    for each in crowd:
        each.connection.connection_lost(None)

    try:
        await clients.have_requests(at_once)
    finally:
        going_on.set()
    assert not logged.called


@pytest.mark.parametrize("character", ["a", "%F0%9F%98%80"])
async def test_a_long_path_counts_with_all_its_memory(clients: Clients, character: str) -> None:
    """With one emoji in a string, Python takes four bytes for each character."""
    connection = (await clients.ask(f"/{character}{'a' * 16_000}", {}, unread_bytes=1)).connection
    copies = connection.url, connection.scope["raw_path"], connection.scope["path"]

    assert connection.memory_bytes >= sum(map(sys.getsizeof, copies))


async def test_a_very_long_path_is_refused_before_it_is_decoded(clients: Clients) -> None:
    transport = clients.send(head(f"/{'a' * 17_000}", {}))

    assert transport.is_closing()
    assert "path" not in transport.connection.scope


async def test_no_metrics_are_made_for_clients_that_have_left(clients: Clients, monkeypatch: pytest.MonkeyPatch) -> None:
    going_on = threading.Event()
    monkeypatch.setattr("common.observability.probes.choose_encoder", lambda _: (lambda _: bytes(going_on.wait(10)), "text/plain"))
    crowd = [clients.send(head("/metrics", {})) for _ in range(5)]
    await clients.ask(USAGE, ALICE)

    for each in crowd:
        each.connection.connection_lost(None)

    try:
        await clients.have_requests(1)
    finally:
        going_on.set()


async def test_the_first_request_of_a_pipeline_notices_that_its_client_has_left(clients: Clients) -> None:
    waiting = head(f"/status/{await clients.world.uploaded()}", ALICE | {"Prefer": "wait=10"})
    transport = clients.send(waiting * 2)
    await clients.ask(USAGE, BOB)

    transport.connection.connection_lost(None)

    await clients.have_requests(0)


@pytest.mark.parametrize("limit", ["memory", "files"])
async def test_a_connection_counts_until_its_last_answer_is_read(
    clients: Clients, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4 if limit == "files" else 100)
    unread_bytes = 1 if limit == "files" else MEMORY_BYTES // 4

    crowd = [await clients.ask("/health", {"Connection": "close"}, unread_bytes) for _ in range(10)]

    assert 2 <= sum(not each.abort.called for each in crowd) <= 4


@pytest.mark.parametrize("path", ["/large", "/api/v1/events"])
async def test_a_body_counts_in_full_while_a_part_of_it_is_unread(
    clients: Clients, monkeypatch: pytest.MonkeyPatch, path: str
) -> None:
    event = ToldEvent(id=uuid7(), type=EventType.IMAGE_COMPLETED, text="a" * MEMORY_BYTES)
    monkeypatch.setattr("gateway.state.read_events", AsyncMock(return_value=[event]))
    clients.world.app.add_route("/large", lambda _: Response(event.text))

    assert (await clients.ask(path, ALICE, unread_bytes=10)).is_closing()


async def test_an_old_connection_is_not_the_first_to_go_while_its_next_token_is_checked(
    clients: Clients, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gateway.server.most_connections", lambda: 4)
    caller = await clients.ask(USAGE, ALICE)
    caller.connection.resume_writing()
    crowd = [clients.send(b"") for _ in range(3)]

    caller.connection.data_received(head(USAGE, ALICE))
    clients.send(b"")

    assert [each.is_closing() for each in (caller, *crowd)] == [False, True, True, False]


@pytest.mark.parametrize(
    "data",
    [head("/health", LONG), head("/health", LONG)[:-2], head("/health", {}) + bytes(200_000)],
    ids=["whole", "unfinished", "with more behind it"],
)
@pytest.mark.parametrize("own", [head(USAGE, ALICE), b"GET / HT", b""], ids=["sent", "partly sent", "not yet sent"])
async def test_a_request_outlasts_large_ones_that_come_before_its_token_is_checked(
    clients: Clients, own: bytes, data: bytes
) -> None:
    await clients.ask(USAGE, BOB, unread_bytes=MEMORY_BYTES * 3 // 4)
    caller = clients.send(own)

    crowd = [clients.send(data) for _ in range(10)]

    assert not caller.is_closing()
    assert any(each.is_closing() for each in crowd)


async def test_a_waiting_client_that_leaves_does_not_interrupt_a_query(clients: Clients, monkeypatch: pytest.MonkeyPatch) -> None:
    image_id, querying, going_on = await clients.world.uploaded(), asyncio.Event(), asyncio.get_running_loop().create_future()

    async def slow(*arguments: Any) -> Image:
        if clients.world.notifier and not querying.is_set():
            querying.set()
            await going_on
        return await get_image(*arguments)

    monkeypatch.setattr("gateway.state.get_image", slow)
    transport = clients.send(head(f"/status/{image_id}", ALICE | {"Prefer": "wait=10"}))
    await querying.wait()

    transport.connection.connection_lost(None)
    for _ in range(50):
        await asyncio.sleep(0)

    assert not going_on.cancelled()
    going_on.set_result(None)
    await clients.have_requests(0)
