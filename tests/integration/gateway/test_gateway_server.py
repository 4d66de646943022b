"""The gateway on its real server and a real socket: what of HTTP only shows there."""

import asyncio
import json
import socket
import tempfile
import threading
import tracemalloc
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import pytest
import uvloop
from fastapi import Response
from uvicorn.server import ServerState

from common.ports.blob_store import IN_MEMORY_BYTES, Blob
from common.runtime.http_server import listen, server_config
from gateway import server as protocol
from gateway.http import multipart
from gateway.server import MAX_HEAD_BYTES
from tests.support.api.gateway import PICTURE
from tests.support.api.gateway_server import END, FORM, PART, TOKEN, Server, client, serving, uploaded
from tests.support.polling import eventually
from tests.support.rows.stored_rows import set_image_columns

pytestmark = pytest.mark.slow

LIMIT = 10_485_760


@pytest.fixture
async def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Server]:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    async with serving() as server:
        yield server
    assert list(tmp_path.iterdir()) == []


async def test_without_a_token_nobody_is_asked_for_the_body(server: Server) -> None:
    async with client(server) as http:
        http.head("POST", "/upload", FORM, "Content-Length: 1000000", "Expect: 100-continue")

        status, headers, _ = await http.response()

    assert status == 401
    assert headers["www-authenticate"] == 'Bearer realm="ImageProcessor"'
    assert "server" not in headers


async def test_with_one_the_body_is_asked_for(server: Server) -> None:
    body = PART + PICTURE + END
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, f"Content-Length: {len(body)}", "Expect: 100-continue")
        assert (await http.response())[0] == 100
        http.writer.write(body)

        assert (await http.response())[0] == 202


@pytest.mark.parametrize("closing", [False, True], ids=["kept alive", "closed"])
@pytest.mark.parametrize(
    ("headers", "expected"),
    [([FORM], 401), ([FORM, TOKEN], 413), (["Content-Type: image/jpeg", TOKEN], 415)],
    ids=["401", "413", "415"],
)
@pytest.mark.parametrize("chunked", [False, True], ids=["declared", "chunked"])
async def test_a_client_that_reads_only_after_it_has_sent_everything_gets_the_response(
    server: Server, chunked: bool, headers: list[str], expected: int, closing: bool
) -> None:
    # given eleven megabytes
    size = 11 * 1024 * 1024
    length = "Transfer-Encoding: chunked" if chunked else f"Content-Length: {len(PART) + size + len(END)}"
    pieces = [PART, *(b"\xff" * 65536 for _ in range(size // 65536)), END]

    async with client(server) as http:
        # when
        http.head("POST", "/upload", *headers, length, *(["Connection: close"] if closing else []))
        for piece in pieces:
            http.writer.write(b"%x\r\n%s\r\n" % (len(piece), piece) if chunked else piece)
            await http.writer.drain()
        http.writer.write(b"0\r\n\r\n" if chunked else b"")

        # then
        assert (await http.response())[0] == expected
        assert await http.is_closed()


async def test_an_http_1_0_client_gets_the_response_too(server: Server) -> None:
    async with client(server) as http:
        http.head("POST", "/upload", FORM, f"Content-Length: {LIMIT * 2}", version="1.0")
        for _ in range(LIMIT * 2 // 65536):
            http.writer.write(b"\xff" * 65536)
            await http.writer.drain()

        assert (await http.response())[0] == 401
        assert await http.is_closed()


@pytest.mark.parametrize(("version", "headers"), [("1.0", []), ("1.1", ["Connection: close"])])
async def test_a_connection_that_is_not_kept_closes_after_the_response(
    version: str, headers: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for limit in (
        "gateway.server.HEAD_SECONDS",
        "gateway.server.UNREAD_SECONDS",
        "gateway.server.DRAIN_SECONDS",
        "common.runtime.http_server.IDLE_SECONDS",
    ):
        monkeypatch.setattr(limit, 3600)
    async with serving() as server, client(server) as http:
        http.head("GET", "/health", *headers, version=version)

        assert (await http.response())[0] == 200
        assert await http.is_closed()


@pytest.mark.parametrize("megabytes", [9, 30])
async def test_memory_is_flat_while_a_body_is_read(server: Server, megabytes: int) -> None:
    # given
    async with client(server) as http:
        tracemalloc.start()
        try:
            http.head("POST", "/upload", FORM, TOKEN, "Transfer-Encoding: chunked")
            http.writer.write(b"%x\r\n%s\r\n" % (len(PART), PART))
            piece = b"10000\r\n" + b"\xff" * 65536 + b"\r\n"

            # when
            for _ in range(megabytes * 16):
                http.writer.write(piece)
                await http.writer.drain()
            http.writer.write(b"%x\r\n%s\r\n0\r\n\r\n" % (len(END), END))

            # then
            assert (await http.response())[0] in (413, 415)
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    # A body of unknown length stays in memory until it proves to be large.
    assert peak < IN_MEMORY_BYTES + 2_000_000


async def test_a_client_that_hangs_up_leaves_nothing(server: Server) -> None:
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, "Content-Length: 1000000")
        http.writer.write(PART + b"\xff" * 300_000)
        await http.writer.drain()

    assert server.world.images.rows == {}


async def test_a_client_that_hangs_up_in_the_middle_of_a_download_ends_the_reading_between_two_chunks(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given a store whose second chunk takes long, and cannot be cancelled
    slow = asyncio.Event()
    read = []
    closed = asyncio.Event()

    async def chunks() -> AsyncIterator[bytes]:
        for number in range(100):
            if number == 1:
                await slow.wait()
            read.append(number)
            yield bytes(65536)

    @asynccontextmanager
    async def open_blob(*_: Any) -> AsyncIterator[Blob]:
        try:
            yield Blob(size_bytes=100 * 65536, chunks=chunks())
        finally:
            closed.set()

    image_id = await uploaded(server)
    await set_image_columns(server.world.images, image_id, size_bytes=100 * 65536)
    monkeypatch.setattr(server.world.blobs, "open", open_blob)

    # when
    async with client(server) as leaving:
        leaving.head("GET", f"/api/v1/images/{image_id}/original", TOKEN)
        await leaving.response(head_only=True)
    async with client(server) as another:
        another.head("GET", "/health")
        assert (await another.response())[0] == 200

    # then
    assert not closed.is_set()
    slow.set()
    await closed.wait()
    assert read == [0, 1]


async def test_a_client_that_does_not_read_its_response_is_not_waited_for(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    # given a response larger than what all the buffers on the way hold
    closed = asyncio.Event()

    async def chunks() -> AsyncIterator[bytes]:
        while True:
            yield bytes(65536)

    @asynccontextmanager
    async def open_blob(*_: Any) -> AsyncIterator[Blob]:
        try:
            yield Blob(size_bytes=1 << 40, chunks=chunks())
        finally:
            closed.set()

    image_id = await uploaded(server)
    await set_image_columns(server.world.images, image_id, size_bytes=1 << 40)
    monkeypatch.setattr(server.world.blobs, "open", open_blob)
    monkeypatch.setattr(protocol, "UNREAD_SECONDS", 0.2)

    # when
    with socket.create_connection(("127.0.0.1", server.port)) as idle:
        idle.sendall(f"GET /api/v1/images/{image_id}/original HTTP/1.1\r\nHost: gateway\r\n{TOKEN}\r\n\r\n".encode())

        # then
        await closed.wait()


async def test_head_has_no_body(server: Server) -> None:
    async with client(server) as http:
        http.head("HEAD", "/health")
        http.head("GET", "/health")

        _, headers, _ = await http.response(head_only=True)
        _, _, body = await http.response()

    assert body == b'{"status":"ok"}'
    assert headers["content-length"] == str(len(body))


@pytest.mark.parametrize("endless", [b"x" * 65536, b"X: a\r\n" * 10_000], ids=["one header", "many headers"])
async def test_a_head_without_end_is_refused_before_it_costs_anything(server: Server, endless: bytes) -> None:
    async with client(server) as http:
        http.writer.write(b"GET /health HTTP/1.1\r\nHost: gateway\r\nX: ")
        for _ in range(6):
            http.writer.write(endless)

        status, headers, body = await http.response()

    assert (status, headers["content-type"]) == (431, "application/problem+json")
    assert json.loads(body)["request_id"] == headers["x-request-id"]


async def test_a_head_of_many_short_headers_is_refused(server: Server) -> None:
    async with client(server) as http:
        http.writer.write(b"GET /health HTTP/1.1\r\nHost: gateway\r\n" + b"a:\r\n" * 1000 + b"\r\n")

        status, _, body = await http.response()

    assert status == 431
    assert "may have 100 headers, with 32768 bytes" in json.loads(body)["detail"]


async def test_the_trailers_of_a_body_have_an_end_too(server: Server) -> None:
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, "Transfer-Encoding: chunked", "Expect: 100-continue")
        assert (await http.response())[0] == 100
        http.writer.write(b"3\r\n--x\r\n0\r\n" + b"X: a\r\n" * MAX_HEAD_BYTES)

        assert (await http.response())[0] == 431


async def test_a_body_in_tiny_pieces_is_refused_before_it_costs_anything(server: Server) -> None:
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, "Transfer-Encoding: chunked")
        http.writer.write(b"1\r\na\r\n" * 10_000)

        status, _, body = await http.response()

    assert (status, json.loads(body)["type"]) == (400, "urn:image-processor:problem:bad-request")
    assert "larger" in json.loads(body)["detail"]


async def test_an_upload_in_many_pieces_arrives(server: Server) -> None:
    pieces = [PART + PICTURE, *[bytes(64)] * 10_000, END, b""]
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, "Transfer-Encoding: chunked")
        http.writer.write(b"".join(b"%x\r\n%s\r\n" % (len(piece), piece) for piece in pieces))

        assert (await http.response())[0] == 202


async def test_garbage_after_an_upload_does_not_replace_its_response(server: Server) -> None:
    body = PART + PICTURE + END
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, f"Content-Length: {len(body)}")
        http.writer.write(body + b"nonsense\r\n\r\n")

        assert [(await http.response())[0] for _ in range(2)] == [202, 400]


UPGRADE = ["Connection: Upgrade", "Upgrade: h2c"]
HIDDEN = b"GET /health HTTP/1.1\r\nHost: gateway\r\n\r\n"


@pytest.mark.parametrize("length", [[], ["Content-Length: 0"]])
async def test_an_upgrade_without_a_body_is_ignored(server: Server, length: list[str]) -> None:
    async with client(server) as http:
        for _ in range(2):
            http.head("GET", "/health", *UPGRADE, *length)

            assert (await http.response())[0] == 200


async def test_a_client_that_has_forgotten_its_token_can_send_all_of_a_chunked_body(server: Server) -> None:
    async with client(server) as http:
        http.head("POST", "/upload", FORM, "Transfer-Encoding: chunked")
        http.writer.write(b"1000\r\n%s\r\n" % bytes(4096) * 1000 + b"0\r\n\r\n")
        await http.writer.drain()

        assert (await http.response())[0] == 401
        assert await http.is_closed()


async def test_pipelined_requests_get_their_responses_in_order(server: Server) -> None:
    body = PART + PICTURE + END
    upload = (
        f"POST /upload HTTP/1.1\r\nHost: gateway\r\n{FORM}\r\n{TOKEN}\r\nContent-Length: {len(body)}\r\n\r\n".encode()
        + body
    )
    async with client(server) as http:
        http.writer.write((HIDDEN + upload + b"GET /nothing HTTP/1.1\r\nHost: gateway\r\n\r\n") * 20)

        assert [(await http.response())[0] for _ in range(60)] == [200, 202, 404] * 20


def test_the_systems_buffer_of_a_connection_does_not_grow_with_a_fast_upload() -> None:
    with listen("127.0.0.1", 0, "PORT") as listener, socket.create_connection(listener.getsockname()) as theirs:
        ours, _ = listener.accept()
        sending = threading.Thread(target=theirs.sendall, args=[bytes(50_000_000)])
        sending.start()
        with ours:
            left_bytes = 50_000_000
            while left_bytes:
                left_bytes -= len(ours.recv(1_000_000))
            sending.join()

            assert ours.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) <= 600_000


async def test_an_empty_line_does_not_keep_a_connection_open(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.runtime.http_server.IDLE_SECONDS", 0.5)
    async with serving() as server, client(server) as http:
        http.head("GET", "/health")
        await http.response()

        http.writer.write(b"\r\n")

        assert await http.is_closed()


async def test_malformed_requests_do_not_fill_the_log_with_warnings(server: Server) -> None:
    with patch("logging.Logger.warning") as warn:
        async with client(server) as http:
            http.writer.write(b"nonsense\r\n\r\n")

            assert (await http.response())[0] == 400

    warn.assert_not_called()


async def test_many_large_bodies_on_one_connection_are_no_head(server: Server) -> None:
    body = PART + PICTURE + END
    async with client(server) as http:
        for _ in range(2 * MAX_HEAD_BYTES // len(body) + 2):
            http.head("POST", "/upload", FORM, TOKEN, f"Content-Length: {len(body)}")
            http.writer.write(body)
            assert (await http.response())[0] == 202


@pytest.mark.parametrize("beginning", [b"", b"GET /health HTTP/1.1\r\nHost: gate"], ids=["nothing", "half a head"])
async def test_a_client_that_never_asks_is_not_waited_for(
    server: Server, beginning: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(protocol, "HEAD_SECONDS", 0.05)
    # Sent before the server accepts. If it came after the deadline, the connection would be reset.
    with socket.create_connection(("127.0.0.1", server.port)) as idle:
        idle.sendall(beginning)
        idle.setblocking(False)

        assert await asyncio.wait_for(asyncio.get_running_loop().sock_recv(idle, 1), 10) == b""


async def test_a_body_that_stops_coming_is_not_waited_for(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(multipart, "BODY_TIMEOUT_SECONDS", 0.05)
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, "Content-Length: 1000")
        http.writer.write(PART)

        status, _, body = await http.response()

    assert (status, json.loads(body)["type"]) == (400, "urn:image-processor:problem:bad-request")
    assert json.loads(body)["code"] == "stalled-body"


@pytest.mark.parametrize(
    "request_line",
    [
        b"GET / HTTP/1.1",
        b"GET /\xff HTTP/1.1",
        b"nonsense",
        b"GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2",
    ],
)
async def test_a_request_that_is_not_http_gets_a_problem_too(server: Server, request_line: bytes) -> None:
    async with client(server) as http:
        http.writer.write(request_line + b"\r\n\r\n")

        status, headers, body = await http.response()
        assert await http.is_closed()

    assert (status, headers["content-type"]) == (400, "application/problem+json")
    assert json.loads(body)["type"] == "urn:image-processor:problem:bad-request"


async def test_a_request_that_outlasts_the_shutdown_gets_a_response(server: Server) -> None:
    # given an upload of which nothing more comes
    async with client(server) as http:
        http.head("POST", "/upload", FORM, TOKEN, "Content-Length: 1000", "Expect: 100-continue")
        assert (await http.response())[0] == 100

        # when
        server.stop.set()

        # then
        status, headers, body = await http.response()
    assert (status, json.loads(body)["type"]) == (503, "urn:image-processor:problem:unavailable")
    assert "retry-after" in headers


@pytest.mark.parametrize("header", ["Connection: Close", "Connection: TE, close"])
async def test_the_last_response_on_a_connection_says_so(server: Server, header: str) -> None:
    """Otherwise a proxy would give the connection to its next client, whose upload would fail."""
    async with client(server) as http:
        http.head("GET", "/health", header)

        assert (await http.response())[1].get("connection") == "close"
        assert await http.is_closed()


async def test_cookies_are_not_parsed(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("starlette.requests.cookie_parser")
    async with client(server) as http:
        http.head("GET", "/health", "Cookie: a=b")

        assert (await http.response())[0] == 200


def test_a_burst_of_connections_is_accepted_in_few_turns_of_the_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    async def count_turns() -> int:
        async with serving() as server:
            await uploaded(server)
            accepted = Mock(return_value=1000)
            monkeypatch.setattr(protocol, "max_connections", accepted)
            with ExitStack() as connections:
                for _ in range(100):
                    connections.enter_context(socket.create_connection(("127.0.0.1", server.port)))
                turns = 0
                while accepted.call_count < 100 and turns < 1000:
                    await asyncio.sleep(0)
                    turns += 1
        return turns

    assert uvloop.run(count_turns()) < 30


async def test_a_client_that_leaves_a_short_response_unread_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "UNREAD_SECONDS", 0.05)
    state = ServerState()
    connection = protocol.LimitedProtocol(server_config(Response(bytes(50_000)), 1), state, {})
    ours, theirs = socket.socketpair()
    ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)

    async def is_closed() -> bool:
        return not state.connections

    with theirs:
        await asyncio.get_running_loop().connect_accepted_socket(lambda: connection, ours)
        theirs.sendall(b"GET / HTTP/1.1\r\nHost: gateway\r\nConnection: close\r\n\r\n")

        await eventually(is_closed, "the connection to be closed", 5)
