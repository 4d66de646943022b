"""Keys on loopback are fetched without a proxy."""

import asyncio

import pytest

from common.adapters.keycloak import RemoteJwks
from tests.support.access.key_sets import OLD, FakeClock


async def test_a_realm_on_this_machine_is_reached_without_the_proxy_of_the_environment(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # given a proxy address where nothing listens, and a key set served on loopback
    for name in ("HTTP_PROXY", "http_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://127.0.0.1:9")
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%b" % (len(OLD), OLD))
        await writer.drain()
        writer.close()
        await writer.wait_closed()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    keys = RemoteJwks(f"http://127.0.0.1:{port}/certs", 300, 10, 5, FakeClock())
    async with server:
        # when, then
        assert await keys.find("old")
        await keys.close()
