"""Calls to addresses that users give, over real connections."""

import asyncio
import ssl
import threading
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
import trustme
from cryptography.hazmat.primitives.asymmetric import ec

from common.adapters.web.client import HttpWebClient
from common.errors import NoResponse
from tests.support.polling import wait_until
from tests.support.servers.certified_server import certified
from tests.support.servers.sockets import ScriptedHttp, Server, free_port, http_response, silence


@pytest.fixture
def authority(tmp_path: Path) -> tuple[trustme.CA, Path]:
    authority = trustme.CA()
    ca_file = tmp_path / "ca.pem"
    authority.cert_pem.write_to_path(str(ca_file))
    return authority, ca_file


async def post(server: Server, ca_file: Path | None = None, scheme: str = "http", seconds: float = 3600) -> int:
    web = HttpWebClient(["localhost"], seconds, ca_file)
    try:
        return (
            await web.post(
                f"{scheme}://localhost:{server.address.partition(':')[2]}/hook", {"X-One": "1"}, b"{}", "alice"
            )
        ).status
    finally:
        await web.close()


async def test_tls_verifies_the_name_although_the_connection_goes_to_an_address(
    authority: tuple[trustme.CA, Path],
) -> None:
    ca, ca_file = authority
    async with Server(ScriptedHttp(http_response("200 OK")), tls=certified(ca, "localhost")) as server:
        assert await post(server, ca_file, "https") == 200
    async with Server(ScriptedHttp(http_response("200 OK")), tls=certified(ca, "other.example")) as server:
        with pytest.raises(NoResponse, match="certificate"):
            await post(server, ca_file, "https")


async def test_the_server_cannot_choose_a_key_exchange_of_any_size(authority: tuple[trustme.CA, Path]) -> None:
    ca, ca_file = authority
    only_dhe = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    ca.issue_cert("localhost", key_type=trustme.KeyType.RSA).configure_cert(only_dhe)
    only_dhe.maximum_version = ssl.TLSVersion.TLSv1_2
    try:
        only_dhe.set_ciphers("DHE+AESGCM")
    except ssl.SSLError:
        pytest.skip("this OpenSSL has no DHE, so no server can choose it")
    only_dhe.load_dh_params(str(Path(__file__).parents[2] / "data/dh-2048.pem"))
    async with Server(ScriptedHttp(http_response("200 OK")), tls=only_dhe) as server:
        with pytest.raises(NoResponse):
            await post(server, ca_file, "https")


async def test_a_redirect_is_not_followed() -> None:
    responses = ScriptedHttp(
        b"HTTP/1.1 307 Temporary Redirect\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n", http_response("200 OK")
    )
    async with Server(responses) as server:
        assert await post(server) == 307
    assert responses.requests == ["POST /hook"]


async def test_only_the_given_headers_are_sent_beside_what_http_needs() -> None:
    received: list[bytes] = []

    async def receive(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        received.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(http_response("200 OK"))

    async with Server(receive) as server:
        await post(server)
    names = {line.partition(b":")[0].lower() for line in received[0].split(b"\r\n")[1:] if line}
    assert names == {b"host", b"user-agent", b"content-length", b"x-one"}


async def test_an_endless_response_is_not_read() -> None:
    async def flood(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        while True:
            writer.write(b"10000\r\n" + bytes(0x10000) + b"\r\n")
            await writer.drain()

    async with Server(flood) as server:
        assert await post(server) == 200


@pytest.mark.parametrize("endless", [b"HTTP/1.1 100 \r\n\r\n", b"HTTP/1.1 200 OK\r\nX-Secret: ", b"\1secret"])
async def test_headers_without_an_end_are_given_up_and_not_quoted(endless: bytes) -> None:
    async def flood(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            writer.write(endless * 1000)
            await writer.drain()

    async with Server(flood) as server:
        with pytest.raises(NoResponse, match="isn't HTTP, or is too long") as raised:
            await post(server, seconds=60)
    assert "ecret" not in raised.value.detail


@pytest.mark.parametrize(
    "answer",
    [
        b"HTTP/1.1 100\n\n" * 580 + b"HTTP/1.1 202\n\n",
        b"HTTP/1.1 202 Accepted\r\na:" + b" " * 8100 + b"\0\r\n\r\n",
        b"HTTP/1.1 103 Early Hints\r\nVia: HTTP/1.1 500\r\n\r\nHTTP/1.0 202 Accepted\r\n\r\nHTTP/1.1 500 \r\n\r\n",
    ],
    ids=["many interim answers", "a header that is slow to parse", "other statuses"],
)
async def test_the_status_of_an_odd_response_counts(answer: bytes) -> None:
    async def send(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"{}")
        writer.write(answer)
        await writer.drain()

    async with Server(send) as server:
        assert await post(server) == 202


async def test_a_tls_handshake_without_an_end_is_given_up() -> None:
    async def flood(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Records full of HelloRequests, which a client ignores (RFC 5246, section 7.4.1.1).
        writer.write((b"\x16\3\3\x40\0" + bytes(0x4000)) * 10)
        await reader.read()

    async with Server(flood) as server:
        with pytest.raises(NoResponse, match="too long"):
            await post(server, scheme="https")


async def test_a_slow_handshake_delays_only_its_owner(
    authority: tuple[trustme.CA, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    # given that the first handshake computes until the test lets it end, as one with crafted certificates does
    shake = ssl.SSLObject.do_handshake
    has_begun = threading.Event()
    may_end = threading.Event()

    def slow_at_first(tls: ssl.SSLObject) -> None:
        if not tls.server_side and not has_begun.is_set():
            has_begun.set()
            until = time.thread_time() + 0.05
            while time.thread_time() < until:
                pass
            may_end.wait()
        shake(tls)

    monkeypatch.setattr(ssl.SSLObject, "do_handshake", slow_at_first)
    monkeypatch.setattr("common.adapters.web.owner_limits.QUICK_TLS_SECONDS", 0.04)
    monkeypatch.setattr("common.adapters.web.owner_limits.PAUSE_FACTOR", 10_000)
    ca, ca_file = authority
    async with Server(
        ScriptedHttp(http_response("200 OK"), http_response("200 OK")), tls=certified(ca, "localhost")
    ) as server:
        web = HttpWebClient(["localhost"], 3, ca_file)
        url = f"https://localhost:{server.address.partition(':')[2]}/"
        slow = asyncio.create_task(web.post(url, {}, b"", "alice"))
        await asyncio.to_thread(wait_until, has_begun.is_set, "the handshake to begin")

        # when
        web._time_limit_seconds = 3600  # only for calls that begin from now on
        try:
            status = (await web.post(url, {}, b"", "bob")).status
        finally:
            may_end.set()
            web._time_limit_seconds = 3

        # then
        assert status == 200
        with pytest.raises(NoResponse, match="within 3 seconds"):  # because its owner now pauses
            await slow
        await web.close()


async def test_the_event_loop_decodes_nothing_of_tls(
    authority: tuple[trustme.CA, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """One record can hold 900 session tickets, and is decoded in one piece."""
    read = ssl.SSLObject.read
    readers = set()

    def noted(tls: ssl.SSLObject, *arguments: Any) -> bytes:
        if not tls.server_side:
            readers.add(threading.current_thread())
        return read(tls, *arguments)

    monkeypatch.setattr(ssl.SSLObject, "read", noted)
    ca, ca_file = authority
    async with Server(ScriptedHttp(http_response("200 OK")), tls=certified(ca, "localhost")) as server:
        assert await post(server, ca_file, "https") == 200
    assert readers
    assert threading.current_thread() not in readers


async def test_a_server_that_closes_the_connection(authority: tuple[trustme.CA, Path]) -> None:
    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(10_000)
        writer.transport.abort()

    ca, ca_file = authority
    for tls in (None, certified(ca, "localhost")):
        async with Server(hang_up, tls=tls) as server:
            with pytest.raises(NoResponse, match=r"connection failed|isn't HTTP"):
                await post(server, ca_file, "https")


async def test_a_silent_server_times_out() -> None:
    async with Server(silence) as server:
        with pytest.raises(NoResponse, match=r"within 0\.2 seconds"):
            await post(server, seconds=0.2)


async def test_a_closed_port_is_an_error_that_says_so() -> None:
    web = HttpWebClient(["localhost"], 5)
    with pytest.raises(NoResponse, match="connection failed"):
        await web.post(f"http://localhost:{free_port()}/", {}, b"", "alice")
    await web.close()


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("curve", [ec.SECP384R1, ec.SECP521R1])
async def test_a_receiver_may_use_another_curve(authority, version, curve):
    ca, ca_file = authority
    with patch.object(ec, "SECP256R1", curve):  # the only one that trustme asks for
        tls = certified(ca, "localhost")
    tls.maximum_version = version
    tls.set_ecdh_curve(curve.name)
    async with Server(ScriptedHttp(http_response("200 OK")), tls=tls) as server:
        assert await post(server, ca_file, "https") == 200


@pytest.mark.parametrize("scheme", ["http", "https"])
async def test_a_receiver_may_send_large_headers(authority, scheme):
    ca, ca_file = authority
    response = b"HTTP/1.1 204 No Content\r\n" + (b"Set-Cookie: a=" + b"b" * 4000 + b"\r\n") * 15 + b"\r\n"
    async with Server(ScriptedHttp(response), tls=certified(ca, "localhost") if scheme == "https" else None) as server:
        assert await post(server, ca_file, scheme) == 204
