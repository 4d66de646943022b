"""Where a request ends, and how long a connection lasts.

Behind a proxy, a mistake would leak another client's response.
"""

import asyncio
import gc
import logging
import random
import weakref
from unittest.mock import patch

import pytest

from gateway.server import CONNECTION_BYTES, LimitedProtocol
from tests.support.api.gateway import PICTURE
from tests.support.api.gateway_server import END, FORM, PART, TOKEN, client, serving
from tests.support.polling import eventually

UPGRADE = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk"
HIDDEN = b"GET /health HTTP/1.1\r\nHost: gateway\r\n\r\n"
LAST = b"GET /nothing HTTP/1.1\r\nHost: gateway\r\nConnection: close\r\n\r\n"


@pytest.fixture
async def server():
    logger = logging.getLogger("uvicorn.error")
    with patch.object(logger, "warning") as complaints, patch.object(logger, "error", complaints):
        async with serving() as server:
            yield server
    complaints.assert_not_called()


def post(body, *headers, chunked=False, trailer="X-Checksum: 1"):
    length = "Transfer-Encoding: chunked" if chunked else f"Content-Length: {len(body)}"
    head = "\r\n".join(["POST /upload HTTP/1.1", "Host: gateway", FORM, length, *headers, "", ""]).encode()
    return head + (b"%x\r\n%s\r\n0\r\n%s\r\n\r\n" % (len(body), body, trailer.encode()) if chunked else body)


async def statuses(server, *pieces):
    """Returns the status of every response until the connection ends."""
    found = []
    async with client(server) as http:
        for piece in pieces:
            http.writer.write(piece)
            await asyncio.sleep(0.001)
        try:
            while True:
                found.append((await http.response())[0])
        except asyncio.IncompleteReadError, ConnectionError:
            return found


@pytest.mark.parametrize("chunked", [False, True])
async def test_uploads_with_upgrade_are_served_wherever_the_packets_end(server, chunked):
    sent = post(PART + PICTURE + HIDDEN + END, TOKEN, UPGRADE, chunked=chunked) * 2 + LAST
    dice = random.Random(1)
    for count in range(15):
        cuts = sorted(dice.sample(range(len(sent)), count))

        assert await statuses(server, *(sent[a:b] for a, b in zip([0, *cuts], [*cuts, None], strict=True))) == [
            202,
            202,
            404,
        ]


@pytest.mark.parametrize("chunked", [False, True])
async def test_a_refused_body_is_never_taken_for_a_request(server, chunked):
    sent = post(HIDDEN, UPGRADE, chunked=chunked)
    assert await statuses(server, sent + LAST) == [401, 404]

    async with client(server) as http:
        http.writer.write(sent[: sent.index(HIDDEN)])
        status, headers, _ = await http.response()
        http.writer.write(sent[sent.index(HIDDEN) :])

        assert (status, headers["connection"]) == (401, "close")
        assert await http.is_closed()


@pytest.mark.parametrize(
    "trailer", ["Connection: close", "Proxy-Connection: close", "Content-Length: 9", UPGRADE, TOKEN]
)
async def test_a_trailer_changes_neither_the_connection_nor_the_headers(server, trailer):
    assert await statuses(server, post(b"a", chunked=True, trailer=trailer) + LAST) == [401, 404]


@pytest.mark.parametrize(
    "sent",
    [
        post(HIDDEN, "Content-Length: 4", chunked=True),
        post(HIDDEN, "Content-Length: 0"),
        post(HIDDEN, "Transfer-Encoding: identity"),
        post(HIDDEN, "Transfer-Encoding : chunked"),
        post(HIDDEN).replace(b"POST", b"CONNECT"),
        post(b"a", chunked=True).replace(b"\r\na\r\n", b"\r\naXX"),
    ],
    ids=["length and chunks", "two lengths", "unknown coding", "space before colon", "CONNECT", "chunk too long"],
)
async def test_a_request_with_an_ambiguous_end_is_the_last(server, sent):
    assert await statuses(server, sent + LAST) == [400]


@pytest.mark.parametrize("sent", [b"\r\n" + HIDDEN, HIDDEN.replace(b"/health", b"http://gateway/health")])
async def test_other_forms_of_a_request_line_are_served(server, sent):
    assert await statuses(server, sent + LAST) == [200, 404]


async def test_requests_that_are_sent_ahead_do_not_pile_up(server):
    assert len(await statuses(server, HIDDEN * 10_000 + LAST)) < 100


async def test_a_refused_body_is_not_waited_for_for_ever(server, monkeypatch):
    monkeypatch.setattr("gateway.server.DRAIN_SECONDS", 0.05)
    monkeypatch.setattr("gateway.http.multipart.BODY_TIMEOUT_SECONDS", 0.1)

    assert await statuses(server, post(b"body")[:-1]) == [401]


async def send_steadily(server, chunks):
    """Sends a body without a token, and only then reads.

    Returns the status.
    """
    async with client(server) as http:
        http.head("POST", "/upload", FORM, f"Content-Length: {chunks * 1000}")
        for _ in range(chunks):
            http.writer.write(bytes(1000))
            await http.writer.drain()
            await asyncio.sleep(0.01)
        return (await http.response())[0]


async def test_refused_bodies_that_keep_their_speed_go_on_one_after_another(server, monkeypatch):
    monkeypatch.setattr("gateway.server.DRAIN_SECONDS", 0.05)
    monkeypatch.setattr(LimitedProtocol, "max_memory_bytes", 10 * CONNECTION_BYTES)

    assert [await send_steadily(server, 20), await send_steadily(server, 20)] == [401, 401]


@pytest.mark.parametrize(
    "limits",
    [
        {"server.LONG_DRAIN_BYTES": 10_000},
        {"server.LONG_DRAIN_SHARE": 0},
        {"http.multipart.LEAST_BYTES_PER_SECOND": 10**7, "http.multipart.BODY_TIMEOUT_SECONDS": 0.1},
    ],
    ids=["bytes", "connections", "speed"],
)
async def test_a_refused_body_that_goes_on_has_limits(server, monkeypatch, limits):
    for name, value in {"server.DRAIN_SECONDS": 0.05, **limits}.items():
        monkeypatch.setattr(f"gateway.{name}", value)

    with pytest.raises(ConnectionError):
        await send_steadily(server, 200)


async def test_connections_over_the_cap_are_refused_until_others_end(server, monkeypatch):
    monkeypatch.setattr(LimitedProtocol, "max_memory_bytes", CONNECTION_BYTES)
    async with client(server) as first:
        first.writer.write(HIDDEN)
        await first.response()
        async with client(server) as second:
            status, headers, _ = await second.response()

    async def is_served():
        return await statuses(server, LAST) == [404]

    assert (status, headers["retry-after"], headers["content-type"]) == (503, "5", "application/problem+json")
    await eventually(is_served, "room for a connection", 5)


async def test_an_idle_connection_is_kept_for_75_seconds(server, monkeypatch):
    loop = asyncio.get_running_loop()
    now = loop.time
    async with client(server) as http:
        http.writer.write(HIDDEN)
        await http.response()
        monkeypatch.setattr(loop, "time", lambda: now() + 70)
        await asyncio.sleep(0.01)
        http.writer.write(HIDDEN)
        assert (await http.response())[0] == 200

        monkeypatch.setattr(loop, "time", lambda: now() + 70 + 76)
        assert await http.is_closed()


@pytest.mark.parametrize(("headers", "status"), [([], 401), ([TOKEN], 202)], ids=["refused", "accepted"])
async def test_a_closed_connection_is_freed_without_the_garbage_collector(server, headers, status):
    request = post(PART + PICTURE + END, *headers)
    connections = weakref.WeakSet()
    connection_made = LimitedProtocol.connection_made

    def note(protocol, transport):
        connections.add(protocol)
        connection_made(protocol, transport)

    async def is_freed():
        return not connections

    gc.disable()
    try:
        with patch.object(LimitedProtocol, "connection_made", note):
            async with client(server) as http:
                # A refusal that comes before the body's end makes the server drain the rest.
                http.writer.write(request if headers else request[:-1])
                assert (await http.response())[0] == status
                assert len(connections) == 1
        await eventually(is_freed, "the connection to be freed")
    finally:
        gc.enable()
